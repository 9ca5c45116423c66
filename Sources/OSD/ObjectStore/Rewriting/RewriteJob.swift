import KeyValueStore
import Storage
import Wire

/// A group with its verified data.
struct Rewrite {
    let group: RewriteGroup
    let task: CompressionTask
    let movesPlain: Bool
    /// True if the group has to leave a sparse unit.
    let empties: Bool

    /// What the rewrite counts for the pace.
    var work: Int { group.work(compressing: task.goal != nil) }
}

extension RewriteGroup {
    fileprivate func work(compressing: Bool) -> Int {
        compressing ? RewriteLimits.workPerGroup : 1 + (blocks.nonzeroBitCount - 1) / RewriteLimits.workPerGroup
    }
}

/// Examines the due units of all versions of one object, step by step.
///
/// It skips units that have changed since it began, and groups with a block that does not verify. A repair is a change,
/// so both are examined again. The fingerprints of groups that did not compress are stored, so that snapshots and
/// restarts cause no new attempt.
///
/// With packing, a job ends by sharing the equal records of clones.
///
/// A job that *unpacks* only moves the remaining blocks of one version's oversized pieces into loose blocks. Pieces never
/// change, so writes do not disturb it.
final class RewriteJob<Device: BlockDevice, Keys: KeyValueStore> {
    private typealias Candidate = (group: RewriteGroup, goal: CompressionGoal?, movesPlain: Bool, empties: Bool)

    let entry: RewriteBacklog.Entry
    let unpacks: Bool
    /// The groups that were skipped because a block did not verify.
    private(set) var damagedGroups = 0
    private let allocator: ExtentAllocator<Device, Keys>
    private let workingSet: WorkingSet<Device, Keys>
    private let versions: [ObjectID]
    private let maxTransactionBytes: Int
    /// The most versions whose records fit into one transaction.
    private var maxUsers = 0
    private let sharer: RecordSharer?
    /// The next group to examine; nil after the last.
    private var cursor: (index: Int, oldest: Int)? = (0, 0)
    private var storedRejections: Set<UInt64> = []
    private var rejections: Set<UInt64> = []

    init(
        _ entry: RewriteBacklog.Entry, unpacking version: ObjectID?, packs: Bool, geometry: StoreGeometry,
        metadata: MetadataView<Keys>,
        allocator: ExtentAllocator<Device, Keys>, workingSet: WorkingSet<Device, Keys>
    ) throws(StoreError) {
        (self.entry, self.allocator, self.workingSet) = (entry, allocator, workingSet)
        maxTransactionBytes = StoreLimits.largestTransaction(journal: geometry.journalLength)
        unpacks = version != nil
        if let version {
            (versions, sharer) = ([version], nil)
            return
        }
        versions = try metadata.listVersions(of: entry.head)
        sharer =
            packs ? try RecordSharer(entry.head, versions: versions, maxBytes: maxTransactionBytes / 2, metadata) : nil
        var reader = ByteReader(try metadata.value(StoreKeys.rejections(entry.head)) ?? .empty)
        while reader.remaining > 0, let fingerprint = try? reader.readU64() { storedRejections.insert(fingerprint) }
    }

    var isDone: Bool { cursor == nil && sharer?.isDone != false }
    var isSharingRecords: Bool { cursor == nil && !isDone }

    private func covers(_ index: Int) -> Bool {
        entry.taken & (unpacks ? .max : ~entry.changed) & UnitMask(unit: index) != 0
    }

    /// The part of a rewrite that later changes have not invalidated.
    func remainder(of rewrite: Rewrite) -> (RewriteGroup, CompressionTask)? {
        let old = rewrite.group
        guard unpacks else { return isCurrent(old) ? (old, rewrite.task) : nil }
        // A piece that compares equal could be a new one at the same location.
        guard let group = groups(at: old.index, of: old.users.map(\.object)).first,
            group.pieces[0].piece.compressed === old.pieces[0].piece.compressed, group.blocks & ~old.blocks == 0
        else { return nil }
        return (group, rewrite.task.keeping(group.blocks))
    }

    /// True if the group has neither changed nor gained a user since it was read.
    private func isCurrent(_ group: RewriteGroup) -> Bool {
        covers(group.index) && group.pieces.allSatisfy { allocator.referenceCount(of: $0.piece) == $0.references }
    }

    func reject(_ group: RewriteGroup, goal: CompressionGoal) { rejections.insert(group.fingerprint(for: goal)) }

    func putRejections(_ writer: inout KeyBatchWriter) {
        let all = versions.isEmpty ? [] : rejections.union(storedRejections.filter { !covers(Int($0 % 64)) })
        guard all != storedRejections else { return }
        let key = StoreKeys.rejections(entry.head)
        guard !all.isEmpty else { return writer.remove(key) }
        let kept = all.sorted().prefix(RewriteLimits.rejections)
        writer.put(key, Bytes.encoding(capacity: 8 * kept.count) { for value in kept { $0.writeU64(value) } })
    }

