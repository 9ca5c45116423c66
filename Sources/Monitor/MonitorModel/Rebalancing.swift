import ClusterMap
import Protocol
import Wire

/// Helpers shared by the balancer and automatic `pg_num`.
extension ClusterView {
    package static var balancerKey: Bytes { Bytes("balancer") }

    package var isBalancerOn: Bool {
        records[Self.balancerKey].map { $0 == Bytes("on") } ?? map.flags.contains(.automaticByDefault)
    }

    /// Why no data may be moved automatically now; nil in a healthy cluster.
    package var rebalancingObstacle: String? {
        if let flag = map.flags.words.first(where: { !$0.hasSuffix("scrub") && $0 != "noautoscale" }) {
            return "the flag \(flag) is set"
        }
        if let name = records.keptIn.first { return "the flag noout is set for \(name)" }
        if let lock = records.maintenanceLock { return "host \(lock.host) is in maintenance" }
        if let down = map.osdsInOrder.first(where: { $0.record.isIn && !$0.record.isUp }) {
            return "\(down.id) is down"
        }
        if let away = quorum.first(where: { $0.isMember && !$0.isReady }) { return "mon.\(away.monitor.name) is down" }
        if let full = watch.reports.filter(\.value.statistics.isFull).keys.min() { return "\(full) is full" }
        for pool in map.poolsInOrder where pool.lowering != nil || pool.placementGroupCount != pool.groupCount {
            return "the pg_num of pool '\(pool.name)' is changing"
        }
        let states = allStates
        if let state = states.first(where: { $0.reported?.isActiveClean != true }) {
            return "pg \(state.id) is \(state.name)"
        }
        let counting = states.first { $0.statistics?.counts.details?.isPartial == true }.map { "pg \($0.id)" }
        return (counting ?? uncountedPart).map { "the space of \($0) is being counted" }
    }

    /// Finds an OSD that would be nearly full under the map `other`, and returns it with its projected usage ratio.
    /// Pools may have more PGs in `other`.
    package func overfilledOSD(in other: OSDMap) -> (osd: OSDID, share: Double)? {
        var coming: [OSDID: UInt64] = [:]
        for pool in map.poolsInOrder {
            let states = states(of: pool), placements = other.placements(of: other.pools[pool.id] ?? pool)
            let pieces = Dictionary(grouping: placements.indices) { Pool.stableModulo(UInt32($0), pool.groupCount) }
            let (sizes, counts) = (MoveSizes(of: pool, self), pgStates.counts(of: pool))
            for (parent, seeds) in pieces {
                let before = states[Int(parent)].pg.placement
                let (copy, shard) = sizes.bytes(of: counts[Int(parent)].counts)
                for after in seeds.map({ placements[$0] }) {
                    // An OSD that has a copy now needs no more space for it.
                    for osd in after.copies?.up ?? after.up where !(before.copies?.up ?? before.up).contains(osd) {
                        coming[osd, default: 0] &+= copy / UInt64(seeds.count)
                    }
                    // A shard holder that changes its position has both shards until the PG is clean.
                    for (position, osd) in after.up.enumerated()
                    where shard > 0 && osd != .none && before.up.firstIndex(of: osd) != position {
                        coming[osd, default: 0] &+= shard / UInt64(seeds.count)
                    }
                }
            }
        }
        return coming.sorted { $0.key < $1.key }.lazy.map { ($0.key, usedShare(of: $0.key, adding: $0.value)) }
            .first { $0.1 > FullRatio.near }
    }

    /// The share of an OSD's space that is used with this many more bytes; 0 if it has not reported.
    func usedShare(of osd: OSDID, adding bytes: UInt64 = 0) -> Double {
        guard let reported = watch.reports[osd]?.statistics, reported.capacity > 0 else { return 0 }
        return (Double(reported.used) + Double(bytes)) / Double(reported.capacity)
    }

    /// The balancer's next step, and the OSD that it would fill too far.
    package var balancerStep: (changes: PGExceptions, moves: Int, overfilled: OSDID?) {
        let pgs = map.pools.values.reduce(0) { $0 + $1.groupCount }
        let plan = Balancer.plan(for: map, limit: Int(Self.stepSize(of: pgs)))
        guard !plan.moves.isEmpty else { return (plan.changes, 0, nil) }
        var after = map
        after.exceptions.apply(plan.changes)
        return (plan.changes, plan.moves.count, overfilledOSD(in: after)?.osd)
    }

    /// The number of PG copies per OSD after adding `new` copies to the map.
    package func groupsPerOSD(adding new: UInt64, to map: OSDMap) -> UInt64 {
        let old = map.namedPools.reduce(0) { $0 + UInt64($1.size) * UInt64($1.groupCount) }
        return (old + new) / UInt64(max(map.osds.values.count(where: \.isIn), Int(PoolDefaults.size)))
    }

    /// The maximum number of PGs that one step may move: a twentieth of `pgs`.
    package static func stepSize(of pgs: UInt32) -> UInt32 { max(1, pgs / 20) }
}

extension OSDMap {
    /// This map as the monitors would store it after `earlier`: with the upmaps that repair these pools, or all.
    package func withRepairedPlacement(after earlier: OSDMap, _ records: MonitorRecords, pools: [Pool]? = nil) -> OSDMap
    {
        var map = self
        map.exceptions.apply(
            upmapChanges(of: pools ?? poolsInOrder, after: earlier, shardsPerDomain: records.shardsPerDomain))
        return map
    }

    /// The smallest number of OSDs that a PG of the pool has, if all are up.
    package func fewestOSDs(of pool: Pool) -> Int? {
        var buffer = PlacementBuffer()
        return (0..<pool.groupCount).map { seed in
            place(seed, in: pool, allUp: true, into: &buffer)
            return buffer.up.count { $0 != .none }
        }.min()
    }
}
