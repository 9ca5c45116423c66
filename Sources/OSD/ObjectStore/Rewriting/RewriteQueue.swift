import KeyValueStore
import Storage
import Wire

/// The rewriter's work, which survives restarts. It tracks the pools that have a policy or compressed data, and with
/// packing all pools.
///
/// An object has a key from its first change until all of its units are examined. The backlog holds a bounded number of
/// these objects, and a scan of the keys finds the others. All objects of a pool are listed only for a new goal, and
/// to empty sparse units.
final class RewriteQueue<Keys: KeyValueStore> {
    private struct TrackedPool {
        /// The encoded goal for which the objects have been listed, or are being listed.
        var goal: Bytes
        var isGoalNew = false
        /// The keys that are left to scan: those of objects, and those of their work.
        var objects: [Range<Bytes>] = []
        var work: [Range<Bytes>] = []
        /// True if the backlog may lack an object that the current scan of the work will not find.
        var hasOverflowed = false

        var isBacklogPartial: Bool { hasOverflowed || !work.isEmpty }
        var needsScan: Bool { isBacklogPartial || !objects.isEmpty }
    }

    private let metadata: MetadataView<Keys>
    private let capacity: Int
    private var pools: [PoolID: TrackedPool] = [:] {
        didSet { if pools.count != trackedPools.count { trackedPools = pools.keys.sorted() } }
    }
    private(set) var trackedPools: [PoolID] = []
    private(set) var backlog = RewriteBacklog()
    /// The backlog's `servedCount` at the last scan, and the count at which the last listed object is served.
    private var servedAtScan = 0
    private var servedAtEndOfListing = 0

    init(metadata: MetadataView<Keys>, capacity: Int) { (self.metadata, self.capacity) = (metadata, capacity) }

    var needsScan: Bool { pools.values.contains { $0.needsScan } }
    var isScanDue: Bool {
        needsScan && backlog.count < 2 * capacity
            && (backlog.readyCount < RewriteLimits.readyObjects
                || backlog.servedCount - servedAtScan >= RewriteLimits.objectsBetweenScans)
    }
    /// True if the rewriter is past all listed objects, and has begun later work.
    var isPastListing: Bool {
        backlog.servedCount > servedAtEndOfListing && pools.values.allSatisfy { $0.objects.isEmpty }
    }

    /// The parts of pools, or of their shards, that have yet to be listed. Hashes are spread evenly.
    var unlistedShares: [(pool: PoolID, share: Double)] {
        trackedPools.flatMap { pool in
            zip([pool, pool.shardPool], pools[pool]?.objects ?? []).map { pool, keys in
                let hash = keys.lowerBound[StoreKeys.nameOffset - 4..<StoreKeys.nameOffset].array
                return (pool, 1 - hash.reversed().reduce(0) { ($0 + Double($1)) / 256 })
            }
        }
    }

    func tracks(_ pool: PoolID) -> Bool { trackedPools.contains(pool) }
    func needsScan(_ pool: PoolID) -> Bool { pools[pool]?.needsScan == true }

    /// Whether the pool had a policy when it was last tracked. That is also known before the owner sets the policies.
    func hasPolicy(_ pool: PoolID) -> Bool { pools[pool].map { RewriteGoal.hasPolicy($0.goal) } ?? false }

    /// True until all objects of the pool have been listed for this goal.
    func isListing(_ pool: PoolID, for goal: RewriteGoal) -> Bool {
        pools[pool].map { $0.isGoalNew || $0.goal != goal.encoded } ?? true
    }

    func setDelay(seconds: Int) { backlog.delaySeconds = seconds }
    func secondPassed() { backlog.secondPassed() }

    // MARK: Pools

    func loadPools() throws(StoreError) {
        try metadata.forEach(StoreKeys.policyTag, removedSingly: true) { key, value throws(WireError) in
            let pool = PoolID(Int64(bitPattern: try StoreKeys.decodeNumber64(key)))
            pools[pool] = TrackedPool(goal: value.compacted(), hasOverflowed: true)
        }
    }

    func track(_ pool: PoolID, goal: RewriteGoal, _ writer: inout KeyBatchWriter) {
        let encoded = goal.encoded
        guard pools[pool]?.goal != encoded else { return }
        var state = pools[pool] ?? TrackedPool(goal: encoded)
        (state.goal, state.isGoalNew) = (encoded, !encoded.isEmpty)
        state.objects = encoded.isEmpty ? [] : Self.ranges(StoreKeys.objectTag, of: pool)
        pools[pool] = state
        writer.put(StoreKeys.policy(pool), .empty)
    }

