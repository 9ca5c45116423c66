import ClusterMap
import Glibc
import Wire

/// `backup schedule …`. The monitors store the schedules. The backup services store their progress in the pools.
enum BackupScheduleCommands {
    /// Returns the schedule as it is stored.
    struct Add: ChangeHandler {
        /// What the schedule is for, as the user has named it.
        var `for`: String?
        var replace = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.backups, for: "a backup schedule")
            var schedule = try input.decode(BackupScheduleRecord.self)
            guard input.bytes.count <= MonitorBounds.backupSchedule else {
                throw CommandFailure(
                    EINVAL, "a schedule with its names has at most \(MonitorBounds.backupSchedule) bytes")
            }
            if schedule.keepRemovedSeconds != nil || schedule.verifySeconds != nil { try draft.require(.poolBackups) }
            guard try !draft.records.existingTarget(schedule.target).isReadOnly else {
                throw CommandFailure(EROFS, "the backup target '\(schedule.target)' is read-only: choose another")
            }
            guard draft.map.pools[PoolID(schedule.poolId)] != nil else {
                throw CommandFailure(ENOENT, "pool '\(Text.short(schedule.pool))' does not exist")
            }
            schedule.id = view.unguessableHex(bytes: 8)
            schedule.since = view.wallSeconds
            if let known = draft.records.backupSchedules.first(where: schedule.hasSameSubjectAndTarget) {
                if (known.interval, known.startTime, known.keep) == (
                    schedule.interval, schedule.startTime, schedule.keep
                ),
                    (known.keepRemovedSeconds, known.verifySeconds) == (
                        schedule.keepRemovedSeconds, schedule.verifySeconds
                    )
                {
                    return CommandResult(known)
                }
                guard replace else {
                    throw CommandFailure(
                        EEXIST,
                        "'\(Text.short(self.for ?? ""))' has a schedule to '\(known.target)', every "
                            + "\(known.interval) keeping \(known.keep): remove that first")
                }
                draft.setRecord(MonitorRecords.backupScheduleKey(known.id), to: nil)
                // The progress of a schedule is stored under its ID, and is valid only for its times.
                if (known.interval, known.startTime) == (schedule.interval, schedule.startTime) {
                    (schedule.id, schedule.since) = (known.id, known.since)
                }
            }
            let all = draft.records.backupSchedules
            guard all.count < MonitorBounds.backupSchedules else {
                throw CommandFailure(
                    ENOSPC, "there are \(all.count) backup schedules, which is the limit: give pools one")
            }
            try draft.requireRoomForRecord(for: MonitorRecords.backupScheduleKey(schedule.id), "")
            draft.setRecord(MonitorRecords.backupScheduleKey(schedule.id), to: schedule.json())
            return CommandResult(schedule)
        }
    }

    struct Remove: ChangeHandler {
        var id: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) -> CommandResult {
            let key = MonitorRecords.backupScheduleKey(id)
            if draft.records[key] != nil { draft.setRecord(key, to: nil) }
            return ""
        }
    }

    struct List: ReportHandler {
        func reply(_ view: ClusterView) -> [BackupScheduleRecord] {
            view.records.backupSchedules.map { stored in
                var schedule = stored
                schedule.pool = view.map.pools[PoolID(stored.poolId)]?.name ?? stored.pool
                return schedule
            }
        }
    }
}
