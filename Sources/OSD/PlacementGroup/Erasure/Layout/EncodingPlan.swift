import ClusterMap
import Protocol
import Storage
import Wire

/// The stripes in which a new base differs from its source.
package struct EncodingPlan: Sendable {
    /// The base from which all other stripes are inherited; nil if they are all zeros.
    package var source: BaseID?
    package var chunkSize: Int
    package var dataShards: Int
    /// In ascending order.
    package var stripes: [Int] = []
    /// The data chunks within `stripes` that are the same as in the source, and need not be sent.
    package var unchangedChunks = BitSet()
    /// The object's newest clone; see `ObjectLayout.ownStripes`.
    package var newestClone = SnapID.none

    package var stripeSize: Int { chunkSize * dataShards }

    /// The data chunks of a stripe, numbered from the beginning of the object.
    func chunks(of stripe: Int) -> Range<Int> { stripe * dataShards..<(stripe + 1) * dataShards }

    /// The stripes as ranges of the object, with adjacent ones joined.
    package var ranges: [Range<UInt64>] {
        stripes.reduce(into: []) { ranges, stripe in
            let start = UInt64(stripe * stripeSize)
            ranges.append(
                (ranges.last?.upperBound == start ? ranges.removeLast().lowerBound : start)..<start + UInt64(stripeSize)
            )
        }
    }
}

/// Decides what is encoded, and when.
package struct EncodingPolicy {
    /// Why an object is considered for a fold.
    package enum Trigger {
        /// The object has been idle for a short time. Only heavily changed stripes are worth encoding.
        case idle
        /// The object has been idle for a long time, space is short, or an administrator has requested the fold.
        case atRest
        /// The overlay is large.
        case overflow
    }

    package var scheme: ErasureScheme
    package var tuning: ErasureTuning
    /// `.none` if the object has no clones.
    package var newestClone: SnapID

    package init(scheme: ErasureScheme, tuning: ErasureTuning, newestClone: SnapID) {
        (self.scheme, self.tuning, self.newestClone) = (scheme, tuning, newestClone)
    }

    /// An object that is smaller than a stripe gets smaller chunks. When it grows, it is encoded again from scratch.
    private func emptyPlan(for summary: ObjectLayout.Summary) -> EncodingPlan {
        let row = ObjectLayout.blockSize * scheme.dataShards
        let fitting = min(tuning.chunkSize, max(1, (Int(summary.size) + row - 1) / row) * ObjectLayout.blockSize)
        let source = summary.chunkSize >= fitting ? summary.base : nil
        return EncodingPlan(
            source: source, chunkSize: source == nil ? fitting : summary.chunkSize, dataShards: scheme.dataShards,
            newestClone: newestClone)
    }

    /// Plans the encoding of the stripes that a write covers completely; nil if there are none. The object's last
    /// stripe counts as covered if the write fills at least half of it.
    ///
    /// - Parameter layout: the layout with the object's new size, and with the fully overwritten blocks discarded.
    package func directWrite(of range: Range<Int>, to layout: ObjectLayout) -> EncodingPlan? {
        var plan = emptyPlan(for: layout.summary)
        guard plan.source == layout.summary.base else { return nil }
        let width = plan.stripeSize
        let first = (range.lowerBound + width - 1) / width
        let end = (range.upperBound + (range.upperBound == layout.summary.size ? width / 2 : 0)) / width
        guard first < end else { return nil }
        plan.stripes = Array(first..<end)
        return plan
    }

    /// The plan for a fold, and the bytes that it frees on all OSDs together; nil if no fold is worthwhile. A stripe is
    /// encoded only if that saves space. There may be no saving if its blocks are scattered, or if a clone keeps the
    /// old chunks.
    ///
    /// - Parameter shared: the ranges of the overlay that other versions share, so that a fold cannot free them.
    package func fold(of layout: ObjectLayout, on trigger: Trigger, shared: RangeSet<UInt64> = RangeSet()) -> (
        plan: EncodingPlan, gain: Int
    )? {
        var plan = emptyPlan(for: layout.summary)
        let blocksPerChunk = plan.chunkSize / ObjectLayout.blockSize
        var overlay: [Int: Int] = [:]
        var sharedBytes: [Int: Int] = [:]
        for (slot, block) in layout.slots.enumerated() where block != ObjectLayout.freeSlot {
            let chunk = Int(block) / blocksPerChunk
            overlay[chunk, default: 0] += 1
            if shared.contains(UInt64(slot * ObjectLayout.blockSize)) {
                sharedBytes[chunk / plan.dataShards, default: 0] += ObjectLayout.blockSize * scheme.copies
            }
        }
        // If the chunk size grows, the old base is dropped. Its data is all in stripe 0, so that stripe must be
        // encoded.
        let replacesBase = plan.source != layout.summary.base
        let changed = Array(overlay.keys) + (replacesBase ? [0] : layout.staleChunks.members)
        var total = 0
        for stripe in Set(changed.map { $0 / plan.dataShards }).sorted() {
            guard plan.stripes.count < max(1, tuning.foldSize / plan.stripeSize) else { break }
            var change = estimateEncoding(of: stripe, in: layout, plan, overlay: overlay)
            change.gain -= sharedBytes[stripe] ?? 0
            let isWorthwhile = change.gain > 0 && (trigger != .idle || change.isLarge)
            guard isWorthwhile || replacesBase && stripe == 0 else { continue }
            plan.stripes.append(stripe)
            for chunk in change.unchangedChunks { plan.unchangedChunks.insert(chunk) }
            total += change.gain
        }
        return total >= tuning.idleGain || trigger == .overflow && total > 0 ? (plan, total) : nil
    }

    /// Estimates the bytes saved by encoding a stripe. `isLarge` is true if at least a quarter of the stripe's data is
    /// in the overlay, or if the stripe would need fewer chunks.
    private func estimateEncoding(of stripe: Int, in layout: ObjectLayout, _ plan: EncodingPlan, overlay: [Int: Int])
        -> (
            gain: Int, isLarge: Bool, unchangedChunks: [Int]
        )
    {
        let blocksPerChunk = plan.chunkSize / ObjectLayout.blockSize
        var (overlayBlocks, codedBlocks, oldChunks, newChunks) = (0, 0, 0, 0)
        var unchanged: [Int] = []
        for chunk in plan.chunks(of: stripe) {
            let coded = (chunk * blocksPerChunk..<(chunk + 1) * blocksPerChunk).count(where: layout.coded.contains)
            let (recent, isStale) = (overlay[chunk] ?? 0, layout.staleChunks.contains(chunk))
            (overlayBlocks, codedBlocks) = (overlayBlocks + recent, codedBlocks + coded)
            if plan.source != nil, recent == 0, !isStale {
                unchanged.append(chunk)
            } else {
                oldChunks += coded > 0 || isStale ? 1 : 0
                newChunks += coded + recent > 0 ? 1 : 0
            }
        }
        if oldChunks > 0 || codedBlocks > 0 { oldChunks += scheme.parityShards }
        if overlayBlocks + codedBlocks > 0 { newChunks += scheme.parityShards }
        let isShared =
            newestClone != .none && !(layout.newestClone == newestClone && layout.ownStripes.contains(stripe))
        let freed =
            overlayBlocks * ObjectLayout.blockSize * scheme.copies
            + (isShared ? 0 : oldChunks * layout.summary.chunkSize)
        let gain = freed - newChunks * plan.chunkSize
        return (gain, 3 * overlayBlocks >= codedBlocks || newChunks < oldChunks, unchanged)
    }
}
