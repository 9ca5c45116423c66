import ClusterMap
import DequeModule
import Protocol
import Storage
import Wire

/// Saves the readable blocks of bases that cannot be rebuilt.
///
/// First, a search finds the unreadable blocks of an object version. This needs no disk space. Then the readable blocks
/// are moved into the overlay and folded into a new base. Only then does the next version begin. Identical chunks of
/// the new shards are deduplicated. So the extra space is one overlay, however many snapshots there are.
final class BaseSalvager<Host: PGHost>: ErasurePart<Host>, UsesReplicator, UsesResolver, UsesSalvager {
    /// Versions whose bases are to be searched, one at a time.
    private var queue: Deque<ObjectID> = []
    private var queued: Set<ObjectID> = []
    private var baseSearch: ObjectID?
    /// False if an OSD was down or did not reply during the current search.
    private var isBaseSearchCertain = true
    private var replacements = BaseReplacements()

    // MARK: The queue

    /// True if the version's base cannot be the source of a fold.
    func hasBadBase(_ version: ObjectID) -> Bool {
        queued.contains(version) || salvager.loss(of: version)?.base != nil || replacements.base(of: version) != nil
    }

    /// True until the first search has found out which blocks of the version's base are readable.
    func isAwaitingBlockSearch(_ version: ObjectID) -> Bool {
        queued.contains(version) && salvager.loss(of: version) == nil
    }

    /// True if the version is queued for a new base, and all its blocks in `base` are readable.
    func isReadable(_ version: ObjectID, in base: BaseID) -> Bool {
        replacements.base(of: version) == base && salvager.loss(of: version) == nil
    }

    func enqueue(_ version: ObjectID) {
        if queued.insert(version).inserted { queue.append(version) }
    }

    private func beginBaseSearch() -> ObjectID? {
        guard baseSearch == nil else { return nil }
        (baseSearch, isBaseSearchCertain) = (queue.popFirst(), true)
        return baseSearch
    }

    /// An unfinished search is repeated after the others.
    private func endBaseSearch(isFinished: Bool) {
        guard let version = baseSearch else { return }
        baseSearch = nil
        salvager.expireConfirmation(of: version)
        if isFinished { queued.remove(version) } else { queue.append(version) }
    }

    func isReplacingBase(of version: ObjectID) -> Bool { replacements.current?.version == version }

    /// An OSD has not replied, so blocks that seem lost may still exist.
    func markSearchUncertain() { isBaseSearchCertain = false }

    func cancel() {
        (queue, queued, baseSearch, isBaseSearchCertain) = ([], [], nil, true)
        replacements = BaseReplacements()
    }

    // MARK: Searches

    /// Queues the versions for salvage, after a rebuild of their base has found too few readable shards.
    func salvageBase(_ base: BaseID, namedBy versions: [ObjectID]) {
        for version in versions where salvager.salvagesBlocks && salvager.loss(of: version)?.base != base {
            if !isReadable(version, in: base) { enqueue(version) }
        }
    }

    func continueBaseSearches() {
        while let version = beginBaseSearch() {
            guard let layout = store.layout(of: version), let base = layout.summary.base else {
                endBaseSearch(isFinished: true)
                continue
            }
            return findUnreadableBlocks(RangeSearch(of: layout.codedRanges.ranges), in: base, of: version)
        }
        continueBaseReplacements()
    }

    private func findUnreadableBlocks(_ ranges: RangeSearch, in base: BaseID, of version: ObjectID) {
        guard let layout = store.layout(of: version), layout.summary.base == base else {
            parts.folds.addCandidate(version, writtenAt: host.nowMilliseconds)
            return endBaseSearch()
        }
        guard replicator.canWriteInternally(version) else { return endBaseSearch(isFinished: false) }
        if !parts.client.downShardHolders.isEmpty { isBaseSearchCertain = false }
        guard let range = ranges.next else {
            let unreadable = ranges.unreadable.intersection(layout.codedRanges)
            salvager.recordLoss(unreadable, of: version, in: base, isCertain: isBaseSearchCertain)
            // A version with unreadable blocks cannot be folded, so moved blocks would stay in its overlay. Accept that
            // cost only for a head with a few bad sectors.
            let isMinorLoss =
                version.snap == .head && unreadable.ranges.reduce(0) { $0 + $1.count } <= layout.summary.chunkSize
            if salvager.giveUpConfirmedLoss(of: version) || unreadable.isEmpty || isMinorLoss {
                replacements.add(version, leaving: base)
            }
            return endBaseSearch()
        }
        let start = host.nowMilliseconds
        parts.reader.read([range], of: version, layout) { [unowned self] result in
            var ranges = ranges
            if case .success = result { ranges.recordReadSuccess() } else { ranges.recordReadFailure() }
            parts.scanner.pause(after: .recovery, since: start) { [unowned self, ranges] in
                findUnreadableBlocks(ranges, in: base, of: version)
            }
        }
    }

