import ClusterMap
import Protocol
import Wire

/// What differs between replicated and erasure-coded pools, for code that counts copies or space.
extension Pool {
    /// The number of OSDs that replicate a PG. In an erasure-coded pool they have its metadata and overlays.
    package var copyCount: Int { erasure?.copies ?? Int(size) }

    /// The number of copies that a PG needs to serve.
    package var minCopies: Int { erasure?.minCopies(minSize: minSize) ?? Int(minSize) }

    /// The term for a PG's parts in messages: "copies" or "shards".
    package var partsName: String { erasure == nil ? "copies" : "shards" }

    /// The raw bytes for each stored byte, once all data is encoded.
    package var rawRate: Double { Double(size) / Double(erasure?.dataShards ?? 1) }

    /// The raw space of `bytes`. In an erasure-coded pool, `replicated` of them are not encoded.
    package func rawBytes(of bytes: UInt64, replicated: UInt64) -> UInt64 {
        guard let erasure else { return bytes &* UInt64(size) }
        let encoded = bytes - min(replicated, bytes)
        return encoded &* UInt64(size) / UInt64(erasure.dataShards) &+ replicated &* UInt64(erasure.copies)
    }

    /// The raw space of the objects that these PGs count.
    package func rawBytes(of counts: PGStatistics.Counts) -> UInt64 {
        guard erasure != nil else { return rawBytes(of: counts.bytes, replicated: 0) }
        return rawBytes(of: counts.encodedBytes &+ counts.replicatedBytes, replicated: counts.replicatedBytes)
    }
}

extension PGStatistics.Counts {
    /// The data in the shards of an erasure-coded PG. For OSDs of earlier releases, holes count too.
    package var encodedBytes: UInt64 { codedBytes ?? bytes - min(replicatedBytes, bytes) }
}

extension OSDMap.Placement {
    /// The OSDs that serve the copies of the PG.
    package var actingCopies: [OSDID] { copies?.acting ?? acting }

    /// The shard holders that are up; none in a replicated pool.
    package var shardHolders: [OSDID] { copies == nil ? [] : up.filter { $0 != .none } }

    /// The OSDs that serve a copy or a shard of the PG.
    package var members: [OSDID] {
        guard let copies else { return acting }
        return shardHolders + copies.acting.filter { !up.contains($0) }
    }

    /// The acting set for messages, with `NONE` for each hole.
    package var actingText: String {
        "[" + acting.map { $0 == .none ? "NONE" : "\($0.rawValue)" }.joined(separator: ", ") + "]"
    }
}
