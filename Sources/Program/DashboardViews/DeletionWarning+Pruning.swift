import BackupCommands
import BackupScheduling
import ImageCommands
import RBD
import Reports
import Viewers
import Wire

extension DeletionWarning {
    package static func ofKeeping(_ keep: Retention, snapshotsOf scope: ScheduleTarget, for viewer: Viewer) async throws
        -> [String]
    {
        try await describe("the snapshots of '\(scope.label)' beyond \(keep)", in: scope.poolSpec, viewer) { images in
            let schedules = SnapshotSchedules(images)
            let present = try await schedules.list().first { $0.subject == scope.subject }
            let count = try await schedules.expiredCount(for: scope.subject, keeping: keep)
            return [
                present.map { replacement(every: $0.schedule.intervalText, keeping: "\($0.keep)") },
                limit(keep, of: "snapshots"),
                count == 0
                    ? "None is beyond that now."
                    : "The next run removes the \(count) beyond that, unless they are in use.",
            ]
        }
    }

    /// The backups are not counted, because reading a target may cost money.
    package static func ofKeeping(
        _ keep: Retention, backupsOf scope: ScheduleTarget, at target: String, for viewer: Viewer
    ) async throws -> [String] {
        try await describe("the backups of '\(scope.label)' at \(target) beyond \(keep)", in: scope.poolSpec, viewer) {
            _ in
            let present = try await viewer.cluster.backupSchedules(of: scope, to: target).first { $0.scope == scope }
            return [
                present.map(\.schedule.record).map { replacement(every: $0.interval, keeping: $0.keep) },
                limit(keep, of: "backups"),
            ]
        }
    }

    private static func replacement(every interval: String, keeping keep: String) -> String {
        "The present schedule runs every \(interval), and keeps \(keep). It is replaced."
    }

    private static func limit(_ keep: Retention, of items: String) -> String {
        "Each image keeps up to \(keep.most) of its scheduled \(items), and loses the others."
    }

    package static func ofPurging(snapshotsOf spec: ImageSpec, for viewer: Viewer) async throws -> [String] {
        try await describe("the snapshots of '\(spec)'", in: spec.place, viewer) { images in
            let snapshots = try await images.info(spec.image).header.visibleSnapshots
            let lost = snapshots.filter { !$0.isProtected }
            return [
                "These snapshots of \(spec) are lost: \(list(lost.map(\.name))).",
                lost.count == snapshots.count ? nil : "Protected snapshots stay.",
                "The image and its clones keep their data.",
            ]
        }
    }

    package static func ofPurging(_ place: PoolSpec, for viewer: Viewer) async throws -> [String] {
        try await describe("the trash of '\(place)'", in: place, viewer) { images in
            [
                "Each purge removes the expired images in the trash of \(place). They cannot be restored.",
                "Images in it now: \(list(try await images.trash().map(\.entry.name))).",
            ]
        }
    }

    private static func list(_ names: [Name]) -> String {
        let shown = names.prefix(5), more = names.count > shown.count ? " and \(names.count - shown.count) more" : ""
        return names.isEmpty ? "none" : shown.map(\.text).joined(separator: ", ") + more
    }
}
