import Protocol
import Storage
import Wire

/// The primary's recovery state: the objects that members lack, according to their logs or their backfill. The primary
/// pulls those that it lacks itself, and pushes them to the others. Clients are served meanwhile, and objects that they
/// wait for come first.
///
/// Only this type changes this state. It has no side effects: `Recoverer` asks what comes next, and reports what has
/// happened.
struct Recovery {
    /// False when every member has everything. No object is then missing, in progress, or waiting for writes or space.
    private(set) var isWorking = false
    /// Objects that some member lacks according to its log.
    private(set) var missing: Set<ObjectID> = []
    /// Objects to recover, in order; those that are done already are skipped.
    private var queue = RecoveryQueue()
    /// True while the loop that starts objects is running; false between events.
    private var isStarting = false
    /// Each of these objects is either being pulled, or being pushed to at least one member.
    private(set) var inProgress: [ObjectID: ObjectRecovery] = [:]
    /// Objects whose recovery waits for writes in progress. The value is true if the object holds one of the OSD's
    /// recovery slots. None of them is in progress.
    private var delayed: [ObjectID: Bool] = [:]
    /// Objects whose push waits for writes in progress before its first or last chunk. All are in progress.
    private var locking: Set<ObjectID> = []
    private(set) var unfound = UnfoundObjects()
    /// For each object, the members that have no space for it at present. This member may be one of them.
    private var noSpace: [ObjectID: Set<OSDID>] = [:]
    /// The last object in `noSpace` that was checked for whether it still needs space.
    private var lastChecked: ObjectID?
    /// Members that had no space for some object.
    private var fullMembers: Set<OSDID> = []
    /// OSDs that could not send an object.
    private var failed: [ObjectID: Set<OSDID>] = [:]
    /// Damaged objects whose other versions a deep scrub has read.
    private var scrubbed: Set<ObjectID> = []
    /// Objects whose base a member has refused.
    private var withoutBase: Set<ObjectID> = []

    /// An object that is being recovered.
    struct ObjectRecovery {
        /// The OSD that the object is pulled from.
        fileprivate(set) var source: OSDID?
        /// The members that the object is being pushed to.
        fileprivate(set) var pushing: Set<OSDID> = []
        /// True if the object holds one of the OSD's recovery slots.
        let isCounted: Bool
        /// True if a client waits for the object.
        fileprivate(set) var isUrgent: Bool
        /// True if writes to the object are blocked until the members have it.
        fileprivate(set) var isLocked = false
        /// When this member requested the chunk that it waits for.
        fileprivate(set) var partRequestedAt: UInt64 = 0

        fileprivate init(isCounted: Bool) { (self.isCounted, isUrgent) = (isCounted, !isCounted) }
    }

    init() {}

    /// Starts recovery of these missing objects. The set may be empty if members only need backfill.
    init(of missingItems: Set<ObjectID>) {
        isWorking = true
        self.missing = missingItems
        for object in missingItems.sorted() { queue.append(object) }
    }

    // MARK: Queries

    /// How many of the OSD's recovery slots this PG holds.
    var counted: Int { inProgress.values.count(where: \.isCounted) + delayed.values.count { $0 } }

    func isPulling(from osd: OSDID) -> Bool { inProgress.values.contains { $0.source == osd } }
    func isPushing(to osd: OSDID) -> Bool { inProgress.values.contains { $0.pushing.contains(osd) } }

    /// True when the OSD could not send the object.
    func hasFailed(_ osd: OSDID, toSend object: ObjectID) -> Bool { failed[object]?.contains(osd) == true }

    func mayUseBase(for object: ObjectID) -> Bool { !withoutBase.contains(object) }
    func mayRepairFromBase(_ object: ObjectID) -> Bool { scrubbed.contains(object) }

    /// The versions of an object that are being recovered, or will be when its writes have finished.
    func busyVersions(of object: ObjectID) -> [ObjectID] {
        inProgress.keys.filter { $0.isSameObject(as: object) } + delayed.keys.filter { $0.isSameObject(as: object) }
    }

    /// True when some member has no space for some object.
    var lacksSpace: Bool { !noSpace.isEmpty }

