import DequeModule
import KeyValueStore
import Storage
import Wire

/// Compresses or packs cold units, rewrites those that have changed, and empties sparse ones. The owner applies each
/// rewrite.
///
/// One step is in progress at a time. It loads and verifies a few groups, has another thread compress them, and
/// relocates those that have not changed meanwhile. The owner must report every change of a unit, except for these
/// relocations: checksums never decide that data is unchanged.
final class Rewriter<Device: BlockDevice, Keys: KeyValueStore> {
    private enum Phase { case idle, loading, compressing, applying }

    private unowned let device: Device
    private let geometry: StoreGeometry
    private let metadata: MetadataView<Keys>
    private let allocator: ExtentAllocator<Device, Keys>
    private let workingSet: WorkingSet<Device, Keys>
    private let ledger: SpaceLedger
    private let queue: RewriteQueue<Keys>
    /// False while the store does not pack, and `hasCompression` is false.
    private(set) var isActive = false
    /// False while no pool has a policy or compressed data.
    private(set) var hasCompression = false
    /// Nil until the owner sets them. Changes are recorded even then, but no work is done.
    private(set) var policies: [PoolID: CompressionPolicy]?
    private var mustUpdatePools = false
    private var job: RewriteJob<Device, Keys>?
    /// Jobs that unpack take turns with the others.
    private var hasJustUnpacked = false
    private var phase = Phase.idle
    /// True if clients are active, and do not wait for the current step.
    private var yieldsToClients = false
    /// The rest of the current step. The users of its groups are pinned.
    private var rewrites = Deque<Rewrite>()
    var pace = RewritePace()
    private var isNearfull = false
    private var emptying = EmptyingSchedule()
    private var delaySeconds = 0
    private var withoutGain = (steps: 0, seconds: 0)
    /// The last record with changes of the rewriter.
    private(set) var lastLSN: UInt64 = 0
    /// The records that the rewriter has changed since `takeFinishedWork`.
    private var changedRecords = 0
    private var counts = StoreCounters()
    private var damagedObject: ObjectID?

    init(
        device: Device, geometry: StoreGeometry, metadata: MetadataView<Keys>,
        allocator: ExtentAllocator<Device, Keys>, workingSet: WorkingSet<Device, Keys>, ledger: SpaceLedger,
        options: StoreOptions
    ) {
        self.device = device
        self.ledger = ledger
        (self.geometry, self.metadata, self.allocator, self.workingSet) = (geometry, metadata, allocator, workingSet)
        queue = RewriteQueue(metadata: metadata, capacity: options.rewriteBacklogObjects)
    }

    func loadPools() throws(StoreError) {
        if allocator.hasFormat7 { try queue.loadPools() }
        updateActivity()
    }

    private func updateActivity() {
        hasCompression = policies?.isEmpty == false || queue.trackedPools.contains(where: compresses)
        isActive = hasCompression || packs
    }

    func addCounters(to counters: inout StoreCounters) {
        counters.rewrittenUnits += counts.rewrittenUnits
        counters.rejectedUnits += counts.rejectedUnits
        counters.damagedUnits += counts.damagedUnits
        counters.emptiedUnits += counts.emptiedUnits
        counters.abandonedRewrites += counts.abandonedRewrites
        counters.sharedRecords += counts.sharedRecords
    }

    func takeDamagedObject() -> ObjectID? { damagedObject.take() }

    // MARK: State

    var isCompressing: Bool { phase == .compressing }
    var hasWork: Bool { queue.backlog.count > 0 || queue.needsScan || hasGapsToClose }
    var isAtRest: Bool { !hasWork && policies?.keys.allSatisfy { !isListing($0) } == true }
    /// True while the store has objects in a pool that it has yet to pack.
    var hasNewPools: Bool { packs && ledger.pools.keys.contains { isListing($0.poolOfShards ?? $0) } }
    var isWorking: Bool { queue.backlog.count > 0 && canWork }
    var examinedUnits: Int { queue.backlog.examinedUnits }
    var mayFreeSpace: Bool {
        withoutGain.steps < RewriteLimits.stepsWithoutGain && withoutGain.seconds < RewriteLimits.secondsWithoutGain
            && canWork && hasWork
    }
    /// True once the work that the pace has allowed is complete.
    var isPaused: Bool { !pace.allowsWork && phase == .idle }

