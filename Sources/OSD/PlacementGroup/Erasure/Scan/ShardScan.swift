import DequeModule
import Protocol
import Storage
import Wire

/// The state of a shard scan, which compares the shards on the OSDs with the bases that objects refer to. It has no
/// side effects.
struct ShardScan {
    /// One walk through all objects of the PG.
    struct Pass {
        /// The scrub that waits for this pass, if any.
        fileprivate(set) var scrub: Scrub.Pass?
        /// Everything up to this object has been compared.
        fileprivate(set) var cursor: ObjectID?
        /// True if the objects compared so far may still lack shards.
        fileprivate var isIncomplete = false
        fileprivate var backlog = RebuildBacklog()
    }

    /// Shards that are not in place, and could not be rebuilt.
    struct RebuildBacklog {
        /// A missing shard is on no OSD. A misplaced shard exists, but not on its assigned OSD.
        var missing = 0
        var misplaced = 0
        var lacksSpace = false
    }

    /// The work on one base.
    struct Job {
        let head: ObjectID
        let base: BaseID
        /// Whether shard holders verify their data, and whether a bad shard is replaced.
        var readsData = false
        var replacesBadShards = true
        /// True for the bases that were not complete when the job was queued. They may inherit chunks of its base.
        var isNew: (BaseID) -> Bool = { _ in false }
        /// True if the data was to be verified, and a shard was bad or gone.
        var mayHaveDamage = false
        /// Shards that the wrong OSDs have.
        var misplaced: [(osd: OSDID, shard: ShardID)] = []
        /// Shards of unreferenced bases. An OSD that was down can use such a shard as the starting point of a rebuild.
        /// They are dropped after the job.
        var outdated: [(osd: OSDID, shard: ShardID)] = []
        /// The shards that the job has to store, as far as known.
        var backlog = RebuildBacklog()
        /// True if fewer than k shards were listed.
        var isUnavailable = false
        /// False for the repair of a single base, outside any pass.
        var isPartOfPass = false
        /// The OSDs that have reported which shards of the base they have.
        var responders: Set<OSDID> = []

        var key: BaseKey { BaseKey(base, of: head) }
    }

    /// A base with too few shards on the OSDs that replied.
    struct UnfoundBase {
        let base: BaseID
        let responders: Set<OSDID>
    }

    private(set) var pass: Pass?
    /// True if the last pass found all shards on the shard holders that are up, and no shard was found missing since.
    private(set) var isComplete = false
    /// Versions whose bases have too few shards.
    private(set) var unfound: [ObjectID: UnfoundBase] = [:]
    private var lastBacklog = RebuildBacklog()
    /// The seconds until the next pass; nil if none is needed. The wait doubles while passes leave work undone.
    private var delay: (left: Int?, next: Int) = (nil, 1)
    /// True if unreferenced shards could not be dropped yet. See `PlacementGroup.isSettled`.
    private(set) var hasOrphans = false
    /// The kind of the current scrub, once its pass over the shards is complete.
    private(set) var scrubbed: Scrub.Kind?
    /// The bases whose data the present scrub has read. It skips them after a pause.
    private(set) var verified: Set<BaseKey> = []

    private var queue: Deque<Job> = []
    private(set) var running: [BaseKey: Job] = [:]
    /// Called when all jobs of the current window have ended.
    private var afterWindow: (() -> Void)?
    private var isStarting = false
    /// Work that continues after a pause, by the pause's number.
    var pauses: [UInt32: () -> Void] = [:]

    // MARK: Passes

    /// Schedules a pass for the next tick, or for the end of the running pass.
    mutating func requestPass() { delay.left = 0 }

    /// Schedules a pass after the backoff delay, unless one is running or planned.
    mutating func requestPassIfIdle() { if pass == nil, delay.left == nil { backOff() } }

    /// Skips the backoff delay of a scheduled pass, because it may succeed now.
    mutating func retrySoon() { if delay.left != nil { requestPass() } }

    mutating func recordOrphans() { hasOrphans = true }

    /// Requests a pass if there are orphaned shards, and otherwise skips the backoff delay of a scheduled pass. Call
    /// this when the PG begins to serve, or when all its copies have become complete.
    mutating func expeditePass() { hasOrphans ? requestPass() : retrySoon() }

    private mutating func backOff() { delay = (delay.next, min(2 * delay.next, ShardLimits.longestShardScanDelay)) }

    /// Call this every second. True if a pass is due.
    mutating func tick() -> Bool {
        guard pass == nil, let left = delay.left else { return false }
        delay.left = max(0, left - 1)
        return left <= 1
    }

