import Wire

/// An entry of the blocklist for all clients at an address, or in a range of addresses.
///
/// A range keeps the address as it was given. So `10.0.9.1/24` and `10.0.9.2/24` are two entries, and removing one
/// leaves the other in force.
public struct BlockedAddress: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let address: NumericAddress
    /// How many bits all addresses of the range share; nil for a single address.
    public let prefix: UInt8?

    /// A single address.
    public init(_ address: NumericAddress) {
        self.address = address
        prefix = nil
    }

    /// A range; nil unless the prefix has from one to all bits of the address.
    public init?(_ address: NumericAddress, prefix: Int) {
        guard (1...address.bitCount).contains(prefix) else { return nil }
        self.address = address
        self.prefix = UInt8(prefix)
    }

    /// Whether the entry applies to clients at an address.
    public func contains(_ other: NumericAddress) -> Bool {
        IPNetwork(address, length: prefix.map { Int($0) }).contains(other)
    }

    /// Such as `10.0.9.9` or `10.0.9.0/24`.
    public var description: String { prefix.map { "\(address)/\($0)" } ?? "\(address)" }

    /// Single addresses come before ranges.
    public static func < (one: BlockedAddress, other: BlockedAddress) -> Bool {
        (one.prefix ?? 0, one.address.high, one.address.low)
            < (other.prefix ?? 0, other.address.high, other.address.low)
    }

    // MARK: Encoding

    /// Reads entries. Each is the two halves of the address, u8 prefix or 0, and the u64 expiry time in seconds.
    static func decodeTable(from reader: inout ByteReader) throws(WireError) -> [BlockedAddress: UInt64] {
        let entries = try reader.readArray(atMost: MapLimits.blockedAddresses) {
            r throws(WireError) -> (BlockedAddress, UInt64) in
            let address = NumericAddress(high: try r.readU64(), low: try r.readU64())
            let prefix = Int(try r.readU8()), end = try r.readU64()
            if prefix == 0 { return (BlockedAddress(address), end) }
            guard let range = BlockedAddress(address, prefix: prefix) else {
                throw WireError("\(address) has no prefix of \(prefix) bits")
            }
            return (range, end)
        }
        return Dictionary(entries) { $1 }
    }

    static func encode(_ table: [BlockedAddress: UInt64], into writer: inout ByteWriter) {
        writer.writeArray(table.sorted { $0.key < $1.key }) { w, entry in
            w.writeU64(entry.key.address.high)
            w.writeU64(entry.key.address.low)
            w.writeU8(entry.key.prefix ?? 0)
            w.writeU64(entry.value)
        }
    }
}
