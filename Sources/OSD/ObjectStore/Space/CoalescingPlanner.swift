import DequeModule
import KeyValueStore
import Storage
import Wire

/// Plans the block moves that reclaim the space of removed snapshots. The owner applies each step.
///
/// Each object version that changes a unit gets a new extent for it. When a version is removed, its successor inherits
/// that extent, and so has several extents with disjoint blocks. Coalescing moves these blocks into one extent, updates
/// all versions that use them, and frees the other extents. This needs no new space. Afterwards a unit takes no more
/// extents than if each write after a snapshot had copied it.
///
/// Each step is one internal transaction. It is planned anew after each load, so it never applies to a state that has
/// changed. Checksums do not depend on extents, and stay as they are.
/// Each removed version has a key until its last step, so the work continues after a restart.
final class CoalescingPlanner<Device: BlockDevice, Keys: KeyValueStore> {
    /// False if all stored coalescing keys are in `jobs`.
    private var mayHaveMore = true
    /// The last key that was read. The next scan continues after it.
    private var lastKey: Bytes?
    /// Whether keys were added since the scan started from the beginning.
    private var hasNewKeys = false
    private var jobs = Deque<CoalescingJob>()
    /// True while the first job waits for a load.
    private var isLoading = false
    /// The LSN of the last step that moved blocks.
    private var lastLSN: UInt64 = 0

    private let geometry: StoreGeometry
    private let metadata: MetadataView<Keys>
    private let allocator: ExtentAllocator<Device, Keys>
    private let workingSet: WorkingSet<Device, Keys>

    init(
        geometry: StoreGeometry, metadata: MetadataView<Keys>, allocator: ExtentAllocator<Device, Keys>,
        workingSet: WorkingSet<Device, Keys>
    ) {
        (self.geometry, self.metadata, self.allocator, self.workingSet) = (geometry, metadata, allocator, workingSet)
    }

    var isIdle: Bool { jobs.isEmpty && !mayHaveMore }

    /// Schedules coalescing for a clone that is being removed.
    func schedule(after removed: CachedObject, _ writer: inout KeyBatchWriter) {
        // Shards replace whole units, so they have no layers to merge.
        guard removed.id.pool.poolOfShards == nil else { return }
        writer.put(StoreKeys.coalescingJob(removed.key), .empty)
        (mayHaveMore, hasNewKeys) = (true, true)
    }

    /// Restarts the current job if a version of its object was created or removed.
    @inline(__always)
    func restartJobIfAffected(_ id: ObjectID) {
        guard !jobs.isEmpty, jobs[0].removed.isSameObject(as: id) else { return }
        jobs[0] = CoalescingJob(removed: jobs[0].removed)
    }

    /// Whether a job exists, and the previous step is committed. Reads more jobs if the queue is empty.
    func isStepDue(committedLSN: UInt64) throws(StoreError) -> Bool {
        guard !isLoading, lastLSN <= committedLSN else { return false }
        while jobs.isEmpty, mayHaveMore { try readJobs() }
        return !jobs.isEmpty
    }

    private func readJobs() throws(StoreError) {
        let all = Bytes([StoreKeys.coalescingTag])
        let found = try metadata.entries(
            from: lastKey.map { Bytes($0.array + [0]) } ?? all, to: StoreKeys.end(ofPrefix: all), prefix: 0,
            limit: StoreLimits.coalescingJobsPerScan)
        do throws(WireError) {
            let removed = try found.map { entry throws(WireError) in try StoreKeys.objectID(entry.key) }
            jobs += removed.map { CoalescingJob(removed: $0) }
            if lastKey == nil { hasNewKeys = false }
            lastKey = found.count < StoreLimits.coalescingJobsPerScan ? nil : found.last?.key
            mayHaveMore = lastKey != nil || hasNewKeys
        } catch {
            throw StoreError(.failed, "metadata store: \(error)")
        }
    }

    /// The next step of the first job; nil if there is no job, or the load must complete first.
    func nextStep(with load: Load) throws(StoreError) -> CoalescingStep? {
        defer { isLoading = load.outstanding > 0 }
        guard let job = jobs.first else { return nil }
        let versions = if let known = job.versions { known } else { try metadata.listVersions(of: job.removed) }
        jobs[0].versions = versions
        var step = CoalescingStep()
        if let first = versions.firstIndex(where: { $0.snap > job.removed.snap }) {
            step = try planStep(versions, first: first, from: job.cursor, load)
        }
        return load.outstanding == 0 ? step : nil
    }

