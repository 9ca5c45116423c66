import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// The format level rises only some time after all peers support it.
@Suite struct LevelTests {
    private static let day: UInt64 = 86_400_000

    /// A cluster that was created by release 0.1.
    private func older() throws -> World { try World { $0.flags.level = .oldest } }

    /// Restarts an OSD with a release of this level.
    private func restart(_ osd: TestOSD, _ level: FormatLevel, _ world: World) -> TestOSD {
        world.receive(.leaving(osd.id, incarnation: osd.incarnation), from: osd.session)
        world.core.sessionClosed(osd.session)
        var next = osd
        next.incarnation += 1000
        next.session = world.open(.osd(osd.id), incarnation: next.incarnation, level: level)
        world.receive(.boot(next.boot), from: next.session)
        world.receive(.boot(next.boot), from: next.session)
        return next
    }

    /// Advances the time while all OSDs keep reporting.
    private func pass(_ milliseconds: UInt64, _ world: World, _ osds: [TestOSD]) {
        let end = world.nowMilliseconds + milliseconds
        while world.nowMilliseconds < end {
            for osd in osds { world.receive(osd.statistics(world.map), from: osd.session) }
            world.holdUp(min(600_000, end - world.nowMilliseconds))
        }
    }

    @Test func newClusterHasNewestLevel() throws {
        #expect(try World().map.level == .newest)
    }

    @Test func levelRisesOneDayAfterLastOldDaemon() throws {
        let world = try older()
        var osds = try world.threeUp()
        osds[2] = restart(osds[2], .oldest, world)
        pass(2 * Self.day, world, osds)
        #expect(world.map.level == .oldest)
        let client = world.open(.client)
        let check = try HealthReport(json: try world.command(client, 1, "health").output).checks["DAEMON_OLD_VERSION"]
        #expect(check?.detail.map(\.message) == ["osd.2 runs an older release"])
        osds[2] = restart(osds[2], .newest, world)
        pass(Self.day - 3_600_000, world, osds)
        #expect(world.map.level == .oldest)
        pass(5_400_000, world, osds)
        #expect(world.map.level == FormatLevel(rawValue: 2))
        #expect(try MapDump(json: try world.command(client, 2, "osd dump").output).requireOsdRelease == "0.2")
    }

    @Test func oldClientResetsLevelDelayButMonitorRestartDoesNot() throws {
        let world = try older()
        let osds = try world.threeUp()
        pass(Self.day / 2, world, osds)
        let old = world.open(.client, level: .oldest)
        pass(10_000, world, osds)
        world.core.sessionClosed(old)
        pass(Self.day - 7_200_000, world, osds)
        #expect(world.map.level == .oldest)
        try world.restart()
        let again = osds.map { osd in
            var osd = osd
            osd.session = world.open(.osd(osd.id), incarnation: osd.incarnation)
            world.receive(osd.statistics(world.map), from: osd.session)
            return osd
        }
        pass(3_600_000, world, again)
        #expect(world.map.level == .oldest)
        pass(9_000_000, world, again)
        #expect(world.map.level == FormatLevel(rawValue: 2))
    }

    /// The wait pauses while a host restarts, and then continues.
    @Test func osdRestartPausesLevelDelay() throws {
        let world = try older()
        var osds = try world.threeUp()
        pass(Self.day - 7_200_000, world, osds)
        world.receive(.leaving(osds[2].id, incarnation: osds[2].incarnation), from: osds[2].session)
        world.core.sessionClosed(osds[2].session)
        let client = world.open(.client)
        try world.command(client, 1, "osd set", ["key": "noout"])
        pass(Self.day, world, Array(osds.prefix(2)))
        #expect(world.map.level == .oldest, "it may come back with the old program")
        osds[2] = restart(osds[2], .newest, world)
        pass(5_400_000, world, osds)
        #expect(world.map.level == .oldest)
        pass(3_600_000, world, osds)
        #expect(world.map.level == FormatLevel(rawValue: 2))
    }

    @Test func downOSDBlocksLevelUnlessOut() throws {
        let world = try older()
        let client = world.open(.client)
        try world.command(client, 1, "config set", ["who": "mon", "name": "mon_level_delay", "value": "0"])
        try world.command(client, 2, "osd set", ["key": "noout"])
        let osds = try world.threeUp()
        world.receive(.leaving(osds[2].id, incarnation: osds[2].incarnation), from: osds[2].session)
        world.core.sessionClosed(osds[2].session)
        pass(60_000, world, Array(osds.prefix(2)))
        #expect(world.map.level == .oldest)
        try world.command(client, 3, "osd out", ["ids": "2"])
        pass(60_000, world, Array(osds.prefix(2)))
        #expect(world.map.level == FormatLevel(rawValue: 2))
    }

    @Test func olderProgramsAreRefusedOnceTheLevelHasRisen() throws {
        let world = try World()
        let osd = try world.newOSD()
        let old = world.open(.osd(osd.id), incarnation: 9, level: .oldest)
        guard case .bootRefused(let reason)? = world.sent.last?.message else {
            Issue.record("\(String(describing: world.sent.last)) is no refusal")
            return
        }
        #expect(reason == "this cluster needs nacre 0.12 or newer: install it" && world.sent.last?.session == old)
        _ = world.open(.client, level: .oldest)
        guard case .noQuorum(reason)? = world.sent.last?.message else {
            Issue.record("a client is not refused")
            return
        }
        world.ask(old, 1, "status")
        #expect(world.ends.count == 1, "it is not heard: \(world.ends)")
    }

    /// The monitor's store rejects a release that does not know the level. On a single host, no peer could do so.
    @Test func monitorStoreRejectsOlderReleases() throws {
        let world = try older()
        let key = Bytes("m/identity")
        // The second byte is the minimum version that a reader must support.
        #expect(try world.store.value(key)?[1] == 1)
        let client = world.open(.client)
        try world.command(client, 1, "config set", ["who": "mon", "name": "mon_level_delay", "value": "0"])
        let former = world.open(.client, level: FormatLevel(rawValue: 2))
        world.advance(30_000)
        #expect(world.map.level == FormatLevel(rawValue: 2))
        #expect(try world.store.value(key)?[1] == 3)
        _ = world.open(.client, level: FormatLevel(rawValue: 3))
        world.core.sessionClosed(former)
        world.advance(30_000)
        #expect(world.map.level == FormatLevel(rawValue: 3))
        #expect(try world.store.value(key)?[1] == 4)
        try world.restart()
        #expect(world.map.level == FormatLevel(rawValue: 3))
    }

    @Test func eachLevelHasItsOwnDelay() throws {
        let world = try older()
        let client = world.open(.client)
        try world.command(client, 1, "config set", ["who": "mon", "name": "mon_level_delay", "value": "60"])
        world.advance(100_000)
        #expect(world.map.level == FormatLevel(rawValue: 2))
        world.advance(60_000)
        #expect(world.map.level == FormatLevel(rawValue: 3))
    }

    @Test func changingFlagsKeepsFormatLevel() {
        var flags: MapFlags = [.noOut, .domainIsChosen]
        flags.level = FormatLevel(rawValue: 2)
        #expect(
            flags.level == FormatLevel(rawValue: 2) && flags.isSuperset(of: [.noOut, .domainIsChosen])
                && flags.words == ["noout"])
        #expect(flags.subtracting(.noOut).union(.pause).level == FormatLevel(rawValue: 2))
        #expect(MapFlags(rawValue: MapFlags.domainIsChosen.rawValue).level == .oldest)
    }
}
