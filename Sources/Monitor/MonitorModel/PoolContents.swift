import ClusterMap
import ClusterState
import Protocol

/// The contents of a pool, as reported by the primaries of its PGs.
package struct PoolContents {
    package var objects: UInt64 = 0
    /// The stored bytes, not counting replication.
    package var bytes: UInt64 = 0
    /// In an erasure-coded pool, the bytes that are not encoded.
    package var replicatedBytes: UInt64 = 0
    /// The space that all copies and shards take without compression.
    package var rawBytes: UInt64 = 0
    /// False while some PGs have not reported.
    package var isWhole = true
}

extension PoolQuota {
    /// True when the pool has reached a limit.
    package func isReached(by contents: PoolContents) -> Bool {
        bytes > 0 && contents.bytes >= bytes || objects > 0 && contents.objects >= objects
    }
}

extension ClusterView {
    package func contents(of pool: Pool) -> PoolContents {
        let reports = pgStates.statistics(of: pool)
        return reports.reduce(into: PoolContents(isWhole: reports.count == pool.groupCount)) { sum, report in
            let counts = report.counts
            sum.objects &+= counts.objects
            sum.bytes &+= counts.bytes
            sum.replicatedBytes &+= counts.replicatedBytes
            sum.rawBytes &+= pool.rawBytes(of: counts)
        }
    }
}
