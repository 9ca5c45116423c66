import Protocol
import Storage
import Wire

/// Replaces a base that cannot be rebuilt. Each version moves its readable blocks into its overlay, where they have copies
/// again, and a later fold encodes them. If the damage is only in dead blocks, that releases the base.
extension PlacementGroup {
    /// The rebuild of a base has found too few readable shards.
    func salvageBase(_ base: BaseID, namedBy versions: [ObjectID]) {
        for version in versions where salvagesBlocks && salvage.losses[version]?.base != base {
            salvage.enqueue(version)
        }
    }

    func continueBaseSearches() {
        while let version = salvage.beginBaseSearch() {
            guard let layout = layout(of: version), let base = layout.summary.base else {
                salvage.endBaseSearch(isFinished: true)
                continue
            }
            return search(RangeSearch(of: layout.codedRanges.ranges), in: base, of: version)
        }
    }

    private func search(_ ranges: RangeSearch, in base: BaseID, of version: ObjectID) {
        guard let before = layout(of: version), before.summary.base == base else {
            folds.addCandidate(version, writtenAt: host.nowMilliseconds)
            return endBaseSearch()
        }
        let isConfirmed = salvage.confirmed.contains(version)
        guard mayMoveBlocks(of: version) || isConfirmed && mayChange(version) else {
            return salvage.endBaseSearch(isFinished: false)
        }
        if !absentKeepers.isEmpty { salvage.isBaseSearchCertain = false }
        guard let range = ranges.next else {
            if isFull, ranges.unreadable.isEmpty { salvage.awaitingSpace.insert(version) }
            noteLoss(ranges.unreadable.intersection(before.codedRanges), of: version, in: base)
            if giveUpConfirmedLoss(of: version) { folds.addCandidate(version, writtenAt: host.nowMilliseconds) }
            return endBaseSearch()
        }
        let start = host.nowMilliseconds
        read([range], of: version, before) { [unowned self] result in
            var ranges = ranges
            if case .success(let pieces) = result {
                // A full PG leaves the readable blocks where they are.
                guard isFull || move(Bytes(joining: pieces), in: range, of: version, readWith: before) else {
                    return salvage.endBaseSearch(isFinished: false)
                }
                ranges.succeeded()
            } else {
                ranges.failed()
            }
            pause(after: .recovery, since: start) { [unowned self, ranges] in search(ranges, in: base, of: version) }
        }
    }

    private func endBaseSearch() {
        salvage.endBaseSearch(isFinished: true)
        audit.retrySoon()
        continueBaseSearches()
    }

    /// Overlays take more space than shards, so this stops where backfill does, unless an administrator waits for it.
    private func mayMoveBlocks(of version: ObjectID) -> Bool {
        guard mayChange(version), !isFull else { return false }
        return salvage.confirmed.contains(version) || host.acceptsBackfill && !host.flags.contains(.noRecover)
    }

    /// Stores the blocks that were coded when they were read, and still are. False if that is not possible now.
    private func move(_ data: Bytes, in range: Range<UInt64>, of version: ObjectID, readWith before: ObjectLayout)
        -> Bool
    {
        guard let layout = layout(of: version), layout.summary.base == before.summary.base else { return true }
        let moved = layout.codedRanges.intersection(before.codedRanges).intersection(RangeSet(range))
        guard !moved.isEmpty else { return true }
        var edit = LayoutEdit(layout, of: version, isStored: true)
        for run in moved.ranges {
            let start = Int(run.lowerBound - range.lowerBound)
            edit.store(data[start..<start + run.count], in: ObjectLayout.blocks(of: run))
        }
        edit.hide(nextVersion(), behind: clientVersion(of: version))
        return mayMoveBlocks(of: version) && submitSalvage(edit.finish(), of: version)
    }
}
