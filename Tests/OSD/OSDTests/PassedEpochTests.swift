import AllocationCounter
import ClusterMap
import PlacementGroup
import Protocol
import Simulation
import Testing
import Wire

/// Epochs that move no PG, mostly for snapshots. An OSD skips them and reaches the same state.
@Suite struct PassedEpochTests {
    static let seeds: [UInt64] = Array(1...10)

    @Test(arguments: seeds) func skippedEpochsDoNotChangeIntervals(seed: UInt64) throws {
        var past = try RandomHistory(seed: seed)
        for _ in 0..<300 { past.next() }
        var (passed, intervals) = (0, 0)
        for number in 0..<8 as Range<UInt32> {
            let pg = PGID(pool: PoolID(1), seed: number)
            let first = try #require(past.maps[0].pools[pg.pool])
            var thorough = IntervalHistory(group: pg, pool: first, placement: past.maps[0].placement(of: pg))
            var quick = thorough
            for (before, increment) in zip(past.maps, past.increments) {
                let map = before.changed(by: increment)
                let pool = try #require(map.pools[pg.pool])
                let placement = map.placement(of: pg)
                let upThru = placement.primary.flatMap { map.osds[$0]?.upThru } ?? .none
                func advance(_ history: inout IntervalHistory) {
                    _ = history.advance(to: map.epoch, of: pg, pool: pool, placement: placement, upThru: upThru)
                }
                advance(&thorough)
                if increment.mayMoveGroups(after: before) { advance(&quick) } else { passed += 1 }
            }
            #expect(quick.current == thorough.current && quick.past == thorough.past, "\(pg)")
            #expect(quick.holders == thorough.holders, "\(pg)")
            intervals += quick.past.count
        }
        #expect(passed > 800 && intervals > 0)
    }

    /// One OSD gets increments. Another gets full maps and examines all of each. A third skips sequences of epochs that
    /// move no PG.
    @Test(arguments: seeds) func skippedEpochsDoNotChangeMessages(seed: UInt64) throws {
        var past = try RandomHistory(seed: seed)
        for _ in 0..<200 { past.next() }
        past.start()
        for _ in 0..<100 { past.next() }
        let (quick, thorough, leaping) = (try LoneOSD(Disk()), try LoneOSD(Disk()), try LoneOSD(Disk()))
        let all = [quick, thorough, leaping]
        for osd in all { osd.take(past.maps[0]) }
        let moves = zip(past.maps, past.increments).map { $1.mayMoveGroups(after: $0) }
        var left = 0
        for (index, increment) in past.increments.enumerated() {
            let map = past.maps[index + 1]
            quick.take(map, increment)
            thorough.take(map)
            // Once it serves, it receives every epoch.
            if index < 200, !moves[index] {
                if moves[index + 1] { leaping.take(map) } else { left += 1 }
            } else {
                leaping.take(map, increment)
            }
            for osd in all { osd.settle() }
        }
        #expect(left > 50)
        func words(_ osd: LoneOSD) -> [Bytes] {
            osd.toPeers.map { Message.group($0).encoded.joined }
                + osd.toMonitor.map { Message.monitor($0).encoded.joined }
        }
        for osd in [thorough, leaping] {
            #expect(words(quick) == words(osd) && quick.sentOn == osd.sentOn)
        }
        #expect(quick.isServing && !quick.toPeers.isEmpty)
    }

    /// The OSD hosts only some PGs, but knows the intervals of all, as if it had placed each in every epoch.
    @Test(arguments: seeds) func osdKnowsIntervalsOfAllPGs(seed: UInt64) throws {
        var past = try RandomHistory(seed: seed, osds: 9)
        for _ in 0..<100 { past.next() }
        past.start()
        for _ in 0..<200 { past.next() }
        let osd = try LoneOSD(Disk())
        osd.take(past.maps[0])
        var everything = AllIntervals(past.maps[0])
        var fewest = Int.max
        for (map, increment) in zip(past.maps.dropFirst(), past.increments) {
            osd.take(map, increment)
            osd.settle()
            everything.apply(map)
            if map.epoch.rawValue % 4 == 0 { for _ in 0..<5 { osd.tick() } }
            if osd.isServing { fewest = min(fewest, osd.hostedPGs) }
            for (pg, history) in everything.histories {
                let known = try #require(osd.intervals(of: pg))
                #expect(known.current.first == history.current.first, "\(pg) in \(map.epoch)")
                #expect(known.current.acting == history.current.acting, "\(pg) in \(map.epoch)")
                #expect(known.past == history.past && known.holders == history.holders, "\(pg) in \(map.epoch)")
            }
        }
        #expect(fewest < everything.histories.count)
    }

