import ArgumentParser
import Authentication
import Glibc
import Wire

/// An entity with its capabilities, as arguments of `auth` commands.
struct EntityWithCapabilities: ParsableArguments {
    @Argument(help: ArgumentHelp("Such as client.vms.", valueName: "entity")) var entity: String
    @Argument(
        help: ArgumentHelp(
            "What it may do at a service: mon 'profile rbd' osd 'profile rbd pool=vms'.",
            valueName: "service capability"))
    var capabilities: [String] = []

    var arguments: [String: String] {
        get throws {
            guard capabilities.count.isMultiple(of: 2) else {
                throw ValidationError("a capability is missing: each service must be followed by its rights")
            }
            var arguments = ["entity": entity]
            for index in stride(from: 0, to: capabilities.count, by: 2) {
                arguments[CommandArguments.capabilityPrefix + capabilities[index]] = capabilities[index + 1]
            }
            return arguments
        }
    }
}

/// The type of the key that an `auth` command creates.
struct KeyTypeOption: ParsableArguments {
    @Option(
        name: [.long, .customLong("key_type")],
        help: "The type of a new key: aes, which all clients know, or aes256k, which needs Ceph 20.2.4 or Nacre.")
    var keyType: String?

    /// Returns `arguments` with the key type added, if one is given.
    func added(to arguments: [String: String]) -> [String: String] {
        arguments.merging(keyType.map { ["key_type": $0] } ?? [:]) { $1 }
    }
}

extension CommandArguments {
    /// The prefix of an argument that has a capability. The name of the service follows it.
    static let capabilityPrefix = "caps "

    /// The entity that the command names.
    func entity() throws(CommandFailure) -> EntityName {
        let text = try required("entity")
        guard let name = EntityName(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not an entity: give client.NAME, osd.N or the like")
        }
        return name
    }

    /// The requested type of a key; nil leaves the choice to the monitors.
    func cipher() throws(CommandFailure) -> Secret.Cipher? {
        guard let argument = optional("key_type")?.lowercased(), argument != "preferred" else { return nil }
        guard let cipher = Secret.Cipher.allCases.first(where: { $0.word == argument }) else {
            throw CommandFailure(EINVAL, "'\(Text.short(argument))' is not a type of keys: give aes or aes256k")
        }
        return cipher
    }

    /// The requested capabilities, by service; empty when none are given.
    func capabilities() throws(CommandFailure) -> [String: String] {
        var found: [String: String] = [:]
        for (name, value) in all.sorted(by: { $0.key < $1.key }) where name.hasPrefix(Self.capabilityPrefix) {
            found[String(name.dropFirst(Self.capabilityPrefix.count))] = value
        }
        try Self.validateCapabilities(found)
        return found
    }

    /// Refuses capabilities that are not valid.
    static func validateCapabilities(_ capabilities: [String: String]) throws(CommandFailure) {
        for (service, text) in capabilities.sorted(by: { $0.key < $1.key }) {
            do throws(AuthenticationError) { try Capabilities.check(text, for: service) } catch {
                throw CommandFailure(EINVAL, error.description)
            }
        }
    }

    /// The keyring that is given as a file; nil without one.
    func keyring() throws(CommandFailure) -> Keyring? {
        guard !input.isEmpty else { return nil }
        do throws(AuthenticationError) { return try Keyring(String(saved: input)) } catch {
            throw CommandFailure(EINVAL, error.description)
        }
    }
}
