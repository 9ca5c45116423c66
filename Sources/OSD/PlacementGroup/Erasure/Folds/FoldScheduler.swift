import ClusterMap
import Protocol
import Storage
import Wire

/// Decides when objects are folded, and runs at most one fold for each object.
///
/// A fold merges the overlay and the old base into a new base, while clients keep writing. It has three steps:
///
/// 1. Read the overlay under the object lock. From then on, record the blocks that clients change.
/// 2. Read the rest of the stripes from the shard holders, encode them, and store the new base.
/// 3. Submit a write that switches to the new base and frees the overlay slots. Changed blocks keep their slots.
final class FoldScheduler<Host: PGHost>: ErasurePart<Host>, UsesScheduler, UsesReader, UsesReplicator {
    private var folds = Folds()
    private var spaceWait = SpaceWait()
    /// The idle versions to consider before the next tick, the next one last.
    private var due: [ObjectID] = []
    /// The pauses after folds of idle objects. Each keeps the slot of its fold.
    private var pauses: Set<UInt32> = []
    /// How many idle versions were due at the last tick.
    private(set) var backlog = 0

    var count: Int { folds.count }

    func isFolding(_ head: ObjectID) -> Bool { folds[head] != nil }

    /// Records the blocks that a client changes, so that a fold in progress leaves them in the overlay.
    func recordChanges(to head: ObjectID, _ blocks: [Range<Int>]) { folds.recordChanges(to: head, blocks) }

    /// Abandons a fold of the version, because the data that it has read is outdated.
    func cancelFold(of version: ObjectID) { folds.cancel(version) }

    func cancel() {
        for _ in 0..<folds.count + pauses.count { host.endFold() }
        (folds, spaceWait, due, pauses, backlog) = (Folds(), SpaceWait(), [], [], 0)
    }

    // MARK: Scheduling

    /// Considers the version for a fold once it has been idle for long enough.
    func addCandidate(_ version: ObjectID, writtenAt time: UInt64) { folds.addCandidate(version, writtenAt: time) }

    /// Retries the writes that wait for folds to free space.
    func retryDelayedWrites() {
        for object in spaceWait.tick(isFull: replicator.isFull) { scheduler.resumeWaitingRequests(object) }
    }

    func recordWrite(to head: ObjectID, from old: ObjectLayout.Summary?, to new: ObjectLayout.Summary) {
        folds.addCandidate(head, writtenAt: host.nowMilliseconds)
        let limit = host.tuning.erasure.overlaySize / ObjectLayout.blockSize
        // An overlay may stay large because no fold saves space. It is considered again each time it has grown a
        // little.
        let step = max(1, limit / 16)
        guard new.overlayBlocks >= limit, new.overlayBlocks / step != (old?.overlayBlocks ?? 0) / step else { return }
        folds.setOverflowing(true, head)
        if new.overlayBlocks >= 2 * limit { folds.blockWrites(to: head) }
    }

    /// True if a write must wait for the fold of its object, or for space that folds may free.
    func mustWaitForFolds(_ request: OperationRequest) -> Bool {
        guard request.isWrite else { return false }
        return folds.blocksWrites(to: request.object) || spaceWait.isDelaying(request.object, isFull: replicator.isFull)
    }

    /// True if a write that has found no space waits instead of failing.
    func beginSpaceWait(_ request: OperationRequest) -> Bool {
        // Most of Ceph's clients wait for space anyway.
        guard request.dialect == nil, request.steps.contains(where: \.writesData), parts.client.hasEnoughShardHolders
        else {
            return false
        }
        return spaceWait.delayIfNeeded(request.object, isFull: replicator.isFull, now: host.nowMilliseconds)
    }

    func tick() {
        (due, backlog) = ([], 0)
        guard phase == .active, parts.client.hasEnoughShardHolders else { return }
        for head in folds.overflowing.sorted() { startFoldIfWorthwhile(head, on: .overflow) }
        // Avoid folds while a shard holder is down, because it would have to rebuild each new base later.
        guard !shardHolders.contains(.none) || isSpaceShort else { return }
        let all = folds.dueCandidates(now: host.nowMilliseconds, host.tuning.erasure, isSpaceShort: isSpaceShort)
        (due, backlog) = (all.prefix(Int(PGLimits.scan)).reversed(), all.count)
        foldIdleObjects()
    }

