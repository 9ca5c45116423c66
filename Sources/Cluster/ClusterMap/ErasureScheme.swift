import Wire

/// How an erasure-coded pool encodes its data: k data shards and m parity shards.
package struct ErasureScheme: Hashable, Sendable {
    /// k.
    package var dataShards: Int
    /// m.
    package var parityShards: Int
    /// The profile that the pool was created from.
    package var profile: Name

    package static let dataShardRange = 2...15
    package static let parityShardRange = 1...4
    /// The limit of k + m.
    package static let maxPositions = 16
    /// The bytes of one shard in a stripe: one unit of the store.
    package static let chunkSize = 64 << 10

    package init(dataShards: Int, parityShards: Int, profile: Name) {
        (self.dataShards, self.parityShards, self.profile) = (dataShards, parityShards, profile)
    }

    /// k + m: the pool's size.
    package var positions: Int { dataShards + parityShards }

    /// The number of OSDs that replicate metadata and recent writes. They survive as many failures as the shards.
    package var copies: Int { max(parityShards + 1, 3) }

    /// The copies that a PG needs to serve, in a pool with this `min_size`.
    package func minCopies(minSize: UInt8) -> Int { max(2, copies - (positions - Int(minSize))) }

    package var isValid: Bool {
        Self.dataShardRange.contains(dataShards) && Self.parityShardRange.contains(parityShards)
            && positions <= Self.maxPositions
    }

    init(from reader: inout ByteReader) throws(WireError) {
        self.init(
            dataShards: Int(try reader.readU8()), parityShards: Int(try reader.readU8()),
            profile: try reader.readName(atMost: MapLimits.name))
        guard isValid else { throw WireError("k=\(dataShards) m=\(parityShards) is out of range") }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU8(UInt8(dataShards))
        writer.writeU8(UInt8(parityShards))
        writer.writeName(profile)
    }
}
