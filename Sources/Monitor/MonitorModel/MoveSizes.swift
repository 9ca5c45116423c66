import ClusterMap
import ClusterState
import Protocol
import Wire

/// The space that the PGs of a pool take on an OSD to which they move.
struct MoveSizes {
    private let pool: Pool
    private let savings: PoolSavings
    private let sendsWholeVersions: Bool
    /// The space of one position's shards for each coded byte; nil until the OSDs have counted it.
    private let shardRate: Double?

    init(of pool: Pool, _ view: ClusterView) {
        (self.pool, savings) = (pool, PoolSavings(of: pool, view))
        sendsWholeVersions = !view.map.supports(.deltaTransfers)
        shardRate = pool.erasure.flatMap { _ in view.measuredSpace(of: pool) }.map { space in
            Double(space.shardBytes) / Double(pool.size) / Double(max(1, view.contents(of: pool).codedBytes))
        }
    }

    /// The space of a new copy of a PG, and that of the shards at one position.
    func bytes(of counts: PGStatistics.Counts) -> (copy: UInt64, shard: UInt64) {
        let plain = plainBytes(of: counts)
        var (copy, shard) = (savings.spaceNeeded(toCopy: plain.copy), savings.spaceNeeded(toCopy: plain.shard))
        guard let details = counts.details, details.isMeasured else { return (copy, shard) }
        // Without compression, a copy of compressed data takes its plain size.
        copy = pool.compression.isOn ? details.allocatedBytes : max(details.allocatedBytes, plain.copy)
        if let shardRate {
            let measured = UInt64(min(Double(counts.encodedBytes) * shardRate, 0x1p62))
            shard = pool.compression.isOn ? measured : max(measured, plain.shard)
        }
        return (copy, shard)
    }

    private func plainBytes(of counts: PGStatistics.Counts) -> (copy: UInt64, shard: UInt64) {
        let unshared = sendsWholeVersions ? counts.sharedBytes : 0
        guard let erasure = pool.erasure else { return (counts.bytes &+ unshared, 0) }
        return (counts.replicatedBytes, (counts.encodedBytes &+ unshared) / UInt64(erasure.dataShards))
    }
}
