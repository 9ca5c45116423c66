import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// The flags of `osd set`, and quotas.
@Suite struct FlagCommandTests {
    private func health(_ world: World, _ client: SessionID, _ number: UInt64) throws -> HealthReport {
        try HealthReport(json: try world.command(client, number, "health").output)
    }

    @Test func flagsAreSetShownAndUnset() throws {
        let world = try World()
        let client = world.open(.client)
        #expect(try world.command(client, 1, "osd set", ["key": "noout"]).message == "noout is set")
        #expect(try world.command(client, 2, "osd set", ["key": "pause"]).message == "pauserd,pausewr is set")
        let check = try #require(try health(world, client, 3).checks["OSDMAP_FLAGS"])
        #expect(check.summary.message == "pauserd,pausewr,noout flag(s) set" && check.severity == .warning)
        let dump = try MapDump(json: try world.command(client, 4, "osd dump").output)
        #expect(dump.flags == "pauserd,pausewr,noout")
        #expect(try world.command(client, 5, "osd unset", ["key": "pause"]).message == "pauserd,pausewr is unset")
        #expect(try world.command(client, 6, "osd unset", ["key": "noout"]).errno == 0)
        #expect(try health(world, client, 7).checks["OSDMAP_FLAGS"] == nil)
        let refusal = try world.command(client, 8, "osd set", ["key": "nonsense"])
        #expect(refusal.errno == 22 && refusal.message.contains("noout"))
    }

    /// Such daemons would mistake an empty epoch for one that the monitor has lost, and exit.
    @Test func flagEpochIsNotEmptyForOlderDaemons() throws {
        let world = try World()
        let client = world.open(.client)
        for (number, words) in ["osd set", "osd unset"].enumerated() {
            #expect(try world.command(client, UInt64(number) + 1, words, ["key": "noout"]).errno == 0)
            var increment = try OSDMap.Increment(decoding: try world.log.increment(world.map.epoch))
            #expect(increment.flags != nil)
            increment.flags = nil
            #expect(!increment.isEmpty)
        }
    }

    @Test func withNodownOnlyStoppingOSDsAreMarkedDown() throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        try world.command(client, 1, "osd set", ["key": "nodown"])
        world.kill(osds[2])
        world.receive(.leaving(osds[1].id, incarnation: osds[1].incarnation), from: osds[1].session)
        world.advance(30_000)
        #expect(osds.map { world.map.isUp($0.id) } == [true, false, true])
        try world.command(client, 2, "osd unset", ["key": "nodown"])
        world.advance(100)
        #expect(!world.map.isUp(osds[2].id), "what is known of it holds")
    }

    @Test func noupAndNoinHoldBackBootingOSD() throws {
        let world = try World()
        let client = world.open(.client)
        try world.command(client, 1, "osd set", ["key": "noup"])
        try world.command(client, 2, "osd set", ["key": "noin"])
        let osd = try world.newOSD()
        world.receive(.boot(osd.boot), from: osd.session)
        #expect(!world.map.isUp(osd.id))
        try world.command(client, 3, "osd unset", ["key": "noup"])
        world.receive(.boot(osd.boot), from: osd.session)
        #expect(world.map.isUp(osd.id) && world.map.osds[osd.id]?.isIn == false)
        #expect(try world.command(client, 4, "osd in", ["ids": "0"]).errno == 0)
        #expect(world.map.osds[osd.id]?.isIn == true)
    }

    @Test func nooutKeepsDownOSDIn() throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        try world.command(client, 1, "osd set", ["key": "noout"])
        world.kill(osds[2])
        func wait() {
            for _ in 0..<61 {
                for osd in osds.prefix(2) { world.receive(osd.statistics(world.map), from: osd.session) }
                world.advance(10_000)
            }
        }
        wait()
        #expect(world.map.osds[osds[2].id]?.isIn == true)
        try world.command(client, 2, "osd unset", ["key": "noout"])
        world.advance(1000)
        #expect(world.map.osds[osds[2].id]?.isIn == false)
    }

    // MARK: Quotas

    /// The primaries report this usage for every PG.
    private func fill(_ world: World, _ osds: [TestOSD], objects: UInt64, bytes: UInt64) {
        for osd in osds {
            guard case .statistics(var reported) = osd.leading(world.map, .activeClean) else { continue }
            for index in reported.groups.indices {
                (reported.groups[index].counts.objects, reported.groups[index].counts.bytes) = (objects, bytes)
            }
            world.receive(.statistics(reported), from: osd.session)
        }
        world.advance(100)
    }

    @Test func poolAtQuotaIsMarkedUntilUsageDrops() throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        let quota = ["pool": "rbd", "field": "max_bytes", "val": "64K"]
        fill(world, osds, objects: 1, bytes: 1023)
        #expect(
            try world.command(client, 1, "osd pool set-quota", quota).message
                == "set-quota max_bytes = 65536 for pool rbd")
        func isReached() -> Bool? { world.map.pools[PoolID(1)]?.quota?.isReached }
        #expect(isReached() == false)
        fill(world, osds, objects: 1, bytes: 1024)
        #expect(isReached() == true)
        #expect(try health(world, client, 2).checks["POOL_FULL"]?.detail.first?.message.contains("'rbd'") == true)
        fill(world, osds, objects: 1, bytes: 512)
        #expect(isReached() == false)
        // A pool that exceeds a new quota is marked at once.
        let fewer = ["pool": "rbd", "field": "max_objects", "val": "64"]
        #expect(try world.command(client, 3, "osd pool set-quota", fewer).errno == 0)
        #expect(isReached() == true)
        for (number, field) in ["max_objects", "max_bytes"].enumerated() {
            let none = ["pool": "rbd", "field": field, "val": "0"]
            #expect(try world.command(client, 4 + UInt64(number), "osd pool set-quota", none).errno == 0)
        }
        #expect(world.map.pools[PoolID(1)]?.quota == nil)
        for (number, value) in ["-1", "much", "99999999999E"].enumerated() {
            let wrong = ["pool": "rbd", "field": "max_bytes", "val": value]
            #expect(try world.command(client, 6 + UInt64(number), "osd pool set-quota", wrong).errno == 22)
        }
    }
}
