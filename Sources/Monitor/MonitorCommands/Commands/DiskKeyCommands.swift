import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `disk key …`: the keys of encrypted disks. A key belongs to no OSD and no host, so it outlives their removal.
enum DiskKeyCommands {
    /// Returns the key of a new disk. Like every change, it is answered only when a majority has stored it.
    struct Create: ChangeHandler {
        var id: String
        /// Needed only for a new key.
        var origin: String?

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let id = try diskID(id)
            if let known = draft.records.diskKey(id) { return CommandResult(known) }
            guard let origin, !origin.isEmpty else { throw .missing("origin") }
            let key = DiskKey(id: "\(id)", key: view.unguessableHex(bytes: 32), origin: origin)
            try store(key, of: id, in: &draft)
            return CommandResult(key)
        }
    }

    private static func store(_ key: DiskKey, of id: UniqueID, in draft: inout MapDraft) throws(CommandFailure) {
        try draft.require(.diskEncryption)
        try draft.requireRoomForRecord(for: MonitorRecords.diskKey(id), "")
        let stored = DiskKey(id: "\(id)", key: key.key, origin: Text.clean(String(key.origin.prefix(512))))
        draft.setRecord(MonitorRecords.diskKey(id), to: stored.json())
    }

    struct Get: ReportHandler {
        var id: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> DiskKey {
            let id = try diskID(id)
            guard let key = view.records.diskKey(id) else {
                throw CommandFailure(
                    ENOKEY, "the monitors have no key for the disk \(id): use `nacre disk key import -i FILE`")
            }
            return key
        }
    }

    private static func diskID(_ text: String) throws(CommandFailure) -> UniqueID {
        guard let id = UniqueID(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not the id of a disk: see `nacre disk key ls`")
        }
        return id
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "disk key ls", "Show the disks for which the monitors have a key.", aliases: ["list"])
        func text(_ keys: [DiskKey]) -> String {
            TextFormat.table([("ID", .left), ("CREATED FOR", .left)], keys.map { [$0.id, $0.origin] })
        }

        func reply(_ view: ClusterView) -> [DiskKey] {
            view.records.diskKeys.map { DiskKey(id: $0.id, key: nil, origin: $0.origin) }
        }
    }

    struct Export: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "disk key export", "Show the keys of all encrypted disks. Keep a copy outside the cluster.")
        var isSecret: Bool { true }
        func text(_ keys: [DiskKey]) -> String { DiskKeyFile.text(keys) }

        func reply(_ view: ClusterView) -> [DiskKey] { view.records.diskKeys }
    }

    struct Import: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("disk key import", "Add the keys of an export.")
        var input = CommandInput()
        static var inputKind: String? { "a file of `disk key export`" }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let keys = DiskKeyFile.keys(in: String(saved: input.bytes)), !keys.isEmpty else {
                throw CommandFailure(EINVAL, "the input has no keys of disks: give a file of `disk key export` with -i")
            }
            var added = 0
            for key in keys {
                guard let id = UniqueID(key.id) else { continue }
                if let known = draft.records.diskKey(id) {
                    guard known.key == key.key else {
                        throw CommandFailure(
                            EEXIST, "the monitors have another key for the disk \(id): nothing was imported")
                    }
                } else {
                    try store(key, of: id, in: &draft)
                    added += 1
                }
            }
            return CommandResult(
                "imported \(added) of \(keys.count) keys" + (added < keys.count ? "; the others were known" : ""))
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "disk key rm", "Delete the key of a disk, so that nobody can read that disk again.", aliases: ["remove"])
        @Argument(help: "The disk's id, as `disk key ls` shows it.") var disk: String
        @Flag(help: "Confirm that the disk can no longer be decrypted.") var yesIReallyMeanIt = false
        static let wire: WireFields = ["disk": "id"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let id = try diskID(disk)
            guard let key = draft.records.diskKey(id) else {
                throw CommandFailure(ENOENT, "there is no key for the disk \(id): see `nacre disk key ls`")
            }
            guard yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "without its key, all data on the disk \(id) (\(key.origin)) is lost: add --yes-i-really-mean-it"
                )
            }
            draft.setRecord(MonitorRecords.diskKey(id), to: nil)
            return "deleted the key of the disk \(id)"
        }
    }
}