    /// The versions with all their units; nil if the load must complete first.
    func loadVersions(_ load: Load) throws(StoreError) -> [CachedObject]? {
        var objects: [CachedObject] = []
        for id in versions {
            if let found = try workingSet.prefetchIfMissing(id, units: CachedObject.allUnits, load) {
                objects.append(found)
            }
        }
        return load.outstanding == 0 ? objects : nil
    }

    func shareRecords(of objects: [CachedObject]) -> RecordSharer.Step? { sharer?.nextStep(objects) }

    /// The next groups to rewrite; nil if the load must complete first. Groups leave the divided units that have at most
    /// `sparseBlocks` in use. The step ends with the group that reaches `work`.
    func nextStep(for goal: RewriteGoal, emptying sparseBlocks: Int?, work: Int, _ load: Load) throws(StoreError)
        -> [Rewrite]?
    {
        guard let objects = try loadVersions(load) else { return nil }
        // A version that leaves a shared record also logs its own record.
        let recordBytes = objects.reduce(0) { max($0, $1.record?.hasSlots == true ? $1.recordBytes : 0) }
        maxUsers = maxTransactionBytes / (RewriteLimits.bytesPerRecord + recordBytes)
        var next = cursor
        let chosen = choose(among: objects, from: &next, work: unpacks ? .max : work) {
            candidate($0, for: goal, emptying: sparseBlocks)
        }
        for candidate in chosen { prefetch(candidate.group, load) }
        guard load.outstanding == 0 else { return nil }
        cursor = next
        return chosen.compactMap { group, goal, movesPlain, empties in
            guard let plain = read(group) else {
                damagedGroups += 1
                return nil
            }
            let task = CompressionTask(plain, blocks: group.blocks, goal: goal)
            return Rewrite(group: group, task: task, movesPlain: movesPlain, empties: empties)
        }
    }

    private func choose(
        among objects: [CachedObject], from cursor: inout (index: Int, oldest: Int)?, work: Int,
        _ examine: (RewriteGroup) -> Candidate?
    ) -> [Candidate] {
        guard let start = cursor else { return [] }
        var chosen: [Candidate] = []
        var records = 0, users = 0, work = work
        for index in start.index..<objects.reduce(start.index, { max($0, $1.unitCount) }) where covers(index) {
            cursor = (index, 0)
            guard records < RewriteLimits.recordsPerStep else { return chosen }
            records += objects.count
            for group in groups(at: index, of: objects) {
                guard (index, group.oldest) >= start, group.users.count <= maxUsers, let candidate = examine(group)
                else { continue }
                cursor = (index, group.oldest)
                users += group.users.count
                guard chosen.count < RewriteLimits.groupsPerStep, users <= maxUsers, work > 0 else { return chosen }
                chosen.append(candidate)
                work -= group.work(compressing: candidate.goal != nil)
            }
        }
        cursor = nil
        return chosen
    }

    private func groups(at index: Int, of objects: [CachedObject]) -> [RewriteGroup] {
        let references = allocator.referenceCount(of:)
        guard unpacks else { return RewriteGroup.all(at: index, of: objects, references: references) }
        return objects.compactMap { RewriteGroup.oversized(at: index, of: $0, references: references) }
    }

    private func candidate(_ group: RewriteGroup, for wanted: RewriteGoal, emptying sparseBlocks: Int?) -> Candidate? {
        if unpacks { return (group, nil, true, false) }
        let empties =
            sparseBlocks.map { most in group.isPacked && group.pieces.contains { leastUse(of: $0.piece) <= most } }
            ?? false
        var goal = group.goal(under: wanted.policy, mustMove: empties)
        if !storedRejections.isEmpty, let known = goal.map(group.fingerprint), storedRejections.contains(known) {
            rejections.insert(known)
            goal = nil
        }
        let movesPlain = group.movesPlain(for: wanted, mustMove: empties)
        return goal != nil || movesPlain ? (group, goal, movesPlain, empties) : nil
    }

    /// The blocks in use in the emptiest unit that has a part of the piece.
    private func leastUse(of piece: Piece) -> Int {
        var least = StoreLimits.blocksPerUnit
        piece.forEachExtent { least = min(least, allocator.space.units.usedBlocks(of: $0.unit)) }
        return least
    }

    private func prefetch(_ group: RewriteGroup, _ load: Load) {
        var left = group.blocks
        for (object, blocks) in group.users where blocks & left != 0 {
            guard let unit = object.unit(group.index) else { continue }
            _ = workingSet.prefetchIfMissing(blocks: blocks & left, of: unit, load)
            left &= ~blocks
        }
    }

    /// The group's loaded blocks; nil if one of them does not verify.
    private func read(_ group: RewriteGroup) -> Bytes? {
        let size = StoreLimits.blockSize
        var isIntact = true
        let plain = Bytes(count: group.blocks.nonzeroBitCount * size) { bytes in
            for (position, source) in group.sources.enumerated() where isIntact {
                let target = UnsafeMutableRawBufferPointer(rebasing: bytes[position * size..<(position + 1) * size])
                isIntact = workingSet.copyFromMemory(source.block, of: source.unit, seed: source.seed, into: target)
            }
        }
        return isIntact ? plain : nil
    }
}
