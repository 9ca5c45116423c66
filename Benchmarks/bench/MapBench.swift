import AllocationCounter
import CRUSH
import ClusterMap
import Wire

/// The costs of a map of 10,000 OSDs in four levels: 16 rows of 25 racks of 5 hosts of 5 OSDs, with 65,536 PGs of three
/// copies.
enum MapBench {
    static let groups: UInt32 = 65_536

    static func run() {
        print("| a map of 10,000 OSDs (4 levels, fan-out to 25), 65,536 groups of 3, one core | |\n|---|---|")
        var map = OSDMap.largeCluster(osds: 10_000, groups: groups)
        let pool = map.poolsInOrder[0]
        var buffer = OSDMap.PlacementBuffer()
        map.place(0, in: pool, into: &buffer)
        let before = allocation_count()
        var sum = placeAll(map, pool, &buffer)
        let allocations = allocation_count() - before
        let all = Bench.best(of: 5) { sum &+= placeAll(map, pool, &buffer) }
        Bench.show("all groups, ms", Bench.decimal(all * 1000))
        Bench.show("one group, µs", Bench.decimal(all / Double(groups) * 1e6))
        Bench.show("allocations in \(groups) mappings", "\(allocations)")
        show("all groups after an OSD went down, with the increment applied, ms", &map, pool, &buffer, &sum) {
            $1.osds[OSDID(4711)] = $0.osds[OSDID(4711)]
            $1.osds[OSDID(4711)]?.isUp = false
        }
        show("all groups after an OSD was reweighted, with the increment applied, ms", &map, pool, &buffer, &sum) {
            $1.osds[OSDID(17)] = $0.osds[OSDID(17)]
            $1.osds[OSDID(17)]?.reweight = 0x8000
        }
        var crush = map.crush
        let editing = Bench.now
        do { try crush.reweight(OSDID(99), to: CRUSHWeight(2 << 16)) } catch { preconditionFailure("\(error)") }
        Bench.show("a CRUSH weight changed, ms", Bench.decimal((Bench.now - editing) * 1000))
        show("all groups after that, with the increment applied, ms", &map, pool, &buffer, &sum) { $1.crush = crush }
        let balancing = Bench.now
        let plan = Balancer.plan(for: map)
        Bench.show("a plan that levels all groups, s", Bench.decimal(Bench.now - balancing))
        Bench.show("copies that it moves (the least possible)", "\(plan.moves.count) (\(plan.leastMoves))")
        let spreads = (plan.totalBefore, plan.totalAfter)
        Bench.show(
            "copies off the ideal, before and after",
            "\(Bench.decimal(spreads.0.lowest)) +\(Bench.decimal(spreads.0.highest)), \(Bench.decimal(spreads.1.lowest)) +\(Bench.decimal(spreads.1.highest))"
        )
        map.exceptions.apply(plan.changes)
        let mapped = Bench.best(of: 5) { sum &+= placeAll(map, pool, &buffer) }
        Bench.show(
            "all groups with \(plan.changes.upmapItems.count) of them in upmaps, ms", Bench.decimal(mapped * 1000))
        precondition(sum != 0, "the work was left out")
    }

    /// The work of a monitor or an OSD for an epoch: applies the increment, and computes the placement of every PG.
    private static func show(
        _ what: String, _ map: inout OSDMap, _ pool: Pool, _ buffer: inout OSDMap.PlacementBuffer, _ sum: inout Int,
        _ change: (OSDMap, inout OSDMap.Increment) -> Void
    ) {
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        change(map, &increment)
        increment.resultChecksum = Checksum.crc32c(map.changed(by: increment).encoded)
        let began = Bench.now
        do { map = try map.applying(increment) } catch { preconditionFailure("\(error)") }
        sum &+= placeAll(map, pool, &buffer)
        Bench.show(what, Bench.decimal((Bench.now - began) * 1000))
    }

    private static func placeAll(_ map: OSDMap, _ pool: Pool, _ buffer: inout OSDMap.PlacementBuffer) -> Int {
        var sum = 0
        for seed in 0..<groups {
            map.place(seed, in: pool, into: &buffer)
            for osd in buffer.acting { sum &+= Int(osd.rawValue) }
        }
        return sum
    }
}