    /// Like `lacksSpace`, but also true while a push that was refused for lack of space is being retried.
    var awaitsSpace: Bool { lacksSpace || !fullMembers.isEmpty && missing.count > unfound.count }

    /// True when some member has no space for the object.
    func lacksSpace(for object: ObjectID) -> Bool { noSpace[object] != nil }

    func lacksSpace(for object: ObjectID, on osd: OSDID) -> Bool { noSpace[object]?.contains(osd) == true }

    /// True while some recovery waits for writes in progress.
    var awaitsWrites: Bool { !delayed.isEmpty || !locking.isEmpty }

    /// True when recovery of a version of the object, or of its last part, waits for the writes in progress. No more
    /// writes may begin, or recovery would wait forever.
    func isWaitingForWrites(of object: ObjectID) -> Bool {
        guard awaitsWrites else { return false }
        return delayed.keys.contains { $0.isSameObject(as: object) }
            || locking.contains { $0.isSameObject(as: object) }
    }

    /// True when nothing is left that could be recovered now.
    var isExhausted: Bool {
        queue.isEmpty && inProgress.isEmpty && delayed.isEmpty && unfound.count + noSpace.count >= missing.count
            && missing.allSatisfy { unfound.isSearchExhausted($0) || noSpace[$0] != nil }
    }

    /// The state in a few words, for traces and failing tests.
    var summary: String {
        let work = inProgress.sorted { $0.key < $1.key }.map { object, work in
            work.source.map { "\(object) from \($0)" } ?? "\(object) to \(work.pushing.sorted())"
        }
        return
            "missingItems \(missing.count), queue \(queue.count), delayed \(delayed.count), unfound \(unfound.count), "
            + "no room \(noSpace.count), under way \(work)"
    }

    // MARK: What comes next

    /// Enters the loop that starts objects; false if it is already running.
    mutating func enterDispatchLoop() -> Bool {
        defer { isStarting = true }
        return !isStarting
    }

    mutating func leaveDispatchLoop() { isStarting = false }

    /// The next object in the queue, unless too many are being recovered.
    mutating func next() -> ObjectID? {
        guard inProgress.count < PGLimits.recoveriesInFlight else { return nil }
        let busy = Array(inProgress.keys) + delayed.keys
        queue.unpark { head in busy.contains { $0.isSameObject(as: head) } }
        return queue.first
    }

    /// The clones that are queued and older than this version, oldest first.
    func queuedClones(before object: ObjectID) -> [ObjectID] { queue.clones(before: object) }

    /// The next object waits until no other version of it is being recovered.
    mutating func parkNext() { queue.parkFirst() }

    /// The recovery of an object begins, perhaps before its turn.
    mutating func markStarted(_ object: ObjectID) { queue.markStarted(object) }

    /// False when the object is being recovered, or cannot be recovered at present.
    func mayStart(_ object: ObjectID) -> Bool {
        inProgress[object] == nil && delayed[object] == nil && noSpace[object] == nil
    }

    /// Removes the next object from the queue, because it was started or needs no recovery.
    mutating func dequeue() { queue.removeFirst() }

    mutating func enqueue(_ object: ObjectID) { queue.append(object) }

    /// Retries an object for which members may now have space, or no longer need any.
    mutating func retry(_ object: ObjectID) {
        noSpace[object] = nil
        queue.append(object)
    }

    /// Ends recovery, once no member lacks anything.
    mutating func finish() {
        assert(missing.isEmpty && inProgress.isEmpty && delayed.isEmpty)
        isWorking = false
        noSpace.removeAll()
    }

    // MARK: What members lack

    /// A member lacks the object according to its log.
    mutating func markMissing(_ object: ObjectID) {
        if missing.insert(object).inserted { queue.append(object) }
    }

    /// Members lack objects that cannot be recovered at present.
    mutating func markMissing(unavailable objects: some Sequence<ObjectID>) { missing.formUnion(objects) }

    /// Queues an object to replace a bad copy. It must not be pulled from any OSD in `bad`.
    mutating func enqueueRepair(_ object: ObjectID, bad: Set<OSDID>, afterDeepScrub: Bool) {
        if !isWorking { self = Recovery(of: []) }
        if afterDeepScrub { scrubbed.insert(object) }
        missing.insert(object)
        _ = unfound.remove(object)
        failed[object] = bad
        retry(object)
    }

