import Wire

/// The range of objects that a copy of a placement group covers. Neither a store nor an export knows `pg_num`, so each
/// copy records its range under a dedicated key.
extension ObjectRange {
    /// The key under which a copy records its range. The transactions that create, split and merge the copy change its
    /// value.
    public static let groupKey = Bytes("e")

    /// Decodes the value of the PG's key.
    public init(of pg: PGID, decoding value: Bytes) throws(WireError) {
        guard value.count == 1, value[0] <= 32, pg.seed >> UInt32(value[0]) == 0 else {
            throw WireError("PG \(pg) has no record of which objects belong to it")
        }
        self.init(pool: pg.pool, seed: pg.seed, bits: Int(value[0]))
    }

    /// The value of the key.
    public var encoded: Bytes { Bytes([UInt8(bits)]) }

    /// True when some object could be in both ranges.
    public func overlaps(_ other: ObjectRange) -> Bool {
        pool == other.pool && firstReversedHash <= other.lastReversedHash && other.firstReversedHash <= lastReversedHash
    }
}
