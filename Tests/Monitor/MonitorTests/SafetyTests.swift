import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// When an OSD is marked down, out or lost, and the safety checks before that.
@Suite struct SafetyTests {
    private func silence(_ reporter: TestOSD, _ target: TestOSD) -> OSDFailure {
        OSDFailure(
            reporter: reporter.id, target: target.id, incarnation: target.incarnation,
            evidence: .silent(milliseconds: 6000))
    }

    @Test func heartbeatTimeoutNeedsTwoReportersButRefusedConnectionOne() throws {
        let world = try World()
        let osds = try world.threeUp()
        world.receive(.failure(silence(osds[0], osds[2])), from: osds[0].session)
        world.receive(.failure(silence(osds[0], osds[2])), from: osds[0].session)
        #expect(world.map.isUp(osds[2].id))
        world.receive(.failureWithdrawn(silence(osds[0], osds[2])), from: osds[0].session)
        world.receive(.failure(silence(osds[1], osds[2])), from: osds[1].session)
        #expect(world.map.isUp(osds[2].id), "what was withdrawn counts no more")
        world.receive(.failure(silence(osds[0], osds[2])), from: osds[0].session)
        let silent = try #require(world.map.osds[osds[2].id])
        #expect(!silent.isUp && !silent.isKnownDead)
        world.kill(osds[1])
        #expect(world.map.osds[osds[1].id]?.isKnownDead == true)
    }

    /// Two OSDs that cannot reach each other are too few reporters against either, and PGs that have both are blocked.
    @Test(arguments: [([(0, 1), (1, 0)], 1), ([(0, 1), (0, 2)], 0)])
    func oneOfTwoPartitionedOSDsIsMarkedDown(_ silent: [(Int, Int)], _ victim: Int) throws {
        let world = try World()
        let osds = try world.threeUp()
        for second in 0..<40 {
            for osd in osds { world.receive(osd.statistics(world.map), from: osd.session) }
            for (reporter, target) in silent {
                world.receive(.failure(silence(osds[reporter], osds[target])), from: osds[reporter].session)
            }
            let down = osds.indices.filter { !world.map.isUp(osds[$0].id) }
            #expect(down == (second < 25 ? [] : [victim]))
            world.advance(1000)
        }
    }

    /// The OSD stops while the epoch that marks it up is being stored.
    @Test func osdThatStopsDuringBootGoesDownAfterwards() throws {
        let world = try World()
        let osd = try world.newOSD()
        world.commitsAtOnce = false
        world.receive(.boot(osd.boot), from: osd.session)
        world.core.sessionClosed(osd.session)
        world.advance(FailureTimeouts().reconnect)
        try world.commit()
        #expect(world.map.isUp(osd.id))
        try world.commit()
        #expect(!world.map.isUp(osd.id))
    }

    @Test func lateBootDoesNotReplaceANewerIncarnation() throws {
        let world = try World()
        let ended = try world.newOSD()
        var running = ended
        (running.incarnation, running.session) = (ended.incarnation + 1, world.open(.osd(ended.id), incarnation: 8))
        world.receive(.boot(running.boot), from: running.session)
        let record = try #require(world.map.osds[ended.id])
        world.receive(.boot(ended.boot), from: ended.session)
        #expect(record.isUp && world.map.osds[ended.id] == record)
    }

    @Test func newIncarnationProvesPreviousOneEnded() throws {
        let world = try World()
        var osds = try world.threeUp()
        func goSilent() {
            for other in osds.dropFirst() {
                world.receive(
                    .failure(
                        OSDFailure(
                            reporter: other.id, target: osds[0].id, incarnation: osds[0].incarnation,
                            evidence: .silent(milliseconds: 6000))), from: other.session)
            }
        }
        goSilent()
        #expect(!world.map.isUp(osds[0].id))
        world.receive(.boot(osds[0].boot), from: osds[0].session)
        #expect(world.map.isUp(osds[0].id) && world.map.osds[osds[0].id]?.isRestarted == false)
        goSilent()
        osds[0].incarnation += 1
        osds[0].session = world.open(.osd(osds[0].id))
        world.receive(.boot(osds[0].boot), from: osds[0].session)
        #expect(world.map.isUp(osds[0].id) && world.map.osds[osds[0].id]?.isRestarted == true)
    }

