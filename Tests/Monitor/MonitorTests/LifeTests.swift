import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// Failure detection when events arrive in an unlucky order.
@Suite struct LifeTests {
    /// Reports that were queued during the pause arrive before the tick that detects it.
    @Test func pausedMonitorMarksNoOSDDown() throws {
        let world = try World()
        let osds = try world.threeUp()
        world.nowMilliseconds += 30_000
        let failure = OSDFailure(
            reporter: osds[0].id, target: osds[2].id, incarnation: osds[2].incarnation,
            evidence: .silent(milliseconds: 6000))
        world.receive(.failure(failure), from: osds[0].session)
        world.advance(100)
        #expect(osds.allSatisfy { world.map.isUp($0.id) })
    }

    private func silentHost(of target: TestOSD, by reporter: TestOSD) -> OSDFailure {
        var failure = OSDFailure(
            reporter: reporter.id, target: target.id, incarnation: target.incarnation,
            evidence: .silent(milliseconds: 1000))
        failure.isHostSilent = true
        return failure
    }

    /// Reports that waited in a queue arrive together. Those of separate outages are far apart.
    @Test(arguments: [0, 200, 1500] as [UInt64], [false, true])
    func silentHostCountsOnlyWhileReportsKeepComing(interval: UInt64, isWithdrawn: Bool) throws {
        let world = try World()
        let osds = try world.threeUp()
        for _ in 0..<3 {
            for osd in osds[...1] { world.receive(.failure(silentHost(of: osds[2], by: osd)), from: osd.session) }
            if isWithdrawn {
                world.receive(.failureWithdrawn(silentHost(of: osds[2], by: osds[0])), from: osds[0].session)
            }
            world.advance(interval)
        }
        #expect(world.map.isUp(osds[2].id) == (interval != 200 || isWithdrawn))
        // Its leases must be waited out.
        #expect(world.map.osds[osds[2].id]?.isKnownDead == false)
    }

    @Test func deadHostTimeoutIsOnlyGlobal() throws {
        let world = try World()
        let arguments = ["who": "mon", "name": "dead_host_timeout", "value": "2"]
        let reply = try world.command(world.open(.client), 1, "config set", arguments)
        #expect(reply.errno != 0 && reply.message.hasSuffix("set dead_host_timeout for global"))
    }

    @Test func sessionLossDuringBootCommitMarksOSDDown() throws {
        let world = try World()
        let osd = try world.newOSD()
        world.commitsAtOnce = false
        world.receive(.boot(osd.boot), from: osd.session)
        world.core.sessionInterrupted(osd.session)
        world.commitsAtOnce = true
        try world.commit()
        #expect(world.map.isUp(osd.id))
        world.advance(3000)
        #expect(!world.map.isUp(osd.id))
    }

    @Test func closingOldSessionKeepsReconnectedOSDUp() throws {
        let world = try World()
        let osd = try world.threeUp()[0]
        world.core.sessionInterrupted(osd.session)
        let session = world.open(.osd(osd.id))
        world.receive(osd.statistics(world.map), from: session)
        world.core.sessionClosed(osd.session)
        world.advance(3000)
        #expect(world.map.isUp(osd.id))
        world.core.sessionClosed(session)
        world.advance(3000)
        #expect(!world.map.isUp(osd.id))
    }

    @Test func osdThatReportedAgainStaysUpWhenNodownEnds() throws {
        let world = try World()
        let osds = try world.threeUp()
        let client = world.open(.client)
        try world.command(client, 1, "osd set", ["key": "nodown"])
        world.receive(osds[0].failure(of: osds[2]), from: osds[0].session)
        world.receive(osds[2].statistics(world.map), from: osds[2].session)
        try world.command(client, 2, "osd unset", ["key": "nodown"])
        world.advance(100)
        #expect(world.map.isUp(osds[2].id))
    }
}
