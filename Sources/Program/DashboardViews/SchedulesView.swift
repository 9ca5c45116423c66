import BackupCommands
import BackupScheduling
import ImageCommands
import ImageMirroring
import RBD
import Reports
import Viewers
import Wire

/// The schedules of all kinds, and the backup targets.
package struct SchedulesView: Report, Sendable {
    let snapshots: Reading<[SnapshotScheduleStatus]>
    let backups: Reading<[BackupScheduleStatus]>
    let mirror: Reading<[ScheduleRow]>
    let trash: Reading<[ScheduleRow]>
    let targets: Reading<[BackupTargetReport]>

    package init(pool: Name?, for viewer: Viewer) async throws {
        let records: [BackupScheduleRecord] = try await viewer.monitors.report("backup schedule ls")
        async let snapshots = viewer.readAllPools("the snapshot schedules", only: pool, Self.snapshotSchedules)
        async let mirror = viewer.readAllPools("the mirror schedules", only: pool, Self.mirrorSchedules)
        async let trash = viewer.readAllPools("the trash schedules", only: pool) { place, images in
            try await images.purgeSchedules().map { ScheduleRow(ScheduleTarget(place, .place), $0, keep: "") }
        }
        backups = try await viewer.readAllPools("the backup schedules", only: pool) { place, _ in
            try await records.filter { PoolSpec(pool: $0.pool, namespace: $0.namespace) == place }.concurrentMap {
                let schedule = try await viewer.cluster.backupSchedule($0, among: records)
                return try await BackupScheduleStatus(try await ScheduleTarget(of: schedule), schedule)
            }
        }
        (self.snapshots, self.mirror, self.trash) = try await (snapshots, mirror, trash)
        targets = await viewer.read("the backup targets") {
            var targets: [BackupTargetReport] = try await viewer.monitors.report("backup target ls")
            guard try await viewer.visibility().isRestricted else { return targets }
            for index in targets.indices { (targets[index].location, targets[index].endpoint) = ("", nil) }
            return targets
        }
    }

    private static func snapshotSchedules(in place: PoolSpec, _ images: Images) async throws -> [SnapshotScheduleStatus]
    {
        try await SnapshotSchedules(images).list().concurrentMap {
            SnapshotScheduleStatus(
                ScheduleTarget(place, $0.subject), $0, try await SnapshotSchedules(images).kept(by: $0))
        }
    }

    private static func mirrorSchedules(in place: PoolSpec, _ images: Images) async throws -> [ScheduleRow] {
        var rows: [ScheduleRow] = []
        for (id, schedules) in try await MirrorDirectory(images.store).schedules().sorted(by: { $0.0 < $1.0 }) {
            guard let subject = id.isEmpty ? .place : try await images.name(of: id).map(SnapshotSchedule.Subject.image)
            else { continue }
            rows += schedules.map { ScheduleRow(ScheduleTarget(place, subject), $0, keep: "") }
        }
        return rows
    }
}
