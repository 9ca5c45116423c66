import ArgumentParser
import Authentication
import ClusterMap
import Glibc
import Protocol
import Wire

/// The commands that create and configure file systems, and their keys.
package enum FileSystemCommands {
    static let all: [any ClusterCommand.Type] = [Create.self, Remove.self, Change.self, Authorize.self]

    /// The maximum number of file systems, and the maximum length of a name.
    private static let (countLimit, nameLimit) = (64, 200)

    package static func missing(_ name: Name) -> CommandFailure {
        CommandFailure(ENOENT, "file system '\(Text.short(name))' does not exist: `nacre fs ls` shows those that do")
    }

    struct Create: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "fs volume create", "Create a file system with its two pools, and admit Ceph's clients.")
        @Argument(help: "Its name.") var name: Name
        static let wire: WireFields = ["name": "vol_name"]

        /// An existing file system is not an error, because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            if draft.records.fileSystem(name) != nil {
                return CommandResult("file system '\(name)' already exists" + mountAdvice(name, view))
            }
            guard name.isASCII, name.utf8.count <= nameLimit, name != "all",
                name.text.allSatisfy({ $0.isLetter || $0.isNumber || "-_.".contains($0) })
            else {
                throw CommandFailure(
                    EINVAL,
                    "'\(Text.short(name))' cannot name a file system: use up to \(nameLimit) of A-Z a-z 0-9 - _ . and not 'all'"
                )
            }
            try draft.require(.fileSystems)
            guard draft.records.fileSystems.count < countLimit else {
                throw CommandFailure(
                    ENOSPC, "the cluster has \(countLimit) file systems: use subvolumes, or remove one")
            }
            var pools: [PoolID] = []
            for role in FileSystemPool.Role.allCases {
                let pool = FileSystemPool(of: name, role).name
                guard draft.map.pool(named: pool) == nil else {
                    throw CommandFailure(EEXIST, "pool '\(pool)' exists already: rename it, or choose another name")
                }
                pools.append(draft.map.nextPool)
                let arguments = ["pool": pool.text, "application": FileSystemPool.application]
                _ = try PoolCommands.Create(CommandRequest(number: 0, words: [], arguments: arguments)).apply(
                    to: &draft, view)
            }
            var setting = SettingCommands.Change()
            (setting.who, setting.name, setting.value) = ("global", DaemonOption.cephClients.name, "true")
            _ = try setting.apply(to: &draft, view)
            guard draft.records.admitsCephClients else {
                throw CommandFailure(EPERM, "ceph_clients is false for OSDs: run `nacre config rm osd ceph_clients`")
            }
            draft.set(FileSystemRecord(name: name, metadataPool: pools[0], dataPool: pools[1], epoch: draft.epoch))
            return CommandResult("file system '\(name)' created" + mountAdvice(name, view))
        }
    }

    private static func mountAdvice(_ name: Name, _ view: ClusterView) -> String {
        let monitors = view.monitors.mons.map(\.addr).joined(separator: ",")
        guard view.records.requiresAuth else {
            return ". Mount it with:\n  mount -t ceph \(monitors):/ /mnt -o mds_namespace=\(name),ms_mode=prefer-crc"
        }
        return ". Create a key, and mount it with:\n"
            + "  nacre fs authorize \(name) client.\(name) / rw -o /etc/ceph/ceph.client.\(name).keyring\n"
            + "  mount -t ceph \(monitors):/ /mnt -o name=\(name),mds_namespace=\(name),ms_mode=prefer-crc"
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("fs volume rm", "Delete a file system with its pools and all files.")
        @Argument(help: "Its name.") var volName: Name
        @Flag(help: "Confirm the loss of all its files.") var yesIReallyMeanIt = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let fileSystem = try draft.records.existingFileSystem(volName), name = fileSystem.name
            guard yesIReallyMeanIt else {
                throw CommandFailure(EPERM, "this DESTROYS all files in '\(name)': add --yes-i-really-mean-it")
            }
            draft.setRecord(MonitorRecords.fileSystemKey(name), to: nil)
            SubvolumeKeyCommands.revokeGrants(&draft) { $0.text.utf8.starts(with: "\(name)/".utf8) }
            for role in FileSystemPool.Role.allCases {
                if let pool = draft.map.pool(named: FileSystemPool(of: name, role).name) {
                    try PoolCommands.delete(pool, &draft, view)
                }
            }
            return "file system '\(name)' and its pools are removed"
        }
    }

    struct Change: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("fs set", "Set a variable of a file system.")
        @Argument(help: FileSystemArgument.help) var volName: Name
        @Argument(
            help: """
                max_mds: how many servers are active. session_timeout: the seconds of silence after which a client is \
                evicted, if another one waits.
                """)
        var variable: String
        @Argument(help: "The new value.") var value: String
        static let wire: WireFields = ["value": "val"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var fileSystem = try draft.records.existingFileSystem(volName)
            switch (variable, value) {
            case ("session_timeout", _):
                fileSystem.sessionTimeout = try parseNumber(value, variable, in: FileSystemRecord.sessionTimeouts)
                draft.set(fileSystem)
            case ("max_mds", _):
                fileSystem.wantedRanks = Int(
                    try parseNumber(value, variable, in: 1...UInt32(FileSystemRecord.rankLimit)))
                draft.set(fileSystem)
            case ("allow_new_snaps", "true"): break
            default:
                throw CommandFailure(
                    EINVAL, "'\(Text.short(variable))' cannot be set: the variables are max_mds and session_timeout")
            }
            return "set file system '\(fileSystem.name)' \(variable) to \(value)"
        }
    }

    // MARK: Keys

    package static let authorizeCommand = ["fs", "authorize"]
    /// The commands that show keys, or their names.
    package static let keyCommands = [
        authorizeCommand, SubvolumeKeyCommands.authorizeCommand, SubvolumeKeyCommands.listCommand,
    ]
    /// The commands that go to a metadata server first. Its reply becomes their input.
    package static let preparedCommands = keyCommands + [SubvolumeKeyCommands.removeCommand]

    struct Authorize: ClusterCommand, ChangeHandler {
        typealias Reply = [EntityReport]
        static let entry = CommandEntry(
            "fs authorize", "Create a key for paths of a file system, and show it in the form of a keyring.",
            discussion: """
                A path protects names only. To protect data too, give the path of a subvolume that was created with \
                --namespace-isolated.
                """)
        @Argument(help: FileSystemArgument.help) var volName: Name
        @Argument(help: "Such as client.web.") var entity: String
        @Argument(
            help: "Pairs of a path and its rights: r, or rw with p for quotas and s for snapshots, as in / r /web rws.")
        var capabilities: [String]
        var input = CommandInput()
        static let wire: WireFields = ["capabilities": .lines("caps")]

        /// The input has the pool namespace of each path, from the metadata server. It is empty if the data is not
        /// isolated.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let fileSystem = try draft.records.existingFileSystem(volName).name, name = try EntityName(typed: entity)
            let namespaces = try input.decode([String].self)
            guard capabilities.count == 2 * namespaces.count, name.text.hasPrefix("client.") else {
                throw CommandFailure(EINVAL, "give a client, and pairs of a path and its rights, as in client.web / rw")
            }
            var (paths, data) = ([String](), [String]())
            for (index, namespace) in namespaces.enumerated() {
                let grant = try PathGrant(
                    capabilities[2 * index + 1], at: capabilities[2 * index], namespace: namespace, in: fileSystem)
                paths.append(grant.names)
                if !data.contains(grant.data) { data.append(grant.data) }
            }
            let granted = [
                "mon": "allow r fsname=\(fileSystem)", "mds": paths.joined(separator: ", "),
                "osd": data.joined(separator: ", "),
            ]
            try Capabilities.validate(granted)
            var entry = Keyring.Entry(name: name, secret: view.newSecret(for: name), capabilities: granted)
            var messages: [String] = []
            if var existing = draft.records.entity(name) {
                // A subvolume that is created again at the same path has another namespace.
                guard PathGrant.areEqualExceptForNamespaces(existing.capabilities, granted) else {
                    throw CommandFailure(
                        EINVAL,
                        "\(name) exists with other rights: change them with `auth caps`, or remove it with `auth rm`")
                }
                if existing.capabilities != granted {
                    existing.capabilities = granted
                    draft.set(existing)
                    messages.append(
                        "\(name) now reaches the data that is at its paths today: its clients must mount again")
                }
                entry = existing
            } else {
                try draft.createEntity(entry)
            }
            entry.capabilities = [:]
            var result = CommandResult([EntityReport(entry)])
            if namespaces.indices.contains(where: { namespaces[$0].isEmpty && capabilities[2 * $0] != "/" }) {
                messages.append(
                    "data is not isolated: this key can reach the content of all files in '\(fileSystem)'; "
                        + "use a subvolume with --namespace-isolated to prevent that")
            }
            if !messages.isEmpty { result.message = messages.joined(separator: "\n") }
            return result
        }
    }
}

enum FileSystemArgument {
    static var help: ArgumentHelp { ArgumentHelp("The file system.", valueName: "fs") }
}

extension MonitorRecords {
    func existingFileSystem(_ name: Name) throws(CommandFailure) -> FileSystemRecord {
        guard let found = fileSystem(name) else { throw FileSystemCommands.missing(name) }
        return found
    }

    /// Refuses the action if the pool belongs to a file system.
    func guardOutsideFileSystems(_ pool: Pool, _ action: String) throws(CommandFailure) {
        guard let owner = FileSystemPool(pool.name, application: pool.application)?.fileSystem, fileSystem(owner) != nil
        else { return }
        throw CommandFailure(
            EBUSY,
            "pool '\(pool.name)' cannot \(action): it belongs to file system '\(owner)', which `fs volume rm` removes")
    }
}
