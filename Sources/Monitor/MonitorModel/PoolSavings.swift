import ClusterMap
import ClusterState
import Protocol
import Storage
import Wire

/// What compression saves in a pool. PGs count plain bytes, and each OSD reports what it has saved of them.
package struct PoolSavings {
    /// Empty unless the pool is compressed, or still has compressed data.
    package private(set) var byOSD: [OSDID: CompressionUsage]
    /// Negative if overwritten blocks and gaps take more than compression saves.
    private var savedShare = 0.0
    private let isOn: Bool

    package init(of pool: Pool, _ view: ClusterView) {
        isOn = pool.compression.isOn
        byOSD = view.watch.reports.compactMapValues { $0.statistics.compression[pool.id] }
        guard isOn || !byOSD.isEmpty else { return }
        var held: [OSDID: UInt64] = [:]
        for state in view.states(of: pool) {
            let bytes = pool.rawBytes(of: state.statistics?.counts ?? PGStatistics.Counts()) / UInt64(pool.size)
            for osd in state.pg.placement.members where view.watch.reports[osd] != nil {
                held[osd, default: 0] &+= bytes
            }
        }
        var (plain, saved) = (0.0, 0.0)
        for (osd, bytes) in held {
            var usage = byOSD[osd] ?? CompressionUsage()
            let all = max(bytes, usage.plainBytes)
            plain += Double(all)
            saved += Double(usage.plainBytes) - Double(usage.storedBytes)
            // An OSD is not done while it lacks the new setting or some objects.
            guard isOn, byOSD[osd]?.isListing != false else { continue }
            usage.pendingBytes = max(usage.pendingBytes, all - usage.plainBytes, 1)
            byOSD[osd] = usage
        }
        if plain > 0 { savedShare = saved / plain }
    }

    /// The sums over all pools.
    package static func byOSD(in view: ClusterView) -> [OSDID: CompressionUsage] {
        view.map.poolsInOrder.reduce(into: [:]) { sums, pool in
            sums.merge(PoolSavings(of: pool, view).byOSD) { [$0, $1].sum }
        }
    }

    package var total: CompressionUsage { byOSD.values.sum }

    /// The average space for this many plain bytes. Copies on OSDs that are down count like the others.
    package func spaceUsed(by bytes: UInt64) -> UInt64 {
        let change = UInt64(min((Double(bytes) * abs(savedShare)).rounded(), 0x1p62))
        return savedShare < 0 ? bytes &+ change : bytes - min(bytes, change)
    }

    /// The space for a new copy of this many plain bytes. While compression is off, it is stored plain.
    func spaceNeeded(toCopy bytes: UInt64) -> UInt64 { isOn ? min(bytes, spaceUsed(by: bytes)) : bytes }
}

extension Sequence<CompressionUsage> {
    package var sum: CompressionUsage { reduce(into: CompressionUsage()) { $0.add($1) } }
}
