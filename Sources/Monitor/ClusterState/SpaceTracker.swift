import ClusterMap
import Protocol
import Wire

/// The last complete counts of PGs and stores. They stay while PGs peer and OSDs restart, so pools do not seem to shrink.
package struct SpaceTracker {
    private struct Entry {
        var interval: Epoch
        /// As reported, plus `lacking`.
        var counts: PGStatistics.Counts
        /// What the primary is assumed to gain by recovery, for each of `recoveredFields`.
        var lacking: [UInt64]
    }

    private var pgs: [PGID: Entry] = [:]
    /// The stores that have counted their data, including those of OSDs that are down and in.
    private var stores: [OSDID: [PoolID: PoolSpace]] = [:]

    private static var recoveredFields: [WritableKeyPath<PGStatistics.Counts, UInt64>] {
        [\.objects, \.bytes, \.replicatedBytes, \.shardedBytes, \.allocatedBytes]
    }

    package init() {}

    package mutating func record(_ statistics: OSDStatistics) {
        stores[statistics.id] = statistics.space.flatMap { $0.isCounted ? $0.pools : nil }
        for pg in statistics.groups where pg.counts.details?.isPartial != true { record(pg) }
    }

    /// A primary that lacks objects counts too little. The difference to the previous count is added, and shrinks as the
    /// objects arrive.
    private mutating func record(_ pg: PGStatistics) {
        var entry = Entry(interval: pg.interval, counts: pg.counts, lacking: [])
        if let last = pgs[pg.group], pg.interval < last.interval { return }
        if let last = pgs[pg.group],
            let (now, then) = pg.counts.details.flatMap({ now in last.counts.details.map { (now, $0) } }),
            now.missing > 0, now.bits == then.bits, now.isMeasured == then.isMeasured
        {
            let share = Double(min(now.missing, then.missing)) / Double(max(1, then.missing))
            entry.lacking =
                pg.interval == last.interval
                ? last.lacking.map { UInt64(min(Double($0) * share, 0x1p62)) }
                : Self.recoveredFields.map {
                    last.counts[keyPath: $0] - min(last.counts[keyPath: $0], pg.counts[keyPath: $0])
                }
            for (field, bytes) in zip(Self.recoveredFields, entry.lacking) where bytes > 0 {
                entry.counts[keyPath: field] &+= bytes
            }
        }
        pgs[pg.group] = entry
    }

    package mutating func handleMapChange(_ changed: [OSDID], from before: OSDMap, to after: OSDMap) {
        for osd in changed where after.osds[osd].map({ !$0.isUp && !$0.isIn }) ?? true { stores[osd] = nil }
        // The new PGs of a split must not get the counts that they had before an earlier merge.
        for (id, pool) in before.pools where after.pools[id]?.groupCount ?? .max > pool.groupCount {
            let kept = after.pools[id] == nil ? 0 : pool.groupCount
            pgs = pgs.filter { $0.key.pool != id || $0.key.seed < kept }
        }
    }

    /// The last complete counts of a PG with this many hash bits. Until the parts of a split PG have reported, each has an
    /// equal share; a merged PG has the sum of its parts.
    package func counts(of pg: PGID, bits: Int) -> PGStatistics.Counts? {
        func find(seed: UInt32, bits: Int) -> PGStatistics.Counts? {
            pgs[PGID(pool: pg.pool, seed: seed)].flatMap { $0.counts.details?.bits == UInt8(bits) ? $0.counts : nil }
        }
        if let counts = find(seed: pg.seed, bits: bits) { return counts }
        if var merged = find(seed: pg.seed, bits: bits + 1),
            let other = find(seed: pg.seed | 1 << UInt32(bits), bits: bits + 1)
        {
            for field in Self.recoveredFields where other[keyPath: field] > 0 {
                merged[keyPath: field] &+= other[keyPath: field]
            }
            return merged
        }
        for fewer in (0..<bits).reversed() {
            guard var whole = find(seed: pg.seed & (1 << UInt32(fewer) - 1), bits: fewer) else { continue }
            for field in Self.recoveredFields where whole[keyPath: field] > 0 {
                whole[keyPath: field] >>= UInt64(bits - fewer)
            }
            return whole
        }
        return nil
    }

    /// What a pool takes on all OSDs; nil unless all that may have data have counted it.
    package func space(of pool: PoolID, in map: OSDMap) -> PoolSpace? {
        var sum = PoolSpace()
        for (osd, record) in map.osdsInOrder {
            guard let pools = stores[osd] else {
                if record.isIn, record.upFrom != .none { return nil }
                continue
            }
            if let space = pools[pool] { sum.add(space) }
        }
        return stores.isEmpty ? nil : sum
    }
}

extension PGStatistics.Counts {
    fileprivate var shardedBytes: UInt64 {
        get { codedBytes ?? 0 }
        set { codedBytes = newValue }
    }

    fileprivate var allocatedBytes: UInt64 {
        get { details?.allocatedBytes ?? 0 }
        set { details?.allocatedBytes = newValue }
    }
}
