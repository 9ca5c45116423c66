import Wire

/// Values that Ceph encodes differently from Nacre. Numbers, strings, lists and versioned sections are the same.
extension ByteWriter {
    /// Sixteen bytes, in the order of the UUID's text form.
    mutating func writeCeph(_ id: UniqueID) {
        writeU64(id.high.byteSwapped)
        writeU64(id.low.byteSwapped)
    }

    /// A time of day in nanoseconds since 1970.
    public mutating func writeCephTime(_ nanoseconds: UInt64) {
        writeU32(UInt32(truncatingIfNeeded: nanoseconds / 1_000_000_000))
        writeU32(UInt32(nanoseconds % 1_000_000_000))
    }

    /// A placement group.
    mutating func writeCeph(_ pg: PGID) {
        writeU8(1)
        writeI64(pg.pool.rawValue)
        writeU32(pg.seed)
        writeI32(-1)
    }

    package mutating func writeZeros(_ count: Int) {
        for _ in 0..<count { writeU8(0) }
    }
}

extension ByteReader {
    /// A placement group.
    mutating func readCephPG() throws(WireError) -> PGID {
        guard try readU8() == 1 else { throw WireError("a placement group of an unknown form") }
        let pg = PGID(pool: PoolID(try readI64()), seed: try readU32())
        _ = try readI32()
        return pg
    }

    /// Reads a time that `ByteWriter.writeCephTime` wrote.
    public mutating func readCephTime() throws(WireError) -> UInt64 {
        UInt64(try readU32()) * 1_000_000_000 + UInt64(try readU32())
    }
}