    /// Records that the batch contains the step. The last step of a job removes the job's key.
    func recordLoggedStep(_ step: CoalescingStep, _ batch: Batch, _ writer: inout KeyBatchWriter) {
        if !step.moves.isEmpty { lastLSN = batch.lsn }
        if let next = step.next {
            jobs[0].cursor = next
        } else {
            writer.remove(StoreKeys.coalescingJob(StoreKeys.object(jobs.removeFirst().removed)))
        }
    }

    // MARK: - Planning

    /// Plans the moves for the next units of `versions[first]`. The plan is valid only if the load has no I/O pending.
    private func planStep(_ versions: [ObjectID], first: Int, from cursor: Int, _ load: Load) throws(StoreError)
        -> CoalescingStep
    {
        var step = CoalescingStep()
        guard let version = try workingSet.prefetchIfMissing(versions[first], units: CachedObject.allUnits, load) else {
            return step
        }
        let mostBlocks = StoreLimits.blocksPerCoalescingStep(journal: geometry.journalLength)
        var blocks = 0, records = 0
        for index in cursor..<max(cursor, version.unitCount) {
            guard let unit = version.unit(index), !unit.layers.isEmpty, !unit.isPacked else { continue }
            guard blocks < mostBlocks, records < StoreLimits.recordsPerCoalescingStep else {
                step.next = index
                break
            }
            var candidates = unit.pieces.map { $0.piece.firstExtent.unit }
            if first > 0 {
                guard
                    let older = try workingSet.prefetchIfMissing(
                        versions[first - 1], units: CachedObject.allUnits, load)
                else {
                    break
                }
                candidates.removeAll { (older.unit(index)?.blockMask(in: $0) ?? 0) != 0 }
            }
            guard candidates.count > 1 else { continue }
            var later: [CachedObject] = []
            for id in versions[first...] {
                if let object = try workingSet.prefetchIfMissing(id, units: index..<index + 1, load) {
                    later.append(object)
                }
            }
            records += versions.count - first
            guard later.count == versions.count - first else { continue }
            for move in planMoves(among: candidates, index, of: later) {
                for user in move.users {
                    guard let unit = user.unit(index) else { continue }
                    _ = workingSet.prefetchIfMissing(blocks: unit.blockMask(in: move.source), of: unit, load)
                }
                blocks += self.usedBlockMask(in: move.source, index, of: move.users).nonzeroBitCount
                step.moves.append(move)
            }
        }
        return step
    }

    /// Plans to move all blocks into the fullest extent. Skips extents that other objects or packed records use.
    private func planMoves(among candidates: [UInt32], _ index: Int, of versions: [CachedObject]) -> [BlockMove] {
        let uses = candidates.compactMap { extent -> (extent: UInt32, users: [CachedObject], blocks: UInt16)? in
            let users = versions.filter {
                $0.unit(index).map { !$0.isPacked && $0.blockMask(in: extent) != 0 } ?? false
            }
            guard users.count == allocator.space.units.referenceCount(UnitExtent(unit: extent)) else { return nil }
            return (extent, users, usedBlockMask(in: extent, index, of: users))
        }
        guard let target = uses.max(by: { $0.blocks.nonzeroBitCount < $1.blocks.nonzeroBitCount }) else { return [] }
        var taken = target.blocks
        return uses.compactMap { use in
            guard use.blocks & taken == 0 else { return nil }
            taken |= use.blocks
            return BlockMove(index: index, source: use.extent, target: target.extent, users: use.users)
        }
    }

    /// The blocks of an extent that any of the versions uses.
    private func usedBlockMask(in extent: UInt32, _ index: Int, of versions: [CachedObject]) -> UInt16 {
        versions.reduce(0) { $0 | ($1.unit(index)?.blockMask(in: extent) ?? 0) }
    }
}

/// The work for one removed version.
struct CoalescingJob {
    let removed: ObjectID
    /// The versions that the object has, oldest first; nil until they are listed.
    var versions: [ObjectID]?
    /// The index of the next unit.
    var cursor = 0
}

struct CoalescingStep {
    var moves: [BlockMove] = []
    /// The unit with which the next step begins; nil if this is the last.
    var next: Int?
}

/// A move of blocks from one extent to another.
struct BlockMove {
    let index: Int
    let source: UInt32
    let target: UInt32
    /// The versions that use the source.
    let users: [CachedObject]
}
