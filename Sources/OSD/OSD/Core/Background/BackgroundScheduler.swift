import KeyValueStore
import ObjectStore
import PlacementGroup
import Protocol

/// Gives each background job the share of the time that clients leave. A job pauses after each step, in proportion to the
/// time that the step took. Clients that leave no time still cannot stop a job, and a job that is late gets more.
package struct BackgroundScheduler {
    package var load = ClientLoad()
    /// True while jobs that free space are urgent.
    package var isSpaceShort = false
    /// The jobs that have work to do.
    package private(set) var backlogs: [Backlog] = []
    private var trends: [BackgroundJob: BacklogTrend] = [:]
    private var lastUpdate: UInt64 = 0
    /// Microseconds that a job owes, because they were too short for a timer.
    private var debts: [BackgroundJob: Double] = [:]
    private var rewriter = RewriterState.unlimited

    /// Times are microseconds.
    private enum RewriterState {
        case unlimited
        case working(since: UInt64)
        case paused(until: UInt64)
    }

    /// Below this load, no job pauses.
    private static let idleLoad = 0.02
    /// The work between two pauses of the rewriter. It is small, because clients' requests wait behind it.
    private static let rewriterWork = 16
    /// A longer step of the rewriter has been waiting for work.
    private static let longestRewriterStep: UInt64 = 100_000
    private static let secondsBetweenUpdates: UInt64 = 2

    package init() {}

    // MARK: Pauses

    /// The share of the time that a job gets.
    package func share(of job: BackgroundJob) -> Double {
        guard load.share >= Self.idleLoad else { return 1 }
        let isLate = backlogs.contains { $0.job == job && $0.isLate }
        let least = isSpaceShort && job.freesSpace ? 0.5 : min(0.5, job.leastShare * (isLate ? 4 : 1))
        return max(least, job.share(at: load.share))
    }

    /// The milliseconds for which a job pauses after a step of so many microseconds.
    package mutating func pause(after job: BackgroundJob, took: UInt64) -> UInt64 {
        let owed = debts[job, default: 0] + Double(took) * (1 / share(of: job) - 1)
        debts[job] = owed.truncatingRemainder(dividingBy: 1000)
        return min(UInt64(owed / 1000), job.longestPause)
    }

    /// Like `pause`, for a step of a PG that took so many milliseconds. An administrator's setting replaces the share.
    mutating func pause(after job: BackgroundJob, milliseconds: UInt64, _ settings: OSDSettings) -> UInt64 {
        guard job == .recovery, let factor = settings.recoveryPauseFactor else {
            return pause(after: job, took: max(milliseconds * 1000, 500))
        }
        return load.isBusy ? min(max(milliseconds, 1) * factor, job.longestPause) : 0
    }

    /// Call this at the end of each turn. If it returns milliseconds, another turn must follow by then.
    @inline(__always)
    mutating func paceRewriter(
        of store: ObjectStore<some BlockDevice, some KeyValueStore>, now: @autoclosure () -> UInt64
    ) -> UInt64? {
        switch rewriter {
        case .unlimited where load.share < Self.idleLoad: return nil
        case .working where load.share >= Self.idleLoad && !store.isRewritingPaused: return nil
        default: return advanceRewriter(of: store, now: now())
        }
    }

    private mutating func advanceRewriter(
        of store: ObjectStore<some BlockDevice, some KeyValueStore>, now: UInt64
    ) -> UInt64? {
        guard load.share >= Self.idleLoad else {
            rewriter = .unlimited
            store.limitRewriting(to: nil)
            return nil
        }
        if case .paused(let end) = rewriter, now < end { return nil }
        if case .working(let since) = rewriter,
            case let pause = pause(after: .rewriting, took: min(now - since, Self.longestRewriterStep)), pause > 0
        {
            rewriter = .paused(until: now + pause * 1000)
            return pause
        }
        rewriter = .working(since: now)
        store.limitRewriting(to: Self.rewriterWork)
        return nil
    }

    // MARK: Backlogs

    /// Call this every second. Times are seconds.
    package mutating func updateBacklogs(now: UInt64, scrubInterval: UInt64, amount: (BackgroundJob) -> UInt64) {
        guard now >= lastUpdate + Self.secondsBetweenUpdates else { return }
        lastUpdate = now
        backlogs = BackgroundJob.allCases.map { Backlog(job: $0, amount: amount($0)) }.filter { $0.amount > 0 }
        trends = trends.filter { job, _ in backlogs.contains { $0.job == job } }
        backlogs = backlogs.map { backlog in
            let deadline = backlog.job == .scrub ? scrubInterval / 2 : 86_400
            return trends[backlog.job, default: BacklogTrend(start: now)].update(backlog, now: now, deadline: deadline)
        }
    }

    /// Call this every second.
    mutating func secondPassed(
        for pgs: [PlacementGroup<some PGHost>], in store: ObjectStore<some BlockDevice, some KeyValueStore>,
        milliseconds now: UInt64, _ tuning: PGTuning
    ) {
        load.secondPassed()
        isSpaceShort = store.fullness > .ok
        updateBacklogs(now: now / 1000, scrubInterval: tuning.deepScrubInterval) { job in
            job == .rewriting ? store.rewriteBacklog : pgs.reduce(0) { $0 &+ $1.backlog(of: job) }
        }
    }
}

extension BackgroundJob {
    /// An OSD handles requests in batches, so it is at work half of the time long before it reaches half of its maximum.
    /// The rewriter stops sooner than the other jobs, because every write waits for its records.
    fileprivate func share(at load: Double) -> Double {
        self == .rewriting ? min(1, (0.85 - load) / 0.4) : 1 - load * load * load * load
    }

    /// The share of the time that the job gets if clients leave none.
    fileprivate var leastShare: Double {
        switch self {
        case .scrub, .trimming: 1 / 4
        case .recovery: 1 / 8
        case .removal, .folding: 1 / 16
        case .rewriting: 1 / 64
        }
    }

    fileprivate var freesSpace: Bool { self != .recovery && self != .scrub }

    /// In milliseconds. The jobs of PGs keep their reservations meanwhile.
    fileprivate var longestPause: UInt64 { self == .rewriting ? 1000 : 200 }
}

extension PGSlot {
    /// The slot of the pauses that `BackgroundScheduler` itself waits for.
    static var scheduler: PGSlot { PGSlot(index: .max - 1) }
}