    @Test func longDownOSDIsMarkedOutAndBackInAtBoot() throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        var gone = osds[2]
        func record() throws -> OSDRecord { try #require(world.map.osds[gone.id]) }
        func goOut() throws {
            world.kill(gone)
            for _ in 0..<61 {
                for osd in osds.prefix(2) { world.receive(osd.statistics(world.map), from: osd.session) }
                world.advance(10_000)
            }
            #expect(try !record().isIn)
            #expect(try record().isAutomaticallyOut)
        }
        func comeBack() throws {
            gone.incarnation += 1
            gone.session = world.open(.osd(gone.id))
            world.receive(.boot(gone.boot), from: gone.session)
            #expect(try record().isUp)
        }
        // It was nearly full, and would be again without its reweight.
        try world.command(client, 1, "osd reweight", ["ids": "2", "weight": "0.5"])
        try goOut()
        try comeBack()
        #expect(try record().reweight == 0x8000)

        // An administrator's change in the meantime is kept.
        try goOut()
        #expect(try world.command(client, 2, "osd in", ["ids": "2"]).message == "marked in osd.2")
        #expect(try record().reweight == 0x8000)
        try goOut()
        try world.command(client, 3, "osd reweight", ["ids": "2", "weight": "0.25"])
        try comeBack()
        #expect(try record().reweight == 0x4000)
        try goOut()
        #expect(try world.command(client, 4, "osd out", ["ids": "2"]).message == "marked out osd.2")
        try comeBack()
        #expect(try !record().isIn)
    }

    @Test func stopIsRefusedUntilPGsAreActive() throws {
        let world = try World()
        for osd in try world.threeUp() { world.receive(osd.leading(world.map, .peering), from: osd.session) }
        let refusal = try world.command(world.open(.client), 1, "osd ok-to-stop", ["ids": "0"])
        #expect(refusal.errno == 16 && refusal.message.hasSuffix(": wait until it is active"), "\(refusal.message)")
    }

