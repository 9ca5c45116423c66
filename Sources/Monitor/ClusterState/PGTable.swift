import CRUSH
import ClusterMap
import Protocol
import Wire

/// The OSDs of every PG, and the epoch in which they last changed.
package struct PGTable {
    package struct PG {
        package var placement: OSDMap.Placement
        /// The OSDs that the PG would have if all OSDs were up: in an erasure-coded pool its shard holders, without holes.
        package var wanted: [OSDID]
        /// The number of low hash bits that the PG's objects share.
        package var bits: Int
        /// True while the PG's writes are paused for a merge.
        package var isPausedForMerge: Bool
        /// The epoch since which the acting set, the extent of the PG, and `isPausedForMerge` have not changed, as far
        /// as this monitor has seen. In an erasure-coded pool, the shard holders and the copies count as the acting set.
        package var since: Epoch
    }

    package private(set) var pgs: [PoolID: [PG]] = [:]
    private var placements = PlacementIndex()

    package init(_ map: OSDMap) {
        updatePlacements(placements.moves(from: nil, to: map, by: nil), map)
    }

    package subscript(group: PGID) -> PG? {
        guard let pool = pgs[group.pool], group.seed < pool.count else { return nil }
        return pool[Int(group.seed)]
    }

    /// How many PGs of these pools each OSD should hold.
    package func copyCounts(in pools: [PoolID]) -> [OSDID: Int] {
        var counts: [OSDID: Int] = [:]
        for pg in pools.compactMap({ pgs[$0] }).joined() {
            for osd in pg.wanted where osd != .none { counts[osd, default: 0] += 1 }
        }
        return counts
    }

    /// Updates the table for a new map. Only PGs that the change may have moved are mapped again.
    package mutating func handleMapChange(_ map: OSDMap, after before: OSDMap, _ increment: OSDMap.Increment) {
        guard increment.mayMoveGroups(after: before) else { return }
        for pool in increment.removedPools { pgs[pool] = nil }
        updatePlacements(placements.moves(from: before, to: map, by: increment), map)
    }

    private mutating func updatePlacements(_ moves: PlacementIndex.AffectedPGs, _ map: OSDMap) {
        var buffer = OSDMap.PlacementBuffer()
        for id in moves.pools {
            guard let pool = map.pools[id] else { continue }
            pgs[id] = pool.groups.map { placePG($0, pool, map, &buffer) }
        }
        for id in moves.groups {
            guard let pool = map.pools[id.pool] else { continue }
            let pg = placePG(id, pool, map, &buffer)
            pgs[id.pool]?[Int(id.seed)] = pg
        }
    }

    private mutating func placePG(
        _ id: PGID, _ pool: Pool, _ map: OSDMap, _ buffer: inout OSDMap.PlacementBuffer
    ) -> PG {
        placements.place(id, in: pool, of: map, into: &buffer)
        let placement = buffer.placement
        var wanted = pool.erasure == nil ? placement.acting : placement.up
        if wanted.count < Int(pool.size) || wanted.contains(.none) {
            map.place(id.seed, in: pool, allUp: true, into: &buffer)
            wanted = pool.erasure == nil ? buffer.acting : buffer.up.filter { $0 != .none }
        }
        var pg = PG(
            placement: placement, wanted: wanted, bits: pool.bits(ofGroup: id.seed),
            isPausedForMerge: pool.isPausedForMerge(id.seed),
            since: map.epoch)
        if let before = self[id], Self.hasSameMembers(before.placement, placement),
            before.placement.primary == placement.primary, before.bits == pg.bits,
            before.isPausedForMerge == pg.isPausedForMerge
        {
            pg.since = before.since
        }
        return pg
    }

    private static func hasSameMembers(_ one: OSDMap.Placement, _ other: OSDMap.Placement) -> Bool {
        one.copies == nil ? one.acting == other.acting : one.copies == other.copies && one.up == other.up
    }
}
