import Protocol
import Storage
import Wire

/// An overwrite of coded blocks that encodes their stripes again, so that the overlay does not grow.
struct StripeOverwrite {
    private(set) var plan: EncodingPlan
    private let offset: UInt64
    private let data: Bytes
    /// The object's bytes in the plan's stripes, and those of them that are written.
    private let span: Range<UInt64>
    private let written: Range<UInt64>

    /// Nil if the write changes no coded block, or extends the object.
    init?(_ data: Bytes, at offset: UInt64, in layout: ObjectLayout, _ policy: EncodingPolicy) {
        let (range, summary) = (offset..<offset + UInt64(data.count), layout.summary)
        let coded = ObjectLayout.blocks(of: range).filter(layout.coded.contains).map { $0 * ObjectLayout.blockSize }
        guard let first = coded.first, let last = coded.last, range.upperBound <= summary.size else { return nil }
        (self.data, self.offset) = (data, offset)
        plan = EncodingPlan(
            source: summary.base, chunkSize: summary.chunkSize, dataShards: policy.scheme.dataShards,
            newestClone: policy.newestClone)
        plan.stripes = Array(first / plan.stripeSize...last / plan.stripeSize)
        span = plan.ranges[0].clamped(to: 0..<summary.size)
        written = range.clamped(to: span)
        var changed = layout.staleChunks
        let blocks = ObjectLayout.blocks(of: span)
        for (block, slot) in zip(blocks, layout.slots(of: blocks))
        where slot != nil || ObjectLayout.blocks(of: written).contains(block) {
            changed.insert(block * ObjectLayout.blockSize / plan.chunkSize)
        }
        for chunk in plan.stripes.flatMap(plan.chunks) where !changed.contains(chunk) {
            plan.unchangedChunks.insert(chunk)
        }
    }

    /// What the write needs next: the old bytes around it, and then the new base.
    func nextNeed(after fetched: [FetchedRange]) -> DraftNeed {
        guard written != span else { return .base(plan, data: part(written)) }
        let length = UInt64(span.count)
        guard let read = fetched.last(where: { $0.offset == span.lowerBound && $0.length == length }) else {
            return .read(offset: span.lowerBound, length: length)
        }
        let (old, start) = (read.data.padded(to: span.count), Int(written.lowerBound - span.lowerBound))
        let pieces = [old[0..<start], part(written), old[start + written.count..<old.count]]
        return .base(plan, data: Bytes(joining: pieces))
    }

    /// Switches to the stored base. Holes stay holes, and the blocks of other stripes stay in the overlay.
    func apply(_ base: BaseID, to edit: inout LayoutEdit) {
        let extents = edit.layout.extents(in: span, dataShards: plan.dataShards) + [written]
        edit.adopt(base, plan, encoded: extents.flatMap(ObjectLayout.blocks))
        for rest in [offset..<written.lowerBound, written.upperBound..<offset + UInt64(data.count)] {
            do { try edit.write(part(rest), at: rest.lowerBound) } catch {
                preconditionFailure("the coded block at \(error.offset) is outside of \(span)")
            }
        }
    }

    private func part(_ range: Range<UInt64>) -> Bytes {
        data[Int(range.lowerBound - offset)..<Int(range.upperBound - offset)]
    }
}
