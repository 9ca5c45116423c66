import ArgumentParser
import Authentication
import Glibc
import Wire

/// An entity with its capabilities, as arguments of `auth` commands.
struct EntityWithCapabilities: ParsableArguments, CommandArguments {
    /// The capabilities by service. Each travels as an argument of its own.
    struct Grants: ArgumentValue, Decodable {
        /// The name of the service follows it.
        static let prefix = "caps "
        var byService: [String: String] = [:]

        static func decoded(from argument: ReceivedArgument) -> Self {
            let given = argument.request.arguments.filter { $0.key.hasPrefix(prefix) }
            return Self(byService: Dictionary(given.map { (String($0.dropFirst(prefix.count)), $1) }) { $1 })
        }

        func encoded(as field: WireField) -> String? { nil }
    }

    @Argument(help: ArgumentHelp("Such as client.vms.", valueName: "entity")) var entity: String
    @Argument(
        help: ArgumentHelp(
            "What it may do at a service: mon 'profile rbd' osd 'profile rbd pool=vms'.",
            valueName: "service capability"))
    var capabilities: [String] = []
    var grants = Grants()
    static let wire: WireFields = ["capabilities": .unsent]

    var arguments: [String: String] {
        get throws {
            guard capabilities.count.isMultiple(of: 2) else {
                throw ValidationError("a capability is missing: each service must be followed by its rights")
            }
            var arguments = try encodedProperties()
            for index in stride(from: 0, to: capabilities.count, by: 2) {
                arguments[Grants.prefix + capabilities[index]] = capabilities[index + 1]
            }
            return arguments
        }
    }

    /// The requested capabilities, by service; empty when none are given.
    func validCapabilities() throws(CommandFailure) -> [String: String] {
        try Capabilities.validate(grants.byService)
        return grants.byService
    }
}

/// The type of the key that an `auth` command creates.
struct KeyTypeOption: ParsableArguments, CommandArguments {
    @Option(
        name: [.long, .customLong("key_type")],
        help: "The type of a new key: aes, which all clients know, or aes256k, which needs Ceph 20.2.4 or Nacre.")
    var keyType: String?

    /// Nil leaves the choice to the monitors.
    func cipher() throws(CommandFailure) -> Secret.Cipher? {
        guard let word = keyType?.lowercased(), word != "preferred" else { return nil }
        guard let cipher = Secret.Cipher.allCases.first(where: { $0.word == word }) else {
            throw CommandFailure(EINVAL, "'\(Text.short(word))' is not a type of keys: give aes or aes256k")
        }
        return cipher
    }
}

extension EntityName {
    init(typed text: String) throws(CommandFailure) {
        guard let name = EntityName(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not an entity: give client.NAME, osd.N or the like")
        }
        self = name
    }
}

extension Capabilities {
    /// Refuses capabilities that are not valid.
    static func validate(_ capabilities: [String: String]) throws(CommandFailure) {
        for (service, text) in capabilities.sorted(by: { $0.key < $1.key }) {
            do throws(AuthenticationError) { try check(text, for: service) } catch {
                throw CommandFailure(EINVAL, error.description)
            }
        }
    }
}

extension CommandInput {
    /// Nil without a file.
    func keyring() throws(CommandFailure) -> Keyring? {
        guard !bytes.isEmpty else { return nil }
        do throws(AuthenticationError) { return try Keyring(String(saved: bytes)) } catch {
            throw CommandFailure(EINVAL, error.description)
        }
    }
}