    mutating func beginPass(for scrub: Scrub.Pass?) {
        (pass, delay.left, hasOrphans) = (Pass(scrub: scrub), nil, false)
    }

    mutating func advance(to cursor: ObjectID) { pass?.cursor = cursor }

    /// Records that shards may still be missing after the current pass, so that another pass follows.
    mutating func markIncomplete(_ left: RebuildBacklog = RebuildBacklog()) {
        isComplete = false
        pass?.isIncomplete = true
        pass?.backlog.add(left)
        requestPassIfIdle()
    }

    mutating func endPass() {
        guard let ended = pass else { return }
        if !isComplete, !ended.isIncomplete { delay.next = 1 }
        (pass, lastBacklog, isComplete) = (nil, ended.backlog, !ended.isIncomplete)
        scrubbed = ended.scrub?.kind ?? scrubbed
        if ended.isIncomplete { requestPassIfIdle() }
    }

    mutating func endScrub() { (scrubbed, verified) = (nil, []) }

    /// Called when the scrub pauses. The current pass continues without reading data, so the scrub needs a new pass
    /// when it resumes.
    mutating func detachFromScrub() {
        pass?.scrub = nil
        for index in queue.indices where queue[index].isPartOfPass { queue[index].readsData = false }
    }

    /// The shards that are known not to be in place.
    var backlog: RebuildBacklog {
        var sum = pass?.backlog ?? lastBacklog
        for job in queue { sum.add(job.backlog) }
        for job in running.values { sum.add(job.backlog) }
        return sum
    }

    // MARK: Unfound bases

    mutating func markUnfound(_ version: ObjectID, by job: Job) {
        unfound[version] = UnfoundBase(base: job.base, responders: job.responders)
    }

    mutating func forgetUnfound(where isResolved: (ObjectID, BaseID) -> Bool) {
        if !unfound.isEmpty { unfound = unfound.filter { !isResolved($0.key, $0.value.base) } }
    }

    mutating func forgetUnfound(_ base: BaseKey) { forgetUnfound { BaseKey($1, of: $0) == base } }

    // MARK: Jobs

    /// Queues the jobs of a window, objects with the fewest shards first. An object's bases stay oldest first, so that
    /// the rebuilt shards share the most space.
    mutating func add(_ jobs: [Job], then next: @escaping () -> Void) {
        if jobs.contains(where: { $0.backlog.missing + $0.backlog.misplaced > 0 }) { isComplete = false }
        let missing = Dictionary(jobs.map { ($0.head, $0.backlog.missing) }, uniquingKeysWith: max)
        queue += jobs.sorted { missing[$0.head, default: 0] > missing[$1.head, default: 0] }
        afterWindow = next
    }

    /// Queues a repair before the jobs of the pass. If the queue is full, the repair is left to a later pass or scrub.
    mutating func addUrgentJob(_ job: Job) {
        guard running[job.key] == nil, queue.count < 4 * PGLimits.scan,
            !queue.contains(where: { $0.key == job.key && !$0.isPartOfPass })
        else { return }
        queue.prepend(job)
    }

    /// The next job, if it may begin. An object's bases are rebuilt one at a time, because each may be rebuilt from
    /// another.
    var next: Job? {
        guard running.count < PGLimits.recoveriesInFlight, let job = queue.first else { return nil }
        return running.keys.contains { $0.head == job.head } ? nil : job
    }

    mutating func skipNextJob() { markIncomplete(queue.removeFirst().backlog) }

    mutating func beginNextJob() {
        let job = queue.removeFirst()
        running[job.key] = job
    }

    mutating func end(_ job: Job) {
        running[job.key] = nil
        if job.readsData, job.isPartOfPass, pass?.scrub?.isScheduled == true { verified.insert(job.key) }
    }

    /// Enters the loop that starts jobs; false if it is already running.
    mutating func enterDispatchLoop() -> Bool {
        defer { isStarting = true }
        return !isStarting
    }

    /// Leaves the loop that starts jobs. Returns the window's completion if all jobs of the window have ended.
    mutating func leaveDispatchLoop() -> (() -> Void)? {
        isStarting = false
        guard !queue.contains(where: \.isPartOfPass), !running.values.contains(where: \.isPartOfPass) else {
            return nil
        }
        defer { afterWindow = nil }
        return afterWindow
    }
}

extension ShardScan.RebuildBacklog {
    fileprivate mutating func add(_ other: Self) {
        missing += other.missing
        misplaced += other.misplaced
        lacksSpace = lacksSpace || other.lacksSpace
    }
}
