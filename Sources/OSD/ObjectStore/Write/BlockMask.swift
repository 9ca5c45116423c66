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

    private static func mask(_ first: Int, _ end: Int) -> UInt16 {
        guard first < end else { return 0 }
        return UInt16(truncatingIfNeeded: (UInt32(1) << UInt32(end)) - (UInt32(1) << UInt32(first)))
    }
}