    /// Each snapshot ever made is an epoch that a starting OSD must process.
    @Test func snapshotEpochComputesNoPlacement() throws {
        var pool = History.pool(1, pgs: 1024)
        var map = try History(osds: 2, pools: [pool]).maps[0]
        map.osds[OSDID(1)]?.markUp(in: Epoch(1), incarnation: 1, endpoint: LoneOSD.endpoint)
        let osd = try LoneOSD(Disk())
        osd.take(map)
        /// Counts the allocations of an epoch that changes the pool. Each placement allocates.
        func allocations(_ change: (inout Pool) -> Void) -> UInt64 {
            change(&pool)
            var increment = OSDMap.Increment(epoch: map.epoch.next)
            increment.pools = [pool]
            map = map.changed(by: increment)
            let before = allocation_count()
            osd.take(map, increment)
            return allocation_count() - before
        }
        let ofSnapshot = allocations { $0.snapshots = PoolSnapshots() }
        let ofSize = allocations { $0.size = 2 }
        #expect(ofSnapshot < 1024 && ofSize > 1024)
    }
}

/// The intervals of all PGs of a pool, each placed in every epoch.
private struct AllIntervals {
    private(set) var histories: [PGID: IntervalHistory] = [:]
    private var before: OSDMap

    init(_ map: OSDMap) {
        before = map
        for pool in map.pools.values {
            for pg in pool.groups {
                histories[pg] = IntervalHistory(group: pg, pool: pool, placement: map.placement(of: pg))
            }
        }
    }

    mutating func apply(_ map: OSDMap) {
        for (osd, record) in map.osds where record.lostAt != before.osds[osd]?.lostAt {
            for pg in histories.keys { histories[pg]?.forgetWitness(osd) }
        }
        for pool in map.pools.values {
            let old = before.pools[pool.id] ?? pool
            for pg in pool.groups where pg.seed >= old.groupCount {
                histories[pg] = histories[old.group(ofHash: pg.seed)]
            }
            for pg in pool.groups {
                let placement = map.placement(of: pg)
                let upThru = placement.primary.flatMap { map.osds[$0]?.upThru } ?? .none
                _ = histories[pg]?.advance(
                    to: map.epoch, of: pg, pool: pool, placement: placement, upThru: upThru)
            }
        }
        before = map
    }
}

/// A random history, mostly of snapshots, for four or more OSDs. osd.0 is down at first.
private struct RandomHistory {
    private(set) var maps: [OSDMap]
    /// The increment of each epoch after the first.
    private(set) var increments: [OSDMap.Increment] = []
    private var random: SeededGenerator

    private let osds: Int32

    init(seed: UInt64, osds: Int32 = 4) throws {
        random = SeededGenerator(seed: seed)
        self.osds = osds
        maps = try History(osds: osds, pools: [History.pool(1, size: 3, pgs: 8)]).maps
    }

    private mutating func append(_ increment: OSDMap.Increment) {
        increments.append(increment)
        maps.append(maps[maps.count - 1].changed(by: increment))
    }

    /// Appends an epoch in which osd.0 is up.
    mutating func start() {
        let map = maps[maps.count - 1]
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        var record = map.osds[OSDID(0)]
        record?.markUp(in: increment.epoch, incarnation: 1, endpoint: LoneOSD.endpoint)
        increment.osds[OSDID(0)] = record
        append(increment)
    }

    /// Appends a random epoch.
    mutating func next() {
        let map = maps[maps.count - 1]
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        let osd = OSDID(Int32.random(in: 1..<osds, using: &random))
        guard var record = map.osds[osd], var pool = map.pools[PoolID(1)] else {
            preconditionFailure("\(osd) or the pool is gone")
        }
        switch Int.random(in: 0..<20, using: &random) {
        case 0, 1:
            if record.isUp {
                record.markDown(in: increment.epoch, isDead: true)
            } else {
                let run = UInt64(increment.epoch.rawValue)
                record.markUp(in: increment.epoch, incarnation: run, endpoint: LoneOSD.endpoint)
            }
            increment.osds[osd] = record
        case 2, 3, 4:
            record.upThru = map.epoch
            increment.osds[osd] = record
        case 5 where !record.isUp:
            record.lostAt = increment.epoch
            increment.osds[osd] = record
        case 6:
            let pg = PGID(pool: pool.id, seed: UInt32.random(in: 0..<pool.groupCount, using: &random))
            increment.exceptions.temporary[pg] = map.exceptions.temporary[pg] == nil ? [osd] : []
        case 7:
            pool.minSize = 3 - pool.minSize
            increment.pools = [pool]
        case 8 where pool.groupCount < 12:
            pool.setGroupCount(pool.groupCount + 1)
            increment.pools = [pool]
        case 9:
            pool.name = "renamed in \(increment.epoch)"
            increment.pools = [pool]
        case 11:
            record.reweight = record.isIn ? 0 : OSDRecord.fullReweight
            increment.osds[osd] = record
        case 10: increment.blocklist[UInt64(increment.epoch.rawValue)] = 1
        default:
            var snapshots = pool.snapshots ?? PoolSnapshots()
            if let snap = snapshots.create(), snap.rawValue % 3 > 0 { _ = snapshots.remove(snap) }
            pool.snapshots = snapshots
            increment.pools = [pool]
        }
        append(increment)
    }
}
