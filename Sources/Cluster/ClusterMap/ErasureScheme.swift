import Wire

/// How an erasure-coded pool encodes its data: k data shards and m parity shards.
package struct ErasureScheme: Hashable, Sendable, WireRecord {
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

    package init(fields: inout Fields<Self>) throws(WireError) {
        dataShards = Int(try fields.derived(UInt8.self) { UInt8($0.dataShards) })
        parityShards = Int(try fields.derived(UInt8.self) { UInt8($0.parityShards) })
        profile = try fields.next(\.profile, atMost: MapLimits.name)
        try fields.require(isValid, "k=\(dataShards) m=\(parityShards) is out of range")
    }
}
