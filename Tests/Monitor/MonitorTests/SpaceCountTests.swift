import ClusterMap
import ClusterState
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// What the monitors make of the space that OSDs have counted. Every OSD has 10 GiB, and the pool has 64 PGs.
@Suite struct SpaceCountTests {
    /// Each copy of a PG takes so many MiB, and has 16 MiB of data in 16 objects.
    private func report(
        _ world: World, _ osds: [TestOSD], allocated: UInt64 = 32, growthError: Int32 = 0,
        _ change: (inout PGStatistics.Counts) -> Void = { _ in }
    ) throws {
        let pool = try #require(world.map.pool(named: "rbd")), placements = world.map.placements(of: pool)
        for osd in osds where world.map.isUp(osd.id) {
            var (space, own) = (StoreSpace(), PoolSpace())
            own.copyBytes = UInt64(placements.count { $0.up.contains(osd.id) }) * (allocated << 20)
            (space.isCounted, space.pools, space.growthError, space.metadataBytes) = (
                true, [pool.id: own], growthError, 1 << 20
            )
            guard case .statistics(var sent) = osd.leading(world.map, .activeClean, used: own.copyBytes) else {
                continue
            }
            sent.space = space
            for index in sent.groups.indices {
                var details = CountDetails(bits: UInt8(pool.bits(ofGroup: sent.groups[index].group.seed)))
                (details.isMeasured, details.allocatedBytes) = (true, allocated << 20)
                (sent.groups[index].counts.objects, sent.groups[index].counts.bytes) = (16, 16 << 20)
                sent.groups[index].counts.details = details
                change(&sent.groups[index].counts)
            }
            var reader = ByteReader(.encoding { sent.encode(into: &$0) })
            world.receive(.statistics(try OSDStatistics(from: &reader)), from: osd.session)
        }
    }

    private func stats(_ world: World) throws -> SpaceReport.Pool.Stats {
        try SpaceReport(json: try world.run("df").output).pools[0].stats
    }

    private func cluster(hosts: Int = 3) throws -> (World, [TestOSD]) {
        let (world, osds) = try World.hosts(Array(repeating: [10], count: hosts))
        try report(world, osds)
        return (world, osds)
    }

    @Test func usedIsWhatTheOSDsHaveAllocated() throws {
        let (world, _) = try cluster()
        #expect(try stats(world).stored == 1 << 30 && stats(world).bytesUsed == 6 << 30)
        #expect(try OSDUsage(json: try world.run("osd df").output).summary.totalKbUsedMeta == 3 << 10)
    }

    @Test func countsAndQuotaStayWhilePGsPeer() throws {
        let (world, osds) = try cluster(), before = try stats(world)
        _ = try world.run("osd pool set-quota", ["pool": "rbd", "field": "max_bytes", "val": "\(1 << 30)"])
        #expect(try world.run("osd down", ["ids": "0"]).errno == 0)
        for _ in 0..<2 {
            #expect(try stats(world).stored == before.stored && stats(world).bytesUsed == before.bytesUsed)
            try report(world, osds) { ($0.objects, $0.bytes, $0.details!.isPartial) = (0, 0, true) }
            world.advance(1000)
            #expect(world.map.pool(named: "rbd")?.quota?.isReached == true)
        }
    }

    /// Restarts the monitor, and connects the OSDs again.
    private func restart(_ world: World, _ osds: [TestOSD]) throws -> [TestOSD] {
        try world.restart()
        world.clear()
        return osds.map { osd in
            var osd = osd
            osd.session = world.open(.osd(osd.id), incarnation: osd.incarnation)
            return osd
        }
    }

    private func replies(_ world: World) -> [CommandReply] {
        world.sent.compactMap { if case .commandReply(let reply) = $0.message { reply } else { nil } }
    }

