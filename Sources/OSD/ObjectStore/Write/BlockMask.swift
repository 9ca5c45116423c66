/// Converts a byte range within a unit to a mask with one bit per block.
enum BlockMask {
    /// The blocks of a unit that `start ..< end` covers completely.
    @inline(__always)
    static func covered(by start: Int, _ end: Int) -> UInt16 {
        let first = (start + StoreLimits.blockSize - 1) / StoreLimits.blockSize
        return mask(first, end / StoreLimits.blockSize)
    }

    /// The blocks of a unit that `start ..< end` touches.
    @inline(__always)
    static func touched(by start: Int, _ end: Int) -> UInt16 {
        mask(start / StoreLimits.blockSize, (end + StoreLimits.blockSize - 1) / StoreLimits.blockSize)
    }

    /// The blocks of the unit at `index` that a range of its object touches.
    static func touched(by range: Range<Int>, inUnit index: Int) -> UInt16 {
        let base = index * StoreLimits.unitSize
        return touched(by: max(0, range.lowerBound - base), min(StoreLimits.unitSize, range.upperBound - base))
    }

    /// The first `count` blocks of a mask.
    static func prefix(_ count: Int, of mask: UInt16) -> UInt16 {
        indices(mask).prefix(count).reduce(0) { $0 | 1 << UInt16($1) }
    }

    /// The numbers of the blocks in a mask, in order.
    @inline(__always)
    static func indices(_ mask: UInt16) -> Indices { Indices(rest: mask) }

    struct Indices: Sequence, IteratorProtocol {
        fileprivate var rest: UInt16

        mutating func next() -> Int? {
            defer { rest &= rest &- 1 }
            return rest == 0 ? nil : rest.trailingZeroBitCount
        }
    }

    /// How many blocks of the mask come before this one.
    static func rank(of block: Int, in mask: UInt16) -> Int { (mask & ~(UInt16.max << UInt16(block))).nonzeroBitCount }

    private static func mask(_ first: Int, _ end: Int) -> UInt16 {
        guard first < end else { return 0 }
        return UInt16(truncatingIfNeeded: (UInt32(1) << UInt32(end)) - (UInt32(1) << UInt32(first)))
    }
}