    /// The object was written or removed, so it is no longer unfound.
    mutating func recordChange(_ object: ObjectID) {
        if unfound.remove(object) { queue.append(object) }
    }

    /// Queues a removed object one last time, since it no longer needs space on any member.
    mutating func recordRemoval(_ object: ObjectID) {
        if noSpace[object] != nil { retry(object) }
    }

    /// An unfound object was given up, and has another version now.
    mutating func recordGivenUp(_ object: ObjectID) {
        _ = unfound.remove(object)
        queue.append(object)
    }

    /// Forgets objects that will be compared again, unless they are in a member's missing set.
    mutating func forget(unlessMissing objects: Set<ObjectID>) {
        for object in objects where !missing.contains(object) {
            noSpace[object] = nil
            markFound(object)
        }
    }

    /// No member lacks the object any more. True when some member did.
    mutating func markRecovered(_ object: ObjectID) -> Bool {
        failed[object] = nil
        scrubbed.remove(object)
        withoutBase.remove(object)
        return missing.remove(object) != nil
    }

    /// This member's copy of an unfound object is all that is left of it, and no other member lacks it.
    mutating func acceptOwnCopy(of object: ObjectID) {
        assert(inProgress[object] == nil)
        missing.remove(object)
        markFound(object)
    }

    // MARK: Objects under way

    /// Delays the object's recovery until the writes in progress finish. True if it was already delayed and held a
    /// recovery slot.
    mutating func delayForWrites(_ object: ObjectID, isCounted: Bool) -> Bool {
        delayed.updateValue(isCounted, forKey: object) ?? false
    }

    /// Records a pull of the object from another OSD.
    mutating func recordPull(_ object: ObjectID, from source: OSDID, isCounted: Bool, now: UInt64) {
        assert(inProgress[object] == nil)
        var work = ObjectRecovery(isCounted: isCounted)
        (work.source, work.partRequestedAt) = (source, now)
        inProgress[object] = work
    }

    /// Records pushes of the object to members.
    mutating func recordPushes(_ object: ObjectID, to members: Set<OSDID>, isCounted: Bool) {
        assert(inProgress[object] == nil)
        var work = ObjectRecovery(isCounted: isCounted)
        work.pushing = members
        inProgress[object] = work
    }

    /// Ends the push to a member that has the object or no space for it. False if there was no such push.
    mutating func endPush(_ object: ObjectID, to osd: OSDID) -> Bool {
        inProgress[object]?.pushing.remove(osd) != nil
    }

    /// True if the object is in recovery and has no pushes left.
    func hasFinishedPushes(_ object: ObjectID) -> Bool { inProgress[object]?.pushing.isEmpty == true }

    /// Ends the object's recovery and returns its state; nil if it was not being recovered.
    @discardableResult
    mutating func removeInProgress(_ object: ObjectID) -> ObjectRecovery? {
        guard let work = inProgress.removeValue(forKey: object) else { return nil }
        locking.remove(object)
        return work
    }

    /// A client waits for the object.
    mutating func expedite(_ object: ObjectID) { inProgress[object]?.isUrgent = true }

    /// Records when the next chunk of the object was requested.
    mutating func recordPartRequest(of object: ObjectID, now: UInt64) { inProgress[object]?.partRequestedAt = now }

    /// The object is sent whole from now on.
    mutating func disableDeltaPush(for object: ObjectID) { withoutBase.insert(object) }

    /// The OSD cannot send the object.
    mutating func recordFailedSource(_ object: ObjectID, from osd: OSDID) { failed[object, default: []].insert(osd) }

    // MARK: Writes in progress

    /// Blocks writes to the object until the members have it.
    mutating func lock(_ object: ObjectID) { inProgress[object]?.isLocked = true }

    /// Delays the object's push until the writes in progress finish.
    mutating func beginLockWait(of object: ObjectID) { locking.insert(object) }