    private var isSpaceShort: Bool { !host.acceptsBackfill || replicator.hasFullMember }

    private func foldIdleObjects() {
        while phase == .active, let version = due.popLast() {
            let (now, tuning) = (host.nowMilliseconds, host.tuning.erasure)
            guard let trigger = folds.trigger(of: version, now: now, tuning, isSpaceShort: isSpaceShort) else {
                continue
            }
            guard startFoldIfWorthwhile(version, on: trigger) else { return due.append(version) }
        }
    }

    /// Folds the next idle object. False if the pause is not that after a fold.
    func endPause(_ number: UInt32) -> Bool {
        guard pauses.remove(number) != nil else { return false }
        host.endFold()
        foldIdleObjects()
        return true
    }

    /// Called when the object is unlocked. Commits its fold if the new base is stored, or starts a fold if the overlay
    /// is too large.
    func continueFold(of head: ObjectID) {
        if folds[head] != nil {
            commitFold(of: head)
        } else if folds.overflowing.contains(head) {
            startFoldIfWorthwhile(head, on: .overflow)
        }
    }

    // MARK: Steps

    /// Begins a fold if that is possible and worthwhile. A fold with a completion ignores the OSD's limit on concurrent
    /// folds. The completion gets true if something was folded. Returns false if the OSD has no slot for the fold.
    @discardableResult
    func startFoldIfWorthwhile(
        _ version: ObjectID, on trigger: EncodingPolicy.Trigger, then completion: ((Bool) -> Void)? = nil
    ) -> Bool {
        let head = version.head
        guard folds[head] == nil else {
            if let completion {
                folds.addCompletion(of: head) { [unowned self] _ in
                    startFoldIfWorthwhile(version, on: trigger, then: completion)
                }
            }
            return true
        }
        guard parts.client.hasEnoughShardHolders, replicator.canWriteInternally(version),
            !scheduler.requests.isHeld(head),
            !parts.baseSalvager.hasBadBase(version)
        else {
            completion?(false)
            return true
        }
        let resume = PendingRead.Purpose.resume { [unowned self] in
            startFoldIfWorthwhile(version, on: trigger, then: completion)
        }
        guard reader.ensureLoaded(.record(version), for: resume) else { return true }
        let overlay = (store.layoutSummary(of: version)?.overlayBlocks ?? 0) * ObjectLayout.blockSize
        let limit = host.tuning.erasure.overlaySize
        let urgency: FoldUrgency =
            completion != nil || overlay >= 2 * limit
            ? .awaited : trigger == .overflow || isSpaceShort ? .pressing : .idle
        guard host.beginFold(urgency) else { return false }
        guard trigger != .overflow || overlay >= limit, let (plan, layout) = foldPlan(for: version, on: trigger)
        else {
            host.endFold()
            folds.dismissCandidate(version, on: trigger)
            completion?(false)
            return true
        }
        folds.setOverflowing(false, version)
        let encoded = plan.ranges.flatMap { layout.extents(in: $0, dataShards: plan.dataShards) }.flatMap(
            ObjectLayout.blocks)
        folds.begin(
            Folds.Fold(of: version, plan, encoded: encoded, pacedSince: urgency == .idle ? host.nowMilliseconds : nil))
        if let completion { folds.addCompletion(of: head, completion) }
        scheduler.hold(head)
        parts.reader.read(
            plan.ranges, of: version, layout, overlayRead: { [unowned self] in scheduler.releaseHold(head) }
        ) {
            [unowned self] result in
            guard case .success(let pieces) = result, folds[head]?.isCancelled == false else {
                return endFold(of: head)
            }
            let data = Bytes(joining: pieces)
            parts.bases.storeBase(plan, data: data, of: head, for: purposeOfFold(of: version)) { [unowned self] base in
                guard let base else { return endFold(of: head) }
                folds.recordStoredBase(base, for: head)
                commitFold(of: head)
            }
        }
        return true
    }

