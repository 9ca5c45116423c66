import ClusterMap
import ClusterState
import Protocol
import Wire

/// The contents of a pool, as reported by the primaries of its PGs.
package struct PoolContents {
    package var objects: UInt64 = 0
    /// The stored bytes, not counting replication.
    package var bytes: UInt64 = 0
    /// In an erasure-coded pool, the bytes that are not encoded.
    package var replicatedBytes: UInt64 = 0
    /// The space that all copies and shards take without compression.
    package var rawBytes: UInt64 = 0
    /// The part of `bytes` that is in shards.
    package var codedBytes: UInt64 = 0
    /// The keys and values of omaps, not counting replication.
    package var omapBytes: UInt64 = 0
    /// False while the counts of some PGs are missing, partial or from before their last peering.
    package var isWhole = true
}

extension PoolQuota {
    /// True when the pool has reached a limit.
    package func isReached(by contents: PoolContents) -> Bool {
        bytes > 0 && contents.bytes >= bytes || objects > 0 && contents.objects >= objects
    }
}

extension ClusterView {
    /// How long a new leader holds back the counts of pools, in milliseconds. OSDs report as soon as they have connected.
    package static let countTimeout: UInt64 = 5000

    /// True while a new leader expects the first reports of some OSDs or PGs.
    package var awaitsCounts: Bool { nowMilliseconds < watch.start.time + Self.countTimeout && missingReport != nil }

    /// An OSD or a PG that runs, and has not told a new leader its space; nil if there is none.
    private var missingReport: String? {
        if let osd = watch.awaited.min() { return "\(osd)" }
        return map.poolsInOrder.lazy.flatMap(pgStates.unreported).first { pgs[$0]?.placement.primary != nil }
            .map { "pg \($0)" }
    }

    package func contents(of pool: Pool) -> PoolContents {
        pgStates.counts(of: pool).reduce(into: PoolContents()) { sum, pg in
            sum.objects &+= pg.counts.objects
            sum.bytes &+= pg.counts.bytes
            sum.replicatedBytes &+= pg.counts.replicatedBytes
            sum.rawBytes &+= pool.rawBytes(of: pg.counts)
            sum.codedBytes &+= pg.counts.codedBytes ?? 0
            sum.omapBytes &+= pg.counts.details?.omapBytes ?? 0
            sum.isWhole = sum.isWhole && pg.isCurrent
        }
    }

    /// The space that a pool takes, as its OSDs have counted it; nil until all have.
    package func measuredSpace(of pool: Pool) -> PoolSpace? { watch.space.space(of: pool.id, in: map) }

    /// The space that all copies and shards of a pool take. It is estimated from the contents until the OSDs have counted it.
    package func usedBytes(of pool: Pool) -> UInt64 {
        measuredSpace(of: pool)?.usedBytes ?? PoolSavings(of: pool, self).spaceUsed(by: contents(of: pool).rawBytes)
    }

    /// What is not known well enough to decide where data fits; nil if all is. From level 12, that includes PGs whose
    /// stores are still counting.
    package var uncountedPart: String? {
        for pool in map.poolsInOrder {
            for (id, pg) in zip(pool.groups, pgStates.counts(of: pool)) where pg.counts.objects > 0 {
                guard let details = pg.counts.details else { continue }
                if details.isPartial || !details.isMeasured && map.supports(.spaceCounts) { return "pg \(id)" }
            }
        }
        return missingReport
    }
}
