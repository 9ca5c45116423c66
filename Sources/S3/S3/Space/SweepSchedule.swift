import Protocol
import S3Format
import Storage
import Synchronization
import Wire

/// What a gateway knows about the last sweep.
struct SweepRecord: Sendable {
    /// When the sweep began on any gateway, in milliseconds since 1970.
    var began: UInt64?
    /// The usage of each bucket. Empty if another gateway ran the sweep.
    var usage: [BucketUsage] = []
}

/// Elects one gateway to sweep in each period, by a compare-and-swap on the start time of the last sweep.
final class SweepSchedule: Sendable {
    private static let sweepObject = ObjectName("sweep")
    private static let startTimeAttribute: Name = "begun"

    private let index: IndexPool
    private let clock: GatewayClock

    private let lastSweep = Mutex(SweepRecord())

    init(index: IndexPool, clock: GatewayClock) {
        self.index = index
        self.clock = clock
    }

    var last: SweepRecord { lastSweep.withLock { $0 } }

    /// Saves the usage that this gateway's sweep has found, for metrics.
    func record(_ usage: [BucketUsage]) { lastSweep.withLock { $0.usage = usage } }

    /// Returns true if a sweep is due and this gateway must run it. `period` is in milliseconds.
    func claimSweepIfDue(every period: UInt64) async throws(S3Error) -> Bool {
        let what = "sweeping"
        let output = try await index.perform(
            [.getAttribute(name: Self.startTimeAttribute)], on: Self.sweepObject,
            unless: [Errno.noEntry, Errno.noData], what)
        let last = output.map { String($0[0]) } ?? ""
        let now = clock.now().milliseconds
        lastSweep.withLock { if $0.began != UInt64(last) { $0 = SweepRecord(began: UInt64(last)) } }
        let began = UInt64(last) ?? 0
        guard now >= began + period || began > now + S3Limits.clockTolerance else { return false }
        // A gateway with a wrong clock leaves the sweep to the others.
        _ = try await clock.confirmedTime(reaching: now)
        let steps: [ObjectOperation] = [
            .tryWhenFull, .create(exclusive: false),
            .compareAttribute(name: Self.startTimeAttribute, .equal, value: .bytes(Bytes(last))),
            .setAttribute(name: Self.startTimeAttribute, value: Bytes("\(now)")),
        ]
        guard try await index.perform(steps, on: Self.sweepObject, unless: [Errno.canceled], what) != nil else {
            return false
        }
        lastSweep.withLock { $0.began = now }
        return true
    }
}
