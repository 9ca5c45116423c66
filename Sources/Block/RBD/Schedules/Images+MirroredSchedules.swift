import Protocol
import RADOS
import Storage
import Wire

extension ImageHeader {
    /// False for a mirrored image that is not the primary.
    var takesSnapshots: Bool { mirror.map { $0.role == .primary } ?? true }
}

/// A mirror copies a scheduled snapshot together with its scheduled time, so that each site can apply its own
/// retention.
extension Images {
    /// The scheduled time of each snapshot that a schedule has taken.
    package func scheduledTimes(of info: ImageInfo) async throws(RBDError) -> [SnapID: UInt64] {
        Dictionary(
            try await ScheduledSnapshots(self).scheduledSnapshots(of: info).map {
                ($0.snapshot.id, $0.mark.scheduledTime)
            }
        ) { $1 }
    }

    /// The header entry for the copy of a scheduled snapshot.
    package static func scheduledMark(ofCopy snap: SnapID, for time: UInt64) -> KeyValue {
        KeyValue(
            ImageNaming.scheduledKey(snap),
            ScheduledMark(scheduledTime: time, scheduleTag: ScheduledMark.mirrorTag).encoded)
    }

    /// True if a schedule of this site prunes the image's snapshots.
    package func hasSnapshotSchedule(_ info: ImageInfo) async throws(RBDError) -> Bool {
        if try await SnapshotSchedules(self).hasScheduleApplying(toID: info.id) { return true }
        guard !namespace.isEmpty else { return false }
        let whole: Images
        do { whole = try await images(in: poolID, "") } catch { throw RBDError(error, displayName(info.name)) }
        return try await SnapshotSchedules(whole).hasScheduleApplying(toID: info.id)
    }
}
