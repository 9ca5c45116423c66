import Authentication
import ClusterMap
import Glibc
import MapArchive
import MonitorBackup
import S3Wire
import SecureTransport
import Wire

/// The requests that programs send for backups of the monitors, and after a rebuild.
enum RebuildCommands {
    struct Generation: QueryHandler {
        func answer(_ view: ClusterView) -> CommandResult {
            CommandResult(output: view.records[MonitorRecords.generationKey] ?? .empty)
        }
    }

    /// Registers the key of an OSD that has not been up since the rebuild. So a key that is revoked later stays revoked.
    struct Readmit: ChangeHandler {
        var uuid: String
        var key: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let generation = draft.records.generation,
                let osd = draft.map.osdsInOrder.first(where: { $0.record.uuid == UniqueID(uuid) }),
                osd.record.upFrom < generation.epoch
            else { throw CommandFailure(EPERM, "no OSD with this disk waits for its first start after a rebuild") }
            guard let secret = Secret(text: key) else { throw CommandFailure(EINVAL, "the key of the OSD is damaged") }
            let entry = Keyring.Entry(
                name: .osd(osd.id.rawValue), secret: secret, capabilities: AccessCommands.osdCapabilities)
            if draft.records.entity(entry.name)?.secret != secret { try draft.createEntity(entry) }
            return "\(osd.id) has its key again"
        }
    }

    // MARK: Backups

    /// One query reads the map and the records, so they are of the same epoch.
    private static func backup(of view: ClusterView, key text: String?) throws(CommandFailure) -> CommandResult {
        if let refusal = view.map.level.refusal(of: .monitorRebuild, subject: "a backup of the monitors") {
            throw CommandFailure(EOPNOTSUPP, refusal)
        }
        let records = view.records.all.map { ($0.key, $0.value ?? .empty) }
        let backup = MonitorBackup(
            seconds: view.wallSeconds, map: view.map, records: Dictionary(uniqueKeysWithValues: records))
        return CommandResult(output: backup.sealed(with: try key(text), random: view.unguessable))
    }

    private static func key(_ text: String?) throws(CommandFailure) -> Bytes {
        guard let key = Bytes(hexadecimal: text ?? ""), key.count == AESGCM.keySize else {
            throw CommandFailure(EINVAL, "the key of a backup has \(2 * AESGCM.keySize) hexadecimal digits")
        }
        return key
    }

    struct Backup: QueryHandler {
        var input = CommandInput()

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try backup(of: view, key: String(input.bytes))
        }
    }

    /// A backup service gets the sealed file, but never its key.
    struct ScheduledBackup: QueryHandler {
        var target: String

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let schedule = view.records.monitorBackupSchedules.first(where: { $0.target == target }) else {
                throw CommandFailure(ENOENT, "the monitors have no schedule for the target '\(Text.short(target))'")
            }
            return try backup(of: view, key: schedule.key)
        }
    }

    struct SetSchedule: ChangeHandler {
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.monitorBackups)
            var schedule = try input.decode(MonitorBackupSchedule.self)
            _ = try key(schedule.key)
            let range = MonitorBackupSchedule.keepRange
            guard range.contains(schedule.keep), input.bytes.count <= MonitorBounds.backupSchedule else {
                throw CommandFailure(
                    EINVAL, "--keep is \(schedule.keep): give \(range.lowerBound) to \(range.upperBound)")
            }
            guard try !draft.records.existingTarget(schedule.target).isReadOnly else {
                throw CommandFailure(EROFS, "the backup target '\(schedule.target)' is read-only: choose another")
            }
            schedule.since = view.wallSeconds
            try draft.requireRoomForRecord(for: MonitorRecords.monitorBackupKey(schedule.target), "")
            draft.setRecord(MonitorRecords.monitorBackupKey(schedule.target), to: schedule.json())
            return ""
        }
    }

    /// A missing schedule is no error, because the sender may have missed the first reply.
    struct RemoveSchedule: ChangeHandler {
        var target: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let key = MonitorRecords.monitorBackupKey(try draft.records.existingTarget(target).name)
            if draft.records[key] != nil { draft.setRecord(key, to: nil) }
            return "the monitors are no longer backed up to '\(target)'; the files there stay"
        }
    }

    struct ListSchedules: ReportHandler {
        func reply(_ view: ClusterView) -> [MonitorBackupSchedule] {
            view.records.monitorBackupSchedules.map { stored in
                var schedule = stored
                schedule.key = nil
                return schedule
            }
        }
    }
}
