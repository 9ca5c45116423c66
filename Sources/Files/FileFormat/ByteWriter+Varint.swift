import Wire

/// A varint has seven bits in each byte, the lowest first. The high bit says that another byte follows.
extension ByteWriter {
    mutating func writeVarint(_ value: some UnsignedInteger) {
        var rest = UInt64(value)
        while rest >= 0x80 {
            writeU8(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        writeU8(UInt8(rest))
    }

    /// Writes `value - base` as a zigzag varint.
    mutating func writeOffset(_ value: UInt64, from base: UInt64) {
        let offset = Int64(bitPattern: value &- base)
        writeVarint(UInt64(bitPattern: (offset << 1) ^ (offset >> 63)))
    }

    mutating func writeVarintPrefixed(_ bytes: Bytes) {
        writeVarint(UInt(bytes.count))
        writeRaw(bytes)
    }
}

extension ByteReader {
    mutating func readVarint<Value: UnsignedInteger>() throws(WireError) -> Value {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while shift < 64 {
            let byte = try readU8()
            (value, shift) = (value | UInt64(byte & 0x7f) << shift, shift + 7)
            if byte < 0x80 {
                guard let exact = Value(exactly: value) else { break }
                return exact
            }
        }
        throw WireError("a number is too large")
    }

    mutating func readOffset(from base: UInt64) throws(WireError) -> UInt64 {
        let zigzag: UInt64 = try readVarint()
        return base &+ ((zigzag >> 1) ^ (0 &- (zigzag & 1)))
    }

    mutating func readVarintPrefixed(atMost limit: Int) throws(WireError) -> Bytes {
        let count = Int(try readVarint() as UInt32)
        guard count <= limit else { throw WireError("a field has \(count) bytes") }
        return try readRaw(count)
    }
}
