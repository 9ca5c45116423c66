import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// OSDs that return with epochs that differ from the monitors' epochs, or with copied disks.
@Suite struct OtherHistoryTests {
    private func check(_ world: World, _ name: String) throws -> [String]? {
        try HealthReport(json: try world.command(world.open(.client), 1, "health detail").output).checks[name]?.detail
            .map(
                \.message)
    }

    private func refusals(_ world: World) -> [String] {
        world.sent.compactMap { if case .bootRefused(let reason) = $0.message { reason } else { nil } }
    }

    /// Boots the next incarnation of an OSD that was marked down. It knows the epoch `known`.
    private func comeBack(_ osd: TestOSD, _ known: KnownEpoch?, _ world: World) {
        var boot = osd.boot
        boot.incarnation += 1000
        boot.known = known
        world.receive(.boot(boot), from: world.open(.osd(osd.id), incarnation: boot.incarnation))
    }

    @Test(arguments: [true, false]) func epochsAreComparedByChecksum(isSame: Bool) throws {
        let world = try World()
        let osds = try world.threeUp()
        var known = KnownEpoch(world.map)
        if !isSame { known.checksum ^= 1 }
        world.receive(.leaving(osds[0].id, incarnation: osds[0].incarnation), from: osds[0].session)
        #expect(!world.map.isUp(osds[0].id))
        comeBack(osds[0], known, world)
        #expect(world.map.isUp(osds[0].id) == isSame)
        guard !isSame else { return }
        #expect(refusals(world).count == 1 && refusals(world)[0].contains("another epoch \(known.epoch)"))
        // The next leader reports it too.
        try world.restart()
        let expected =
            "osd.0 knows another epoch \(known.epoch) than the monitors, which were rolled back to an older copy. It keeps its data and does "
            + "not serve"
        #expect(try check(world, "OSD_OTHER_HISTORY") == [expected])
        // The monitors have their newest maps again.
        known.checksum ^= 1
        comeBack(osds[0], known, world)
        #expect(try world.map.isUp(osds[0].id) && check(world, "OSD_OTHER_HISTORY") == nil)
    }

    /// Their PGs query all OSDs before they serve.
    @Test func osdThatKnowsAbandonedEpochsBoots() throws {
        let world = try World()
        let osds = try world.threeUp()
        let last = world.map.epoch
        try world.log.skipLostEpochs(behind: Epoch(300))
        try world.restart()
        for osd in osds { comeBack(osd, KnownEpoch(epoch: Epoch(last.rawValue + 10), checksum: 5), world) }
        #expect(osds.allSatisfy { world.map.isUp($0.id) } && refusals(world).isEmpty)
    }

    /// The original has stopped briefly, and its clone boots first.
    @Test func olderCopyDoesNotReplaceOriginal() throws {
        let world = try World()
        let osds = try world.threeUp(), first = osds[0]
        let before = KnownEpoch(world.map)
        world.receive(.leaving(first.id, incarnation: first.incarnation), from: first.session)
        comeBack(first, before, world)
        #expect(world.map.isUp(first.id), "on its own host")
        let run = try #require(world.map.osds[first.id]?.incarnation)
        world.receive(.leaving(first.id, incarnation: run), from: first.session)
        var copy = first.boot
        (copy.incarnation, copy.endpoint.host, copy.known) = (run + 5, "10.0.0.2", before)
        world.receive(.boot(copy), from: world.open(.osd(first.id), incarnation: copy.incarnation))
        #expect(!world.map.isUp(first.id) && refusals(world).last?.contains("an older copy") == true)
    }

    /// Otherwise the copy would stop the original, and with automatic restarts they would stop each other forever.
    @Test func copyOnAnotherHostDoesNotStopOriginal() throws {
        let world = try World()
        let osds = try world.threeUp(), first = osds[0]
        var copy = first.boot
        copy.incarnation = 999
        copy.endpoint.host = "10.0.0.2"
        let session = world.open(.osd(first.id), incarnation: copy.incarnation)
        world.receive(.boot(copy), from: session)
        #expect(world.map.osds[first.id]?.incarnation == first.incarnation && refusals(world).isEmpty)
        let expected =
            "osd.0 is up at 127.0.0.1:6800, and a process at 10.0.0.2:6800 has its disk, too. One of them is a copy: stop it. If "
            + "the host's address has changed, wait"
        #expect(try check(world, "OSD_COPY") == [expected])
        // Its host has another address now, and the old port refuses connections.
        world.kill(first)
        world.receive(.boot(copy), from: session)
        #expect(world.map.osds[first.id]?.incarnation == copy.incarnation && world.map.isUp(first.id))
        #expect(try check(world, "OSD_COPY") == nil)
    }
}
