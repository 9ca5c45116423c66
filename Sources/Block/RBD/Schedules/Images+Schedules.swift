import Protocol
import RADOS
import Wire

extension Images {
    /// Which of these snapshots are still needed, and why.
    package func needs(
        of snapshots: [ImageSnapshot], in info: ImageInfo
    ) async throws(RBDError) -> [SnapID: SnapshotNeed] {
        try await ScheduledSnapshots(self).reasonsToKeep(of: snapshots, in: info)
    }

    /// Executes a schedule's due run unless another client is doing so (`ScheduleProgress`), and returns the failures.
    package func workOff(
        _ stored: StoredSchedule, _ work: @escaping @Sendable (UInt64, Timestamp) async -> JobResult
    ) async throws(RBDError) -> [RBDError] {
        try await ScheduleRunner(self).executeDueRun(stored, work)
    }

    /// The pool, and the namespace if there is one.
    var poolSpecText: String { namespace.isEmpty ? pool.name.text : "\(pool.name)/\(namespace)" }
}