    /// An estimate of the bytes that are cold and yet to be examined.
    var backlogBytes: UInt64 {
        let unlisted = queue.unlistedShares.reduce(0) { $0 + $1.share * Double(ledger.pools[$1.pool]?.allocated ?? 0) }
        return queue.backlog.readyBytes + UInt64(max(0, unlisted))
    }

    /// The free units that writes must leave.
    var reservedUnits: Int { isActive ? RewriteLimits.reservedUnits : 0 }

    /// A relocation takes at most one free unit.
    private var canWork: Bool {
        policies != nil && allocator.hasFormat7 && !allocator.space.isMetadataShort && allocator.space.units.free > 0
    }

    /// Packing changes the counts, so it begins when they are complete.
    private var packs: Bool { ledger.isComplete }

    private func goal(of pool: PoolID) -> RewriteGoal { RewriteGoal(policy: policies?[pool], packs: packs) }

    private func isListing(_ pool: PoolID) -> Bool { queue.isListing(pool, for: goal(of: pool)) }

    private var sparseBlocks: Int { packs ? RewriteLimits.sparseUnitBlocksWithPacking : RewriteLimits.sparseUnitBlocks }

    private var parts: EmptyingSchedule.Blocks {
        .init(gaps: allocator.space.units.freePartBlocks, used: allocator.space.units.usedPartBlocks)
    }

    /// How much the gaps must grow before a pass begins.
    private var gapLimit: Int {
        let blocks = allocator.compressedTotals.values.reduce(0) { $0 + max(0, $1.storedBytes) } / StoreLimits.blockSize
        let divisor = allocator.space.isFull ? RewriteLimits.gapDivisorWhenFull : RewriteLimits.gapDivisor
        var limit = blocks == 0 ? .max : blocks / divisor
        if packs {
            let ofParts = parts.used / (isNearfull ? divisor : RewriteLimits.packedGapDivisor)
            let used = Int(allocator.space.usage.used) / StoreLimits.blockSize
            limit = min(limit, max(ofParts, used / RewriteLimits.usedSpaceDivisor))
        }
        return max(RewriteLimits.minGapBlocks, limit)
    }

    private var hasGapsToClose: Bool { emptying.isActive || emptying.isDue(parts, limit: gapLimit) }

    /// Whether the object's pool has a policy or compressed data.
    func compresses(_ object: ObjectID) -> Bool { hasCompression && compresses(object.owningPool) }

    private func compresses(_ pool: PoolID) -> Bool {
        queue.tracks(pool) && (!packs || queue.hasPolicy(pool) || allocator.compressedTotals[pool] != nil)
    }

    func hasPolicy(_ object: ObjectID) -> Bool { hasCompression && queue.hasPolicy(object.owningPool) }

    func policy(of object: ObjectID) -> CompressionPolicy? { compresses(object) ? policies?[object.owningPool] : nil }

    /// Work of unknown size counts as one block, so a pool has no pending bytes only at rest.
    func usage(commitPoint: UInt64) -> [PoolID: CompressionUsage] {
        var all = allocator.compressionUsage
        for pool in (policies ?? [:]).keys { all[pool, default: CompressionUsage()].isListing = isListing(pool) }
        let isSettling = hasGapsToClose || (queue.backlog.count == 0 && lastLSN > commitPoint)
        for (pool, usage) in all {
            let least = isSettling || usage.isListing || queue.needsScan(pool) ? StoreLimits.blockSize : 0
            all[pool]?.pendingBytes = max(queue.backlog.pendingBytes[pool] ?? 0, UInt64(least))
        }
        return all
    }

    // MARK: Events

    func configure(_ policies: [PoolID: CompressionPolicy], delaySeconds: Int) {
        (self.policies, self.delaySeconds, mustUpdatePools) = (policies, delaySeconds, true)
        updateDelay()
        guard !policies.isEmpty else { return }
        updateActivity()
        allocator.request(format: Superblock.packedVersion)
    }

    func secondPassed() {
        mustUpdatePools = true
        updateActivity()
        let isBehind = job?.unpacks == false || queue.needsScan || queue.backlog.readyCount > 0
        if !isBehind || queue.isPastListing, emptying.advance(parts, limit: gapLimit, isBehind: isBehind) {
            queue.listAllObjects()
        }
        queue.secondPassed()
        isNearfull = allocator.space.fullness > .ok
        withoutGain.seconds = hasWork && isNearfull ? withoutGain.seconds + 1 : 0
        updateDelay()
    }

