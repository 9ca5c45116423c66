import ClusterMap
import Protocol
import Wire

/// What the balancer and automatic `pg_num` have in common.
extension ClusterView {
    package static var balancerKey: Bytes { Bytes("balancer") }

    package var isBalancerOn: Bool {
        records[Self.balancerKey].map { $0 == Bytes("on") } ?? map.flags.contains(.automaticByDefault)
    }

    /// Why no data may be moved automatically now; nil in a healthy cluster.
    package var rebalancingObstacle: String? {
        if let flag = map.flags.words.first(where: { !$0.hasSuffix("scrub") }) { return "the flag \(flag) is set" }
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
        return allStates.first { $0.reported?.isActiveClean != true }.map { "pg \($0.id) is \($0.name)" }
    }

    /// An OSD that would be nearly full with the copies that it gets in another map, and the share that it would use.
    package func overfilledOSD(in other: OSDMap) -> (osd: OSDID, share: Double)? {
        var coming: [OSDID: UInt64] = [:]
        for pool in map.poolsInOrder {
            for (state, after) in zip(states(of: pool), other.placements(of: pool)) {
                let bytes = state.statistics.map { $0.counts.bytes &+ $0.counts.sharedBytes } ?? 0
                let before = state.group.placement
                let replicated = pool.erasure == nil ? bytes : min(bytes, state.statistics?.counts.replicatedBytes ?? 0)
                // An OSD that has a copy now needs no more space for it.
                for osd in after.copies?.up ?? after.up where !(before.copies?.up ?? before.up).contains(osd) {
                    coming[osd, default: 0] &+= replicated
                }
                guard let erasure = pool.erasure else { continue }
                // A keeper that changes its position has both shards until the PG is clean.
                for (position, osd) in after.up.enumerated()
                where osd != .none && before.up.firstIndex(of: osd) != position {
                    coming[osd, default: 0] &+= (bytes - replicated) / UInt64(erasure.dataShards)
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
        let groups = map.pools.values.reduce(0) { $0 + $1.groupCount }
        let plan = Balancer.plan(for: map, limit: Int(Self.stepSize(of: groups)))
        guard !plan.moves.isEmpty else { return (plan.changes, 0, nil) }
        var after = map
        after.exceptions.apply(plan.changes)
        return (plan.changes, plan.moves.count, overfilledOSD(in: after)?.osd)
    }

    /// How many copies of PGs each OSD of a map would have with these new ones.
    package func groupsPerOSD(adding new: UInt64, to map: OSDMap) -> UInt64 {
        let old = map.pools.values.reduce(0) { $0 + UInt64($1.size) * UInt64($1.groupCount) }
        return (old + new) / UInt64(max(map.osds.values.count(where: \.isIn), Int(PoolDefaults.size)))
    }

    /// The most PGs of this many that one step may move: a twentieth.
    package static func stepSize(of groups: UInt32) -> UInt32 { max(1, groups / 20) }
}