    /// Drops all work and keys of a pool. No job may be in progress.
    func forget(_ pool: PoolID, _ writer: inout KeyBatchWriter) {
        pools[pool] = nil
        backlog.removeAll(of: pool)
        writer.remove(StoreKeys.policy(pool))
        for range in Self.ranges(StoreKeys.rewriteTag, of: pool) + Self.ranges(StoreKeys.rejectionsTag, of: pool) {
            writer.removeRange(range.lowerBound, range.upperBound)
        }
    }

    func listAllObjects() {
        for pool in trackedPools { pools[pool]?.objects = Self.ranges(StoreKeys.objectTag, of: pool) }
    }

    private static func ranges(_ tag: UInt8, of pool: PoolID) -> [Range<Bytes>] {
        [pool, pool.shardPool].map { pool in
            let (lower, upper) = StoreKeys.bounds(ObjectRange(pool: pool, seed: 0, bits: 0))
            return StoreKeys.retagged(lower, as: tag)..<StoreKeys.retagged(upper, as: tag)
        }
    }

    // MARK: Objects

    /// Records that a transaction changes or removes these units, which are loaded.
    func recordChange(of object: CachedObject, units: [Int], isWrite: Bool, _ writer: inout KeyBatchWriter) {
        guard !units.isEmpty, tracks(object.id.owningPool) else { return }
        let head = object.id.head, size = object.record?.size ?? 0
        var entry = backlog.find(head)
        if entry == nil {
            let isSingleBlock = size <= StoreLimits.blockSize && units == [0] && object.unit(0)?.isPacked == false
            guard !isSingleBlock || object.record?.hasSlots == true else { return }
            if backlog.count < capacity { entry = add(head) } else { pools[head.owningPool]?.hasOverflowed = true }
            writer.put(StoreKeys.rewrite(head), .empty)
        }
        if let entry { backlog.mark(UnitMask(units: units), of: entry, size: size, isWrite: isWrite) }
    }

    private func add(_ head: ObjectID) -> RewriteBacklog.Entry {
        let entry = backlog.add(head)
        // The object may already have a key, which does not say what has changed.
        if pools[head.owningPool]?.isBacklogPartial == true {
            backlog.mark(.max, of: entry, size: UInt64(StoreLimits.unitSize), isWrite: false)
        }
        return entry
    }

    func markOversized(unit index: Int, of version: ObjectID) { backlog.markOversized(unit: index, of: version) }

    func takeOversized() -> (entry: RewriteBacklog.Entry, version: ObjectID)? { backlog.takeOversized() }

    func take(isUrgent: Bool) -> RewriteBacklog.Entry? { backlog.take(isUrgent: isUrgent) }

    func finish(_ entry: RewriteBacklog.Entry, _ writer: inout KeyBatchWriter) {
        if backlog.finish(entry) { writer.remove(StoreKeys.rewrite(entry.head)) }
    }

    // MARK: Scans

    /// Adds the objects of the next few keys to the backlog.
    func scan(_ writer: inout KeyBatchWriter) throws(StoreError) {
        guard let pool = trackedPools.first(where: { needsScan($0) }), var state = pools[pool] else { return }
        servedAtScan = backlog.servedCount
        if state.objects.isEmpty {
            if state.work.isEmpty {
                (state.work, state.hasOverflowed) = (Self.ranges(StoreKeys.rewriteTag, of: pool), false)
            }
            try readPage(of: &state.work) { head, _ in if backlog.find(head) == nil { _ = add(head) } }
        } else {
            try readPage(of: &state.objects) { head, record throws(WireError) in
                let size = try ObjectRecord.size(in: record)
                guard size > StoreLimits.blockSize else { return }
                let units = UnitMask(units: CachedObject.unitIndices(offset: 0, length: size))
                backlog.mark(units, of: backlog.find(head) ?? add(head), size: size, isWrite: false)
                writer.put(StoreKeys.rewrite(head), .empty)
            }
            if state.objects.isEmpty {
                state.isGoalNew = false
                servedAtEndOfListing = backlog.servedCount + backlog.readyCount
                writer.put(StoreKeys.policy(pool), state.goal)
            }
        }
        pools[pool] = state
    }

    private func readPage(of ranges: inout [Range<Bytes>], _ body: (ObjectID, Bytes) throws(WireError) -> Void)
        throws(StoreError)
    {
        let range = ranges.removeLast()
        let page = try metadata.entries(
            from: range.lowerBound, to: range.upperBound, prefix: 0, limit: RewriteLimits.keysPerScan,
            bytes: RewriteLimits.bytesPerScan)
        if let last = page.last { ranges.append(Bytes(last.key.array + [0])..<range.upperBound) }
        do throws(WireError) {
            for entry in page { try body(try StoreKeys.objectID(entry.key).head, entry.value) }
        } catch {
            throw StoreError(.failed, "metadata store: \(error)")
        }
    }
}