    /// The versions of an object whose pushes wait for the writes in progress, in order.
    func versionsAwaitingLock(of head: ObjectID) -> [ObjectID] { locking.filter { $0.isSameObject(as: head) }.sorted() }

    /// Ends the wait that `beginLockWait` began.
    mutating func endLockWait(of object: ObjectID) { locking.remove(object) }

    /// The versions of an object whose recovery waits for the writes in progress, in order.
    func delayedVersions(of head: ObjectID) -> [ObjectID] { delayed.keys.filter { $0.isSameObject(as: head) }.sorted() }

    /// Ends the delay of the object's recovery. True if it holds a recovery slot.
    mutating func endDelay(of object: ObjectID) -> Bool { delayed.removeValue(forKey: object) ?? false }

    // MARK: Unfound objects

    /// Marks the object unfound: no reachable OSD has it.
    mutating func markUnfound(_ object: ObjectID, now: UInt64) {
        unfound.add(object, now: now)
        noSpace[object] = nil
    }

    /// The object is present, or no longer exists. True when it was unfound.
    @discardableResult
    mutating func markFound(_ object: ObjectID) -> Bool { unfound.remove(object) }

    /// Call this every second: it may search again for one unfound object.
    mutating func searchForNextUnfound() {
        if let object = unfound.searchForNext() { retryAllSources(for: object) }
    }

    /// Searches again for all unfound objects, or for those whose last search was before a given time.
    mutating func searchForUnfound(notSince time: UInt64? = nil) {
        for object in unfound.searchForAll(notSince: time) { retryAllSources(for: object) }
    }

    private mutating func retryAllSources(for object: ObjectID) {
        failed[object] = nil
        queue.append(object)
    }

    /// Records that an OSD is queried for its copy of the PG, in a search for unfound objects. False if it was queried
    /// before.
    mutating func markQueried(_ osd: OSDID) -> Bool { unfound.markQueried(osd) }

    /// Allows all OSDs to be queried again.
    mutating func clearQueried() { unfound.clearQueried() }

    // MARK: Space

    /// The member has no space for the object.
    mutating func deferForSpace(_ object: ObjectID, without osd: OSDID) {
        noSpace[object, default: []].insert(osd)
        fullMembers.insert(osd)
    }

    /// Retries one refused object for each full member. So a member that stays full does not delay the others.
    mutating func retryFullMembers() {
        var tried = Set<OSDID>()
        for object in noSpace.keys.sorted() {
            guard let osds = noSpace[object], !osds.isSubset(of: tried) else { continue }
            tried.formUnion(osds)
            retry(object)
        }
    }

    /// Sends objects to a member that is being backfilled, if only other members had no space for them.
    ///
    /// - Parameter me: this member, from which they are sent.
    mutating func retryFullMembers(for objects: Set<ObjectID>, on target: OSDID, from me: OSDID) {
        for object in objects.sorted() where inProgress[object] == nil {
            guard let osds = noSpace[object], !osds.contains(me), !osds.contains(target) else { continue }
            retry(object)
        }
    }

    /// The next batch of objects that were refused for lack of space. Clients may have removed their data since, so
    /// that they now fit.
    mutating func nextDeferredForSpace() -> [ObjectID] {
        let objects = noSpace.keys.filter { object in lastChecked.map { $0 < object } ?? true }.sorted()
        let some = Array(objects.prefix(PGLimits.spaceChecksPerSecond))
        lastChecked = some.count < objects.count ? some.last : nil
        return some
    }

    /// The member has space again: all objects that it lacks may be sent.
    mutating func markSpaceAvailable(on osd: OSDID) {
        guard fullMembers.remove(osd) != nil else { return }
        for object in noSpace.filter({ $0.value.contains(osd) }).keys.sorted() { retry(object) }
    }

    func checkInvariants() {
        assert(!isStarting)
        guard isWorking else { return assert(missing.isEmpty && inProgress.isEmpty && !awaitsWrites && !lacksSpace) }
        unfound.checkInvariants()
        assert(inProgress.allSatisfy { delayed[$0] == nil && ($1.source == nil) == !$1.pushing.isEmpty })
        assert(locking.allSatisfy { inProgress[$0] != nil })
    }
}
