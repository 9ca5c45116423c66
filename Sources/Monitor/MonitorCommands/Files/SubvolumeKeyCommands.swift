import ArgumentParser
import Authentication
import Glibc
import Protocol
import Wire

/// The commands with which Manila gives keys access to subvolumes.
package enum SubvolumeKeyCommands {
    static let all: [any ClusterCommand.Type] = [Authorize.self, Deauthorize.self, List.self]
    package static let authorizeCommand = ["fs", "subvolume", "authorize"]
    static let deauthorizeCommand = ["fs", "subvolume", "deauthorize"]
    static let listCommand = ["fs", "subvolume", "authorized_list"]
    static let removeCommand = ["fs", "subvolume", "rm"]
    static var idHelp: ArgumentHelp { ArgumentHelp("The key, such as web for client.web.", valueName: "id") }

    private static let monitorCapability = "allow r"

    struct Authorize: ClusterCommand, ChangeHandler {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "fs subvolume authorize", "Give a key access to a subvolume, and show the key. It is created if it is new.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: idHelp) var authId: String
        @OptionGroup var group: GroupOption
        @Option(name: [.long, .customLong("access_level")], help: "r or rw. Default: rw.") var accessLevel: String?
        @Option(name: [.long, .customLong("tenant_id")], help: "Only this tenant can use the key again.")
        var tenantId: String?
        @Flag(
            name: [.long, .customLong("allow_existing_id")],
            help: "Also change a key that this command has not created.")
        var allowExistingId = false
        var input = CommandInput()
        var isSecret: Bool { true }

        /// The input has the path and the pool namespace of the subvolume, from the metadata server.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.subvolumeKeys)
            let (name, location) = (try entity(authId), try input.decode([String].self))
            let (rights, tenant) = (accessLevel ?? "rw", tenantId)
            guard rights == "r" || rights == "rw", location.count == 2 else {
                throw CommandFailure(EINVAL, "'\(Text.short(rights))' is no access level: give r or rw")
            }
            let existing = draft.records.entity(name)
            let new = SubvolumeKey(id: authId, tenant: tenant, isOwned: existing == nil)
            var key = draft.records.subvolumeKey(name) ?? new
            var entry =
                existing
                ?? Keyring.Entry(
                    name: name, secret: view.newSecret(for: name), capabilities: ["mon": monitorCapability])
            // Tenants choose the name, and the reply contains the secret, so refuse unrelated keys. Manila looks for the
            // text "not allowed".
            guard key.isOwned && hasOnlyGrants(of: key, entry) || allowExistingId else {
                throw CommandFailure(
                    EPERM,
                    "\(name) exists with other rights, and changing it is not allowed: choose another name, or add --allow-existing-id"
                )
            }
            guard key.tenant == tenant else {
                throw CommandFailure(
                    EPERM,
                    "\(name) is already in use by another tenant, and sharing it is not allowed: choose another name"
                )
            }
            let fileSystem = subvolume.volName, subvolume = try subvolume.fullName(in: group, draft.records)
            let grant = try PathGrant(rights, at: location[0], namespace: location[1], in: fileSystem)
            let texts = ["mds": grant.names, "osd": grant.data]
            removeGrant(subvolume, from: &key, &entry)
            key.grants.append(.init(subvolume: subvolume, rights: rights, texts: texts))
            entry.capabilities.merge(texts) { $0.isEmpty ? $1 : "\($0), \($1)" }
            try Capabilities.validate(entry.capabilities)
            try draft.createEntity(entry)
            draft.setSubvolumeKey(name, to: key)
            let secret = EntityReport(entry).key
            return CommandResult(CephReport(secret, text: secret))
        }
    }

    struct Deauthorize: ClusterCommand, ChangeHandler {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "fs subvolume deauthorize", "End the access of a key to a subvolume. Mounts keep it until they are evicted."
        )
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: idHelp) var authId: String
        @OptionGroup var group: GroupOption

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (name, subvolume) = (try entity(authId), try subvolume.fullName(in: group, draft.records))
            let names = draft.records.entity(name)?.capabilities["mds"]
            guard revokeGrant(subvolume, of: name, &draft) else {
                // Manila looks for the text "doesn't exist".
                throw CommandFailure(ENOENT, "a grant of \(name) for this subvolume doesn't exist")
            }
            var result = CommandResult(CephReport.empty)
            if names == draft.records.entity(name)?.capabilities["mds"] {
                result.message = "the rights of \(name) were changed by hand: check them"
            }
            return result
        }
    }

    static func revokeGrants(_ draft: inout MapDraft, where isRemoved: (_ subvolume: Name) -> Bool) {
        for key in draft.records.subvolumeKeys {
            guard let name = EntityName("client.\(key.id)") else { continue }
            for grant in key.grants where isRemoved(grant.subvolume) { revokeGrant(grant.subvolume, of: name, &draft) }
        }
    }

    /// A key that was created only for its grants is removed with the last one. False if there is no such grant.
    @discardableResult
    private static func revokeGrant(_ subvolume: Name, of name: EntityName, _ draft: inout MapDraft) -> Bool {
        guard var key = draft.records.subvolumeKey(name), var entry = draft.records.entity(name),
            key.grants.contains(where: { $0.subvolume == subvolume })
        else { return false }
        let isRemoved = key.isOwned && key.grants.count == 1 && hasOnlyGrants(of: key, entry)
        removeGrant(subvolume, from: &key, &entry)
        draft.setSubvolumeKey(name, to: key.grants.isEmpty ? nil : key)
        if isRemoved { draft.remove(name) } else { draft.set(entry) }
        return true
    }

    struct List: ClusterCommand, ChangeHandler {
        static let hasPlan = false
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "fs subvolume authorized_list", "Show the keys that were given access to a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @OptionGroup var group: GroupOption

        /// Changes nothing, but is routed like `authorize`, so that a metadata server first checks that the subvolume
        /// exists.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let subvolume = try subvolume.fullName(in: group, view.records)
            let rows = view.records.subvolumeKeys.flatMap { key in
                key.grants.filter { $0.subvolume == subvolume }.map { JSONFields([(key.id, $0.rights)]) }
            }
            return CommandResult(CephReport(rows))
        }
    }

    private static func entity(_ id: String) throws(CommandFailure) -> EntityName {
        guard let name = EntityName("client.\(id)") else {
            throw CommandFailure(EINVAL, "'\(Text.short(id))' is no name for a key: give one such as web")
        }
        return name
    }

    private static func hasOnlyGrants(of key: SubvolumeKey, _ entry: Keyring.Entry) -> Bool {
        var (rest, entry) = (key, entry)
        for grant in key.grants { removeGrant(grant.subvolume, from: &rest, &entry) }
        return entry.capabilities == ["mon": monitorCapability]
    }

    /// Removes a grant from the key. Other grants may have added the same text, so it removes only one copy.
    private static func removeGrant(_ subvolume: Name, from key: inout SubvolumeKey, _ entry: inout Keyring.Entry) {
        guard let index = key.grants.firstIndex(where: { $0.subvolume == subvolume }) else { return }
        for (service, text) in key.grants.remove(at: index).texts {
            let rest = ", \(entry.capabilities[service] ?? ""), ".replacing(
                ", \(text), ", with: ", ", maxReplacements: 1
            )
            .dropFirst(2).dropLast(2)
            entry.capabilities[service] = rest.isEmpty ? nil : String(rest)
        }
    }
}