    private func updateDelay() {
        queue.setDelay(seconds: isNearfull ? min(delaySeconds, RewriteLimits.maxDelayWhenNearfull) : delaySeconds)
    }

    /// Records the units that the current transaction has changed.
    func recordChanges(_ writer: inout KeyBatchWriter) {
        for object in workingSet.changedObjects {
            if compresses(object.id) {
                recordCompressibleChange(of: object, &writer)
            } else if packs, object.hasSparseChange || concernsOtherVersions(object.id) {
                queue.recordChange(of: object, units: object.changedUnits, isWrite: true, &writer)
            }
        }
    }

    /// Dense changes of a head need no packing. But they may outdate what the current job has read.
    @inline(__always)
    private func concernsOtherVersions(_ id: ObjectID) -> Bool {
        id.snap != .head || job?.entry.head.isSameObject(as: id) == true
    }

    private func recordCompressibleChange(of object: CachedObject, _ writer: inout KeyBatchWriter) {
        // A new clone has no new data.
        let isWrite = object.id.snap == .head || object.id.pool.poolOfShards != nil
        queue.recordChange(of: object, units: object.changedUnits, isWrite: isWrite, &writer)
        for index in object.changedUnits
        where isWrite && object.unit(index)?.oversizedLayer(references: allocator.referenceCount(of:)) != nil {
            queue.markOversized(unit: index, of: object.id)
        }
    }

    /// A version has released its extents, and is about to be removed. That may leave unused blocks in the pieces of the others.
    func recordRemoval(of object: CachedObject, units: [Int], _ writer: inout KeyBatchWriter) {
        guard isActive else { return }
        let sharesData = units.contains { index in
            object.unit(index)?.pieces.contains { allocator.referenceCount(of: $0.piece) > 0 } == true
        }
        guard sharesData || compresses(object.id) || concernsOtherVersions(object.id) else { return }
        queue.recordChange(of: object, units: units, isWrite: false, &writer)
    }

    func recordLogged(in batch: Batch) { lastLSN = batch.lsn }

    /// True once after the rewriter has changed many records, and has come to rest.
    func takeFinishedWork() -> Bool {
        guard changedRecords >= RewriteLimits.recordsBeforeCompaction, !hasWork else { return false }
        changedRecords = 0
        return true
    }

    // MARK: Steps

    /// Whether the pace allows a step of other background work. If so, it counts like a full step.
    func admitOtherStep() -> Bool {
        guard pace.allowsWork else { return false }
        pace.recordStep(work: RewriteLimits.workPerGroup)
        return true
    }

    /// Urgent work ignores the pace and the delay. So do unpacking, and any job that blocks unpacking.
    func isStepDue(isUrgent: Bool) -> Bool {
        guard phase == .idle, canWork else { return false }
        if job?.unpacks == true || queue.backlog.isUnpackingDue { return true }
        guard isUrgent || pace.allowsWork else { return false }
        return job != nil || mustUpdatePools || queue.backlog.hasColdUnits || queue.isScanDue
            || (isUrgent && queue.backlog.count > 0)
    }

    /// Ends a job, or looks for the next one. Returns true if the owner must start a load for `planStep`.
    func beginStep(isUrgent: Bool, _ writer: inout KeyBatchWriter) throws(StoreError) -> Bool {
        yieldsToClients = !isUrgent && pace.allowance != nil
        if let current = job {
            guard current.isDone else { return true }
            current.putRejections(&writer)
            counts.damagedUnits += UInt64(current.damagedGroups)
            if current.damagedGroups > 0 { (current.entry.isDamaged, damagedObject) = (true, current.entry.head) }
            queue.finish(current.entry, &writer)
            job = nil
            return false
        }
        let oversized = isUrgent || (hasJustUnpacked && pace.allowsWork) ? nil : queue.takeOversized()
        hasJustUnpacked = oversized != nil
        let entry =
            if let oversized { Optional(oversized.entry) } else { try takeDueEntry(isUrgent: isUrgent, &writer) }
        guard let entry else { return false }
        job = try RewriteJob(
            entry, unpacking: oversized?.version, packs: packs, geometry: geometry, metadata: metadata,
            allocator: allocator,
            workingSet: workingSet)
        return true
    }