    private func endBaseSearch() {
        endBaseSearch(isFinished: true)
        parts.scanner.retrySoon()
        continueBaseSearches()
    }

    // MARK: Replacements

    private func continueBaseReplacements() {
        while true {
            let next = replacements.candidates.first(where: mayMoveBlocks)
            guard let (version, step) = replacements.beginStep(orElse: next) else { return }
            switch step {
            case .move(let base):
                if let layout = store.layout(of: version), layout.summary.base == base {
                    let readable = layout.codedRanges.subtracting(salvager.loss(of: version)?.ranges ?? RangeSet())
                    if let range = RangeSearch(of: readable.ranges).next {
                        return moveToOverlay(range, of: version, layout)
                    }
                }
                parts.scanner.baseReplaced(of: version)
                let size = Int(store.layoutSummary(of: version)?.size ?? 0)
                replacements.endStep(folds: 1 + 2 * size / host.tuning.erasure.foldSize)
            case .fold(let count):
                if parts.client.hasEnoughShardHolders, !hasBadBase(version),
                    parts.folds.foldPlan(for: version, on: .atRest) != nil
                {
                    return encode(version, inFolds: count)
                }
                parts.folds.addCandidate(version, writtenAt: host.nowMilliseconds)
                replacements.endStep(folds: 0)
            }
            parts.scanner.retrySoon()
        }
    }

    /// Overlays take more space than shards, so no blocks are moved once the OSD is too full for backfill. Clones wait
    /// until they can be folded.
    private func mayMoveBlocks(of version: ObjectID) -> Bool {
        !replicator.isFull && host.acceptsBackfill && !host.flags.contains(.noRecover)
            && (version.snap == .head || parts.client.hasEnoughShardHolders) && replicator.canWriteInternally(version)
    }

    private func moveToOverlay(_ range: Range<UInt64>, of version: ObjectID, _ layout: ObjectLayout) {
        guard mayMoveBlocks(of: version) else { return replacements.postponeStep() }
        let start = host.nowMilliseconds
        parts.reader.read([range], of: version, layout) { [unowned self] result in
            guard case .success(let pieces) = result else {
                replacements.endStep(folds: 0)
                return enqueue(version)
            }
            let isStored = writeToOverlay(Bytes(joining: pieces), in: range, of: version, readWith: layout)
            parts.scanner.pause(after: .recovery, since: start) { [unowned self] in
                replacements.postponeStep()
                if isStored { continueBaseReplacements() }
            }
        }
    }

    /// Copies blocks that were read from the base into the overlay. Skips any block that was not in the base at the
    /// time of the read, or has left it since. Returns false if the write must be retried later.
    private func writeToOverlay(
        _ data: Bytes, in range: Range<UInt64>, of version: ObjectID, readWith before: ObjectLayout
    )
        -> Bool
    {
        guard let layout = store.layout(of: version), layout.summary.base == before.summary.base else { return true }
        let moved = layout.codedRanges.intersection(before.codedRanges).intersection(RangeSet(range))
        guard !moved.isEmpty else { return true }
        var edit = LayoutEdit(layout, of: version, isStored: true)
        for run in moved.ranges {
            let start = Int(run.lowerBound - range.lowerBound)
            edit.writeWholeBlocks(data[start..<start + run.count], in: ObjectLayout.blocks(of: run))
        }
        edit.recordFoldVersion(nextVersion(), behind: store.clientVersion(of: version))
        return mayMoveBlocks(of: version) && resolver.submitSalvage(edit.finish(), of: version)
    }

    private func encode(_ version: ObjectID, inFolds count: Int) {
        parts.folds.startFoldIfWorthwhile(version, on: .atRest) { [unowned self] isDone in
            guard isDone else { return replacements.postponeStep() }
            replacements.endStep(folds: count - 1)
            continueBaseReplacements()
        }
    }
}