    /// Nil if no fold is worthwhile.
    func foldPlan(for version: ObjectID, on trigger: EncodingPolicy.Trigger) -> (EncodingPlan, ObjectLayout)? {
        guard let layout = store.layout(of: version) else { return nil }
        return parts.bases.encodingPolicy(for: version).fold(
            of: layout, on: trigger, shared: sharedOverlay(of: version)
        ).map {
            ($0.plan, layout)
        }
    }

    private func purposeOfFold(of version: ObjectID) -> ShardPut.Purpose {
        if parts.baseSalvager.isReplacingBase(of: version) { return .rebuild }
        // Only a head's fold may use reserved space. A clone's fold may free nothing on other members.
        return version.snap == .head ? .reclaim : .write
    }

    /// The ranges of a clone's overlay that it shares with adjacent clones or the head. Folding them frees no space.
    /// For a head, the result is empty: its shared blocks must be folded too, or every later snapshot would inherit
    /// them.
    private func sharedOverlay(of version: ObjectID) -> RangeSet<UInt64> {
        guard version.snap != .head else { return RangeSet() }
        let clones = store.snapSet(of: version.head).clones
        let others = [clones.last { $0 < version.snap }, clones.first { $0 > version.snap }, .head]
        return Set(others.compactMap { $0 }).sorted().reduce(into: RangeSet()) { shared, snap in
            guard let delta = host.delta(of: version, fromClosestOf: [version.at(snap)]) else { return }
            shared.formUnion(RangeSet(0..<StorageLimits.objectSize).subtracting(RangeSet(delta.differences)))
        }
    }

    private func commitFold(of head: ObjectID) {
        guard let fold = folds[head], let base = fold.base, !fold.isLoading, !scheduler.requests.isHeld(head) else {
            return
        }
        let version = fold.version
        guard !fold.isCancelled, replicator.canWriteInternally(version) else { return endFold(of: head) }
        guard loadIfNeeded(.record(version), forFoldOf: head) else { return }
        guard let layout = store.layout(of: version) else { return endFold(of: head) }
        var edit = LayoutEdit(layout, of: version, isStored: true)
        edit.adopt(base, fold.plan, encoded: fold.encoded, rewritten: fold.rewritten)
        edit.recordFoldVersion(nextVersion(), behind: store.clientVersion(of: version))
        var changes = VersionChanges(operations: edit.finish())
        let before = store.objectInfo(of: version)
        replicator.setInfo(of: version, before.flags, &changes, modified: before.modified)
        guard loadIfNeeded(.operations(changes.operations), forFoldOf: head) else { return }
        host.occurred(fold.rewritten.isEmpty ? .folded : .foldedPastWrite)
        // Reads in progress may use the slots that become free.
        reader.invalidateReads(of: head)
        replicator.submitInternalWrite(changes, .modify, of: version, prior: before.version)
        endFold(of: head, isDone: true)
    }

    private func loadIfNeeded(_ need: StoreNeed, forFoldOf head: ObjectID) -> Bool {
        let resume = PendingRead.Purpose.resume { [unowned self] in
            folds.setLoading(false, for: head)
            commitFold(of: head)
        }
        let isLoaded = reader.ensureLoaded(need, for: resume)
        folds.setLoading(!isLoaded, for: head)
        return isLoaded
    }

    private func endFold(of head: ObjectID, isDone: Bool = false) {
        guard let fold = folds.end(head) else { return }
        let pacedSince = isDone ? fold.pacedSince : nil, pause = pacedSince.map { _ in nextSerial() }
        if let pause { pauses.insert(pause) } else { host.endFold() }
        if !isDone {
            host.occurred(.foldCancelled)
            folds.dismissCandidate(fold.version, on: .idle)
        }
        if let base = fold.base { parts.bases.releaseIfUnreferenced(base, by: head) }
        scheduler.resumeWaitingRequests(head)
        for completion in fold.completions { completion(isDone) }
        guard let pacedSince, let pause else { return }
        if !host.pause(pause, after: .folding, for: slot, took: host.nowMilliseconds - pacedSince) {
            _ = endPause(pause)
        }
    }
}

extension ObjectOperation {
    fileprivate var writesData: Bool {
        switch self {
        case .write, .append, .writeSame: true
        default: false
        }
    }
}
