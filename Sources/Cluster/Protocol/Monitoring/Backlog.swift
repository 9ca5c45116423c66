import Wire

/// The work of an OSD that uses the time which clients leave.
public enum BackgroundJob: UInt8, CaseIterable, Sendable {
    case recovery, scrub
    /// Removing the data of deleted snapshots.
    case trimming
    /// Removing PGs that have moved away, or whose pool is deleted.
    case removal
    /// Counting, packing and compressing.
    case rewriting
    /// Encoding the recent writes of idle objects in erasure-coded pools.
    case folding

    /// What the job's backlog counts. A snapshot counts once for each PG.
    package var unit: String {
        switch self {
        case .recovery, .scrub, .removal, .folding: "objects"
        case .trimming: "snapshots"
        case .rewriting: "bytes"
        }
    }
}

/// The work that is due for one job of one OSD.
package struct Backlog: Hashable, Sendable, WireRecord {
    package var job: BackgroundJob
    /// In the job's `unit`.
    package var amount: UInt64
    /// When the backlog will be gone, at the rate of the last minutes; nil if it does not shrink.
    package var secondsLeft: UInt64?
    /// True if the job would miss its deadline, and gets more time.
    package var isLate = false
    /// True if the backlog has grown in each of the last `growthHours`.
    package var keepsGrowing = false

    package static let growthHours = 6

    package init(job: BackgroundJob, amount: UInt64) { (self.job, self.amount) = (job, amount) }

    package init(fields: inout Fields<Self>) throws(WireError) {
        job = try fields.next(\.job) { "unknown background job \($0)" }
        amount = try fields.next(\.amount)
        secondsLeft = try fields.next(\.secondsLeft)
        isLate = try fields.next(\.isLate)
        keepsGrowing = try fields.next(\.keepsGrowing)
    }
}
