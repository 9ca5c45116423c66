import ClusterMap
import Testing
import Wire

/// After any epoch, recomputing only the PGs that the index reports gives the correct placement of all PGs.
@Suite struct PlacementIndexTests {
    @Test(arguments: 1...20 as ClosedRange<UInt64>) func indexReportsEveryMovedPG(seed: UInt64) throws {
        var cluster = try ChangingCluster(seed: seed)
        var index = PlacementIndex()
        var buffer = OSDMap.PlacementBuffer()
        var known: [PGID: OSDMap.Placement] = [:]
        var (placed, moved) = (0, 0)
        var before: OSDMap?
        for _ in 0..<60 {
            let (map, increment) = before == nil ? (cluster.map, nil) : cluster.next()
            let moves = index.moves(from: before, to: map, by: increment)
            for pool in map.poolsInOrder {
                for group in pool.groups where moves.pools.contains(pool.id) || moves.groups.contains(group) {
                    index.place(group, in: pool, of: map, into: &buffer)
                    if increment?.crush == nil { placed += 1 }
                    if known.updateValue(buffer.placement, forKey: group) != buffer.placement { moved += 1 }
                }
                for group in pool.groups {
                    #expect(known[group] == map.placement(of: group), "\(group) in epoch \(map.epoch)")
                }
            }
            before = map
        }
        #expect(moved > 100)
        // Without this check, an index that reports all PGs would pass.
        #expect(placed < 60 * 64 / 2)
    }
}
