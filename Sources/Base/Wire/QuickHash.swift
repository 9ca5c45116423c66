extension UInt64 {
    /// A hash in a few instructions, for tables that every operation uses several times. The standard hash does far
    /// more, to guard against keys that were chosen to collide. This one is for numbers that no outsider can choose.
    @inlinable
    public func quickHash(seed: Int) -> Int {
        let mixed = (self ^ UInt64(bitPattern: Int64(seed))) &* 0x9e37_79b9_7f4a_7c15
        return Int(truncatingIfNeeded: mixed ^ mixed >> 32)
    }
}
