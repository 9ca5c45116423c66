import ArgumentParser
import Authentication
import Glibc
import Wire

/// `auth …`: the entities, their keys and their capabilities.
enum AuthCommands {
    // MARK: Queries

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "auth ls", "Show all entities with their keys and what they may do.", aliases: ["list"])

        func reply(_ view: ClusterView) -> EntityList {
            EntityList(authDump: view.records.entities.map(EntityReport.init))
        }
    }

    struct Get: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("auth get", "Show an entity in the form of a keyring.")
        @Argument(help: "Such as client.vms.") var entity: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> [EntityReport] {
            [EntityReport(try view.records.existingEntity(EntityName(typed: entity)))]
        }
    }

    struct Export: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("auth export", "Show all entities, or one, in the form of a keyring.")
        @Argument(help: "Such as client.vms. Default: all.") var entity: String?
        static let wire: WireFields = ["entity": .nonEmpty]

        func reply(_ view: ClusterView) throws(CommandFailure) -> [EntityReport] {
            if let entity { return [EntityReport(try view.records.existingEntity(EntityName(typed: entity)))] }
            return view.records.entities.map(EntityReport.init)
        }
    }

    struct PrintKey: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "auth get-key", "Show only the key of an entity.", aliases: ["print-key", "print_key"])
        @Argument(help: "Such as client.vms.") var entity: String
        var isSecret: Bool { true }
        var endsLine: Bool { false }

        func reply(_ view: ClusterView) throws(CommandFailure) -> KeyReport {
            KeyReport(try view.records.existingEntity(EntityName(typed: entity)))
        }
    }

    // MARK: Creating

    struct Add: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("auth add", "Create an entity, with the key of a keyring or a new one.")
        @OptionGroup var entity: EntityWithCapabilities
        @OptionGroup var key: KeyTypeOption
        var input = CommandInput()
        static var inputKind: String? { "a keyring" }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let name = try EntityName(typed: entity.entity), cipher = try key.cipher()
            var wanted = Keyring.Entry(name: name, secret: nil, capabilities: try entity.validCapabilities())
            if let keyring = try input.keyring() {
                guard let given = keyring[name], given.secret != nil else {
                    throw CommandFailure(EINVAL, "key for \(name) not found in provided keyring")
                }
                guard given.capabilities.isEmpty || wanted.capabilities.isEmpty else {
                    throw CommandFailure(EINVAL, "caps cannot be specified both in keyring and in command")
                }
                try Capabilities.validate(given.capabilities)
                wanted.secret = given.secret
                if wanted.capabilities.isEmpty { wanted.capabilities = given.capabilities }
            }
            if let there = draft.records.entity(name) {
                // Repeating the command is not an error, because the sender may have missed the first reply.
                if let secret = wanted.secret, secret != there.secret {
                    throw CommandFailure(EINVAL, "entity \(name) exists but key does not match")
                }
                try requireSameCapabilities(there, wanted.capabilities, "entity \(name)")
                return "added key for \(name)"
            }
            wanted.secret = wanted.secret ?? view.newSecret(for: name, cipher: cipher)
            try draft.createEntity(wanted)
            return "added key for \(name)"
        }
    }

    struct GetOrCreate: ClusterCommand, ChangeHandler {
        typealias Reply = [EntityReport]
        static let entry = CommandEntry(
            "auth get-or-create",
            "Show the key of an entity in the form of a keyring. Creates the entity if it does not exist.",
            script: CephFormat(.programsOfCeph))
        @OptionGroup var entity: EntityWithCapabilities
        @OptionGroup var key: KeyTypeOption
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var entry = try existingOrNew(entity, key, &draft, view)
            // As `ceph` does: its text output has no capabilities, so that a file made from it has only the key. Its JSON
            // has them.
            if !caller.isOfCeph { entry.capabilities = [:] }
            return CommandResult([EntityReport(entry)])
        }
    }

    struct GetOrCreateKey: ClusterCommand, ChangeHandler {
        typealias Reply = KeyReport
        static let entry = CommandEntry(
            "auth get-or-create-key", "Show only the key of an entity. Creates the entity if it does not exist.")
        @OptionGroup var entity: EntityWithCapabilities
        @OptionGroup var key: KeyTypeOption
        var isSecret: Bool { true }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            CommandResult(KeyReport(try existingOrNew(entity, key, &draft, view)))
        }
    }

    private static func existingOrNew(
        _ entity: EntityWithCapabilities, _ key: KeyTypeOption, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> Keyring.Entry {
        let name = try EntityName(typed: entity.entity), cipher = try key.cipher()
        let capabilities = try entity.validCapabilities()
        if let there = draft.records.entity(name) {
            if !capabilities.isEmpty { try requireSameCapabilities(there, capabilities, "key for \(name)") }
            return there
        }
        let secret = view.newSecret(for: name, cipher: cipher)
        let made = Keyring.Entry(name: name, secret: secret, capabilities: capabilities)
        try draft.createEntity(made)
        return made
    }

    /// Refuses an existing entity whose capabilities differ from the requested ones.
    private static func requireSameCapabilities(
        _ there: Keyring.Entry, _ wanted: [String: String], _ what: String
    ) throws(CommandFailure) {
        let services = Set(there.capabilities.keys).union(wanted.keys).sorted()
        guard let other = services.first(where: { there.capabilities[$0] != wanted[$0] }) else { return }
        throw CommandFailure(
            EINVAL,
            "\(what) exists but cap \(other) does not match: `auth caps \(there.name) CAPS` changes what it may do")
    }

    // MARK: Changing

    struct SetCapabilities: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("auth caps", "Replace all capabilities of an entity.")
        @OptionGroup var entity: EntityWithCapabilities
        @OptionGroup var voters: VoterKeyGuard

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let name = try EntityName(typed: entity.entity)
            let capabilities = try entity.validCapabilities()
            guard !capabilities.isEmpty else {
                throw CommandFailure(
                    EINVAL, "specify what \(name) may do, such as mon 'allow r'; `auth rm` removes its key")
            }
            var entry = try draft.records.existingEntity(name)
            entry.capabilities = capabilities
            try draft.checkProfiles(of: entry)
            let before = draft.records
            draft.set(entry)
            try draft.records.requireRemainingAdministrator(before)
            try voters.check(draft, after: before, view)
            return "updated caps for \(name)"
        }
    }

    struct Rotate: ClusterCommand, ChangeHandler {
        typealias Reply = [EntityReport]
        static let entry = CommandEntry(
            "auth rotate", "Give an entity a new key. The old one stops working. Running OSDs receive theirs.")
        @Argument(help: "Such as client.vms.") var entity: String
        @OptionGroup var key: KeyTypeOption

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var entry = try draft.records.existingEntity(EntityName(typed: entity))
            if draft.records.requiresAuth, let osd = MonitorRecords.osd(ofKey: MonitorRecords.key(of: entry.name)),
                view.map.osds[osd] != nil,
                !view.osdsWithKey().contains(osd) || view.watch.reports[osd]?.statistics.changesKey != true
            {
                throw CommandFailure(
                    EAGAIN,
                    """
                    \(osd) is not connected, so it would miss its new key and be locked out: start it first, with this \
                    version of nacre, or see `auth get \(osd)` if it runs and is refused
                    """
                )
            }
            let secret = view.newSecret(for: entry.name, cipher: try key.cipher())
            try draft.checkKeyType(of: secret)
            // OSDs, monitors and connected gateways are sent their new key.
            let isGateway =
                draft.records.acceptsRotatedKeys(entry.name) && view.connectedEntities().contains(entry.name.text)
            if entry.name.isOfDaemon || isGateway { draft.renew(entry, secret) }
            entry.secret = secret
            draft.set(entry)
            return CommandResult([EntityReport(entry)])
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "auth rm", "Remove an entity with its key. Clients that are connected may continue for up to two hours.",
            aliases: ["del"])
        @Argument(help: "Such as client.vms.") var entity: String
        @OptionGroup var voters: VoterKeyGuard

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let name = try EntityName(typed: entity)
            guard draft.records.entity(name) != nil else { return "entity \(name) does not exist" }
            let before = draft.records
            draft.remove(name)
            try draft.records.requireRemainingAdministrator(before)
            try voters.check(draft, after: before, view)
            return "updated"
        }
    }

    struct Import: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("auth import", "Import all entities of a keyring.")
        @OptionGroup var voters: VoterKeyGuard
        var input = CommandInput()
        static var inputKind: String? { "a keyring" }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let keyring = try input.keyring(), !keyring.entries.isEmpty else {
                throw CommandFailure(EINVAL, "the keyring is empty: name a file with entities")
            }
            let before = draft.records
            for entry in keyring.entries {
                guard entry.secret != nil, !entry.capabilities.isEmpty else {
                    throw CommandFailure(
                        EINVAL,
                        "\(entry.name) has no \(entry.secret == nil ? "key" : "caps") in the keyring: nothing is imported"
                    )
                }
                try Capabilities.validate(entry.capabilities)
                try draft.checkKeyType(of: entry.secret)
                try draft.checkProfiles(of: entry)
                if draft.records.entity(entry.name) == nil { try draft.createEntity(entry) } else { draft.set(entry) }
            }
            try draft.records.requireRemainingAdministrator(before)
            try voters.check(draft, after: before, view)
            return "imported keyring"
        }
    }
}