    @Test func unsafeStopDestroyAndLostAreRefused() throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        #expect(try world.command(client, 1, "osd ok-to-stop", ["ids": "0"]).errno == 11)
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        #expect(try world.command(client, 2, "osd ok-to-stop", ["ids": "0"]).errno == 0)
        #expect(try world.command(client, 3, "osd ok-to-stop", ["ids": "0 1"]).errno == 16)
        for osd in osds { world.receive(osd.leading(world.map, [.active, .recovering]), from: osd.session) }
        #expect(try world.command(client, 4, "osd ok-to-stop", ["ids": "0"]).errno == 16)
        #expect(try world.command(client, 5, "osd safe-to-destroy", ["ids": "0"]).errno == 16)
        #expect(try world.command(client, 6, "osd safe-to-destroy", ["ids": "9"]).errno == 2)
        #expect(try world.command(client, 7, "osd lost", ["ids": "0"]).errno == 1)
        let sure = ["ids": "2", "yes-i-really-mean-it": "true"]
        #expect(try world.command(client, 8, "osd lost", sure).errno == 16)
        world.kill(osds[2])
        #expect(try world.command(client, 9, "osd lost", sure).errno == 0)
        #expect(world.map.osds[osds[2].id]?.lostAt == world.map.epoch)
    }

    /// Its PGs would continue with older data from other OSDs, as after `osd lost`.
    @Test(arguments: ["osd rm", "osd purge"])
    func removingNeededOSDRequiresConfirmation(_ words: String) throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        world.kill(osds[2])
        for osd in osds.prefix(2) { world.receive(osd.leading(world.map, .down), from: osd.session) }
        let before = world.map.encoded
        let refusal = try world.command(client, 1, words, ["ids": "2"])
        #expect(refusal.errno == 11 && refusal.message.contains("is down"), "\(refusal.message)")
        #expect(refusal.message.contains("--yes-i-really-mean-it") && world.map.encoded == before)
        // The safe advice comes first: three copies never fit on two OSDs, so waiting does not help.
        #expect(refusal.message.prefix { $0 != ";" }.contains("add a new OSD first"), "\(refusal.message)")
        for osd in osds.prefix(2) { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        #expect(try world.command(client, 2, words, ["ids": "2"]).errno == 0)
        #expect(world.map.osds[osds[2].id] == nil)

        world.kill(osds[1])
        #expect(try world.command(client, 3, words, ["ids": "1"]).errno == 11)
        #expect(try world.command(client, 4, words, ["ids": "1", "yes-i-really-mean-it": "true"]).errno == 0)
        #expect(world.map.osds[osds[1].id] == nil)
    }

    /// Only a PG's primary may request an acting set.
    @Test func onlyPrimaryRequestsActingSet() throws {
        let world = try World()
        let osds = try world.threeUp()
        let group = PGID(pool: PoolID(1), seed: 0)
        let placement = world.map.placement(of: group)
        let primary = try #require(osds.first { $0.id == placement.primary })
        let other = try #require(osds.first { $0.id != placement.primary })
        let wanted = Array(placement.acting.reversed())
        let request = ActingRequest(group: group, osds: wanted)
        world.receive(.acting(other.id, incarnation: other.incarnation, [request]), from: other.session)
        #expect(world.map.placement(of: group).acting == placement.acting)
        world.receive(.acting(primary.id, incarnation: primary.incarnation, [request]), from: primary.session)
        #expect(world.map.placement(of: group).acting == wanted && world.map.placement(of: group).up == placement.up)
        world.receive(.alive(other.id, incarnation: other.incarnation, epoch: world.map.epoch), from: other.session)
        #expect(world.map.osds[other.id]?.upThru == world.map.epoch.previous)
    }

    /// An OSD that cannot boot without an administrator gets an error, instead of waiting forever.
    @Test func impossibleBootIsRefusedWithReason() throws {
        let world = try World()
        let osds = try world.threeUp()
        var stranger = osds[0].boot
        stranger.uuid = osds[1].uuid
        stranger.incarnation = 999
        let session = world.open(.osd(osds[0].id), incarnation: 999)
        func refusals() -> [String] {
            world.sent.compactMap { to, message in
                if to == session, case .bootRefused(let reason) = message { reason } else { nil }
            }
        }
        world.receive(.boot(stranger), from: session)
        #expect(refusals().count == 1 && world.map.osds[osds[0].id]?.incarnation == osds[0].incarnation)
        stranger.id = OSDID(0)
        world.kill(osds[0])
        let admin = world.open(.client)
        try world.command(admin, 1, "osd purge", ["ids": "0", "yes-i-really-mean-it": "true"])
        world.receive(.boot(stranger), from: session)
        #expect(refusals().count == 2 && world.map.osds[OSDID(0)] == nil)
    }

    /// A replaced incarnation cannot report failures: its report would count for its successor.
    @Test func replacedIncarnationCannotReportFailures() throws {
        let world = try World()
        let osds = try world.threeUp()
        var newer = osds[0]
        newer.incarnation = 999
        newer.session = world.open(.osd(osds[0].id), incarnation: 999)
        world.receive(.boot(newer.boot), from: newer.session)
        #expect(world.map.osds[osds[0].id]?.incarnation == 999 && world.map.isUp(osds[0].id))
        world.core.sessionInterrupted(osds[2].session)
        world.receive(osds[0].failure(of: osds[2]), from: osds[0].session)
        #expect(world.map.isUp(osds[2].id))
        world.receive(newer.failure(of: osds[2]), from: newer.session)
        #expect(!world.map.isUp(osds[2].id))
    }
}
