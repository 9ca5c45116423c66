import ClusterMap
import Glibc
import Wire

/// `backup target …`. Secrets arrive in the input file, because the audit log shows arguments.
enum BackupTargetCommands {
    /// With `dryRun`, only checks that the target could be added.
    struct Add: ChangeHandler {
        var input = CommandInput()
        var dryRun = false
        static let wire: WireFields = ["dryRun": "dry-run"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.backups, for: "a backup target")
            let target = try validTarget(input)
            if let known = draft.records.backupTarget(target.name) {
                guard known == target || dryRun && known.isRepeated(by: target) else {
                    throw CommandFailure(
                        EEXIST,
                        "the backup target '\(target.name)' exists: change it with `nacre backup target set`"
                            + (known.encryptionKey == nil ? "" : ". `nacre backup target key` shows its key"))
                }
                return ""
            }
            let all = draft.records.backupTargets
            if let same = all.first(where: { ($0.location, $0.endpoint) == (target.location, target.endpoint) }) {
                throw CommandFailure(
                    EEXIST, "\(Text.short(target.location)) is the backup target '\(same.name)' already")
            }
            guard all.count < MonitorBounds.backupTargets else {
                throw CommandFailure(ENOSPC, "there are \(all.count) backup targets, which is the limit: remove one")
            }
            try draft.requireRoomForRecord(for: MonitorRecords.backupTargetKey(target.name), "")
            if !dryRun {
                draft.setRecord(MonitorRecords.backupTargetKey(target.name), to: target.json())
            }
            return ""
        }
    }

    struct Change: ChangeHandler {
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let target = try validTarget(input), known = try draft.records.existingTarget(target.name)
            guard (known.location, known.encryptionKey) == (target.location, target.encryptionKey) else {
                throw CommandFailure(
                    EINVAL, "the location and the key of '\(target.name)' cannot change: add another target")
            }
            if target.isReadOnly { try checkUnused(target, draft) }
            if known != target { draft.setRecord(MonitorRecords.backupTargetKey(target.name), to: target.json()) }
            return ""
        }
    }

    /// With `dryRun`, only checks that the target could be removed.
    struct Remove: ChangeHandler {
        var name: String
        var yesIReallyMeanIt = false
        var dryRun = false
        static let wire: WireFields = ["dryRun": "dry-run"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let target = try draft.records.existingTarget(name)
            try checkUnused(target, draft)
            guard target.encryptionKey == nil || yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "without its key, nobody can restore from '\(target.name)': keep what `nacre backup target key \(target.name)` shows, and add "
                        + "--yes-i-really-mean-it")
            }
            if !dryRun { draft.setRecord(MonitorRecords.backupTargetKey(target.name), to: nil) }
            return "removed the target '\(target.name)'; its backups stay in \(target.location)"
        }
    }

    struct List: ReportHandler {
        func reply(_ view: ClusterView) -> [BackupTargetReport] {
            view.records.backupTargets.map(BackupTargetReport.init)
        }
    }

    /// Returns a target with its secrets.
    struct Fetch: ReportHandler {
        var name: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> BackupTargetRecord {
            try view.records.existingTarget(name)
        }
    }

    private static func checkUnused(_ target: BackupTargetRecord, _ draft: MapDraft) throws(CommandFailure) {
        guard draft.records[MonitorRecords.monitorBackupKey(target.name)] == nil else {
            throw CommandFailure(
                EBUSY,
                "the monitors are backed up to '\(target.name)': run `nacre mon backup unschedule \(target.name)`")
        }
        let count = draft.records.backupSchedules.count { $0.target == target.name }
        guard count > 0 else { return }
        throw CommandFailure(
            EBUSY, "\(count) schedule(s) write to '\(target.name)': remove them first, see `nacre backup schedule ls`")
    }

    private static func validTarget(_ input: CommandInput) throws(CommandFailure) -> BackupTargetRecord {
        guard input.bytes.count <= MonitorBounds.backupTarget else {
            throw CommandFailure(
                EFBIG, "a target with its certificates has at most \(MonitorBounds.backupTarget >> 10) KiB")
        }
        let target = try input.decode(BackupTargetRecord.self)
        // Commands take a name, a URL or a path in the same position.
        guard (1...64).contains(target.name.utf8.count), target.name.first.map({ $0.isLetter || $0.isNumber }) == true,
            target.name.allSatisfy({ $0.isLetter || $0.isNumber || "-_.".contains($0) })
        else {
            throw CommandFailure(
                EINVAL,
                "'\(Text.short(target.name))' is not a name for a target: give up to 64 letters and digits, with - _ or . "
                    + "between them")
        }
        return target
    }
}

extension BackupTargetRecord {
    /// True if `other` repeats the request that added this target. The command sends `other` before it has inspected
    /// the bucket.
    fileprivate func isRepeated(by other: Self) -> Bool {
        var other = other
        (other.isVersioned, other.retentionSeconds) = (isVersioned, retentionSeconds)
        return self == other
    }
}

extension MonitorRecords {
    func existingTarget(_ name: String) throws(CommandFailure) -> BackupTargetRecord {
        guard let target = backupTarget(name) else {
            throw CommandFailure(
                ENOENT, "there is no backup target '\(Text.short(name))': see `nacre backup target ls`")
        }
        return target
    }
}