/// Keeps a command from locking out a voting monitor. Without a quorum, no command could undo that.
struct VoterKeyGuard: ParsableArguments, CommandArguments {
    @Flag(help: "Also if that locks out a voting monitor.") var yesIReallyMeanIt = false

    func check(_ draft: MapDraft, after before: MonitorRecords, _ view: ClusterView) throws(CommandFailure) {
        guard draft.records.requiresAuth, !yesIReallyMeanIt else { return }
        for name in draft.voterKeys(view) {
            guard let old = before.entity(name), case let new = draft.records.entity(name), new != old,
                new?.secret != old.secret || !draft.records.capabilities(ofEntity: name.text).allowsMonitor(.all)
            else { continue }
            throw CommandFailure(
                EPERM,
                "\(name) votes, and would be locked out, which may end the quorum for good: remove its vote first with "
                    + "`nacre mon rm \(name)`, or add --yes-i-really-mean-it")
        }
    }
}

/// Commands that return entities show them as a keyring, which is secret.
extension ClusterCommand where Reply == [EntityReport] {
    var isSecret: Bool { true }
    func text(_ entities: [EntityReport]) -> String { entities.keyring }
}

extension MonitorRecords {
    /// Looks up an entity. Throws if it does not exist.
    func existingEntity(_ name: EntityName) throws(CommandFailure) -> Keyring.Entry {
        guard let entry = entity(name) else {
            throw CommandFailure(ENOENT, "there is no entity \(name): `auth ls` lists all")
        }
        return entry
    }