    @Test func newLeaderAnswersOnceAllPGsHaveReported() throws {
        var (world, osds) = try cluster()
        let quota = ["pool": "rbd", "field": "max_bytes", "val": "\(1 << 29)"]
        _ = try world.run("osd pool set-quota", quota)
        osds = try restart(world, osds)
        let session = world.open(.client)
        world.ask(session, 1, "df")
        world.ask(session, 2, "osd pool set-quota", quota)
        try report(world, Array(osds.prefix(2)))
        #expect(replies(world).isEmpty && !String(world.core.metrics).contains("ceph_pool_stored{"))
        #expect(world.map.pool(named: "rbd")?.quota?.isReached == true)
        try report(world, [osds[2]])
        let pool = try SpaceReport(json: try #require(replies(world).first).output).pools[0]
        #expect(world.ends == [0, 0] && pool.stats.stored == 1 << 30 && pool.unreportedPgs == nil)
        #expect(world.map.pool(named: "rbd")?.quota?.isReached == true)
        #expect(String(world.core.metrics).contains("ceph_pool_stored{"))
    }

    @Test func fullPoolStaysFullWhenItsQuotaIsSetWhilePGsHaveNotReported() throws {
        var (world, osds) = try cluster()
        _ = try world.run("osd pool set-quota", ["pool": "rbd", "field": "max_bytes", "val": "\(1 << 29)"])
        osds = try restart(world, osds)
        let quota = ["pool": "rbd", "field": "max_bytes", "val": "\(1 << 28)"]
        world.ask(world.open(.client), 1, "osd pool set-quota", quota)
        world.advance(5000)
        #expect(world.ends == [0] && world.map.pool(named: "rbd")?.quota?.isReached == true)
    }

    @Test func newLeaderNamesThePGsThatDoNotReportInTime() throws {
        var (world, osds) = try cluster()
        osds = try restart(world, osds)
        world.ask(world.open(.client), 1, "df")
        try report(world, Array(osds.prefix(2)))
        world.advance(5000)
        let pool = try SpaceReport(json: try #require(replies(world).first).output).pools[0]
        let unreported = try #require(pool.unreportedPgs)
        #expect(unreported < 64 && pool.stats.objects == 16 * UInt64(64 - unreported))
    }

    @Test(arguments: 0...3) func newLeaderAcceptsNoDrainBeforeAllOSDsHaveReported(reporting: Int) throws {
        var (world, osds) = try cluster(hosts: 4)
        osds = try restart(world, osds)
        try report(world, Array(osds.prefix(reporting)), allocated: 160)
        world.ask(world.open(.client), 1, "host drain", ["host": "host0"])
        world.advance(5000)
        #expect(world.ends == [EAGAIN])
        try report(world, osds, allocated: 160)
        #expect(try world.run("host drain", ["host": "host0"]).errno == ENOSPC)
    }

    @Test func primaryThatLacksObjectsReportsNoFreedSpace() throws {
        let (world, osds) = try cluster()
        #expect(try world.run("osd down", ["ids": "0"]).errno == 0)
        for missing in [8, 4, 0] as [UInt64] {
            try report(world, osds) {
                ($0.objects, $0.bytes, $0.details!.missing) = (16 - missing, (16 - missing) << 20, missing)
            }
            #expect(try stats(world).stored == 1 << 30 && stats(world).objects == 1024)
        }
    }

    @Test func splitKeepsTheSum() throws {
        let (world, _) = try cluster()
        #expect(try world.run("osd pool set", ["pool": "rbd", "var": "pg_num", "val": "100"]).errno == 0)
        #expect(try world.map.pool(named: "rbd")?.groupCount == 100 && stats(world).stored == 1 << 30)
    }

    @Test(arguments: [(100, 0), (160, ENOSPC)] as [(UInt64, Int32)])
    func drainGoesByAllocatedSpace(allocated: UInt64, errno: Int32) throws {
        let (world, osds) = try cluster(hosts: 4)
        try report(world, osds, allocated: allocated)
        #expect(try world.run("host drain", ["host": "host0"]).errno == errno)
    }

    @Test func nothingMovesWhileOldDataIsCounted() throws {
        let (world, osds) = try cluster(hosts: 4)
        try report(world, osds) { $0.details?.isMeasured = false }
        #expect(try world.run("host drain", ["host": "host0"]).errno == EAGAIN)
        _ = try world.run("balancer on")
        #expect(try String(world.run("balancer status").output).contains("is being counted"))
    }

    @Test func healthNamesAnOSDThatCannotGrow() throws {
        let (world, osds) = try cluster()
        #expect(try world.details(of: "OSD_CANNOT_GROW") == nil)
        try report(world, [osds[1]], growthError: EDQUOT)
        #expect(
            try world.details(of: "OSD_CANNOT_GROW")?.first == "osd.1 cannot grow beyond 10 GiB: Disk quota exceeded")
    }

    @Test func newOSDGetsItsShardsWhileAnotherIsOut() throws {
        let (world, _) = try World.hosts(Array(repeating: [10], count: 4))
        try world.createErasurePool("k=2 m=1", groups: 64)
        #expect(try world.run("osd out", ["ids": "3"]).errno == 0)
        let new = try world.newOSD(host: "host4", size: 10 << 30)
        world.receive(.boot(new.boot), from: new.session)
        let placements = world.map.placements(of: try #require(world.map.pool(named: "ec")))
        #expect(placements.count { $0.up.contains(new.id) } >= 28)
    }

    @Test func splitDoesNotReviveTheCountsOfMergedPGs() throws {
        var (tracker, maps) = (SpaceTracker(), [OSDMap]())
        let (world, osds) = try cluster(), pool = try #require(world.map.pool(named: "rbd"))
        for count in [64, 32, 64] as [UInt32] {
            maps.append(world.map)
            maps[maps.count - 1].pools[pool.id] = Pool(
                id: pool.id, name: "rbd", size: 3, minSize: 2, groupCount: count, rule: 0, created: Epoch(1))
        }
        func record(seed: UInt32, bits: UInt8, bytes: UInt64) {
            var pg = PGStatistics(
                group: PGID(pool: pool.id, seed: seed), state: .activeClean, waitingFor: [], lastUpdate: .zero)
            (pg.counts.bytes, pg.counts.details) = (bytes, CountDetails(bits: bits))
            tracker.record(
                OSDStatistics(id: osds[0].id, incarnation: 1, epoch: Epoch(1), capacity: 1, used: 0, groups: [pg]))
        }
        for seed in [0, 32] as [UInt32] { record(seed: seed, bits: 6, bytes: 100) }
        tracker.handleMapChange([], from: maps[0], to: maps[1])
        #expect(tracker.counts(of: PGID(pool: pool.id, seed: 0), bits: 5)?.bytes == 200)
        record(seed: 0, bits: 5, bytes: 10)
        tracker.handleMapChange([], from: maps[1], to: maps[2])
        #expect(tracker.counts(of: PGID(pool: pool.id, seed: 32), bits: 6)?.bytes == 5)
    }

    @Test(arguments: [3, 4, 6]) func hostThatIsOutMovesOnlyItsOwnShards(hosts: Int) throws {
        let (world, _) = try World.hosts(Array(repeating: [10, 10], count: hosts))
        try world.createErasurePool("k=2 m=1", groups: 64)
        func holders() throws -> [[OSDID]] {
            world.map.placements(of: try #require(world.map.pool(named: "ec"))).map(\.up)
        }
        let before = try holders(), lost = [OSDID(0), OSDID(1)]
        for osd in lost { #expect(try world.run("osd out", ["ids": "\(osd.rawValue)"]).errno == 0) }
        for (old, new) in zip(before.joined(), try holders().joined()) {
            #expect(lost.contains(old) ? !lost.contains(new) && (new == .none) == (hosts == 3) : new == old)
        }
        for osd in lost { #expect(try world.run("osd in", ["ids": "\(osd.rawValue)"]).errno == 0) }
        #expect(try holders() == before)
    }
}
