import Protocol

/// Finds the blocks that cannot be read, by halving each range that fails.
struct RangeSearch {
    /// The ranges that are still to be read, the next one last.
    private var pending: [Range<UInt64>] = []
    private(set) var unreadable: RangeSet<UInt64>

    /// The ranges are widened to whole blocks. Skipped blocks count as unreadable.
    init(of ranges: some Sequence<Range<UInt64>>, skipping skipped: RangeSet<UInt64> = RangeSet()) {
        let limit = UInt64(ScrubLimits.readSize), blocks = RangeSet(ranges.map { BlockSpan(touching: $0).bytes })
        unreadable = blocks.intersection(skipped)
        for range in blocks.subtracting(skipped).ranges {
            pending += stride(from: range.lowerBound, to: range.upperBound, by: Int(limit)).map {
                $0..<min($0 + limit, range.upperBound)
            }
        }
        pending.reverse()
    }

    /// The range to read; nil at the end.
    var next: Range<UInt64>? { pending.last }

    mutating func recordReadSuccess() { pending.removeLast() }

    mutating func recordReadFailure() {
        let range = pending.removeLast()
        let middle = range.lowerBound + UInt64(range.count) / PGLimits.blockSize / 2 * PGLimits.blockSize
        guard middle > range.lowerBound else { return unreadable.insert(contentsOf: range) }
        pending += [middle..<range.upperBound, range.lowerBound..<middle]
    }
}