    private func takeDueEntry(isUrgent: Bool, _ writer: inout KeyBatchWriter) throws(StoreError) -> RewriteBacklog
        .Entry?
    {
        guard isUrgent || pace.allowsWork else { return nil }
        if mustUpdatePools { updatePools(&writer) }
        if queue.isScanDue {
            try queue.scan(&writer)
            pace.recordStep(work: 0)
        }
        return queue.take(isUrgent: isUrgent)
    }

    private func updatePools(_ writer: inout KeyBatchWriter) {
        mustUpdatePools = false
        let compressed = allocator.compressedTotals.filter { $0.value.storedBytes > 0 }
        var wanted = Set(compressed.keys).union((policies ?? [:]).keys)
        // Shared records count too, so a pool stays until its last job has removed them.
        if packs { wanted.formUnion(ledger.pools.keys.map { $0.poolOfShards ?? $0 }) }
        for pool in queue.trackedPools where !wanted.contains(pool) { queue.forget(pool, &writer) }
        for pool in wanted.sorted() { queue.track(pool, goal: goal(of: pool), &writer) }
        updateActivity()
    }

    /// Begins the job's next step, unless data must be loaded first. Returns the step if it shares records.
    func planStep(with load: Load) throws(StoreError) -> (head: ObjectID, RecordSharer.Step)? {
        guard let job else { preconditionFailure("the rewriter loads without a job") }
        phase = .loading
        guard job.isSharingRecords else {
            try startCompression(of: job, load)
            return nil
        }
        guard let step = try job.loadVersions(load).flatMap(job.shareRecords) else { return nil }
        phase = .idle
        pace.recordStep(work: step.keys.isEmpty ? 0 : RewriteLimits.workPerGroup)
        counts.sharedRecords += UInt64(step.replacedRecords)
        changedRecords += step.keys.count
        return (job.entry.head, step)
    }

    private func startCompression(of job: RewriteJob<Device, Keys>, _ load: Load) throws(StoreError) {
        let goal = RewriteGoal(policy: policy(of: job.entry.head), packs: packs)
        let (sparse, work) = (emptying.isActive ? sparseBlocks : nil, pace.allowsWork ? pace.allowance : nil)
        guard let step = try job.nextStep(for: goal, emptying: sparse, work: work ?? .max, load) else { return }
        if !job.unpacks { pace.recordStep(work: step.reduce(0) { $0 + $1.work }) }
        phase = step.isEmpty ? .idle : .compressing
        guard !step.isEmpty else { return }
        for user in step.flatMap(\.group.users) { user.object.pins += 1 }
        rewrites = Deque(step)
        withoutGain.steps += 1
        let (tasks, yields) = (step.map(\.task), yieldsToClients)
        device.compute({ for task in tasks { task.run(yields: yields) } }, tag: IOTag(.rewrite, 0))
    }

    func completeCompression() { phase = .applying }

    var hasRewrites: Bool { phase == .applying && canWork }

    /// Passes `relocate` the groups that must move, for as long as there is space.
    func applyRewrites(_ relocate: (RewriteGroup, CompressionTask) throws(StoreError) -> Void) throws(StoreError) {
        while canWork, let job, let rewrite = rewrites.popFirst() {
            defer { for user in rewrite.group.users { user.object.pins -= 1 } }
            guard let (group, task) = job.remainder(of: rewrite) else {
                counts.abandonedRewrites += 1
                continue
            }
            if task.result == nil, let goal = task.goal {
                job.reject(group, goal: goal)
                counts.rejectedUnits += 1
            }
            guard task.result != nil || rewrite.movesPlain else { continue }
            let blocks = task.result?.layout.storedBlocks ?? group.blocks.nonzeroBitCount
            precondition(blocks <= group.storedBlocks, "\(group.storedBlocks) blocks become \(blocks)")
            if blocks < group.storedBlocks || rewrite.empties { withoutGain = (0, 0) }
            allocator.avoidedBlocks = rewrite.empties && allocator.space.units.free > reservedUnits ? sparseBlocks : nil
            defer { allocator.avoidedBlocks = nil }
            changedRecords += group.users.count
            try relocate(group, task)
            counts.rewrittenUnits += 1
            if rewrite.empties { counts.emptiedUnits += 1 }
        }
        if rewrites.isEmpty { phase = .idle }
    }
}