    /// Refuses a change that would leave no client able to undo it.
    func requireRemainingAdministrator(_ before: MonitorRecords) throws(CommandFailure) {
        guard requiresAuth, let last = before.administrators.first, administrators.isEmpty else { return }
        throw CommandFailure(
            EPERM, "nobody but \(last) may change keys: first make another who may, with mon 'allow *' osd 'allow *'")
    }

    /// Clients that may change the capabilities of others. Daemons do not count, whatever they may do.
    private var administrators: [EntityName] {
        entities.filter {
            $0.name.text.hasPrefix("client.")
                && Capabilities(words: $0.capabilities).allowsMonitor([.read, .write, .execute])
        }.map(\.name)
    }
}

extension MapDraft {
    /// The entities of the voting monitors. One that has always been alone is not in the map.
    func voterKeys(_ view: ClusterView) -> [EntityName] {
        (map.monitors.isEmpty ? [view.identity.name] : map.monitors.map(\.name)).compactMap(EntityName.monitor)
    }

    /// Makes a new entity.
    mutating func createEntity(_ entry: Keyring.Entry) throws(CommandFailure) {
        guard records.count < MonitorBounds.records else {
            throw CommandFailure(
                ENOSPC, "there are \(MonitorBounds.records) entities, which is the limit: remove some with `auth rm`")
        }
        try checkKeyType(of: entry.secret)
        try checkProfiles(of: entry)
        set(entry)
    }

    /// Refuses a profile that earlier releases cannot read.
    func checkProfiles(of entry: Keyring.Entry) throws(CommandFailure) {
        let words = (entry.capabilities["mon"] ?? "").split { !$0.isLetter && $0 != "-" }
        if words.contains(["profile", "backup"]) { try require(.backups, for: "the profile 'backup'") }
        if Capabilities(words: entry.capabilities).namesFileSystems {
            try require(.fileSystems, for: "a grant for a file system")
        }
    }

    /// Refuses a key that earlier releases would mistake for a damaged one.
    func checkKeyType(of secret: Secret?) throws(CommandFailure) {
        if secret?.cipher == .aes256k { try require(.aes256kKeys) }
    }
}
