import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Muted health checks.
@Suite struct MuteTests {
    /// Three OSDs, of which one is down.
    private func oneDown() throws -> (world: World, osds: [TestOSD], client: SessionID) {
        let world = try World()
        let osds = try world.threeUp()
        world.kill(osds[2])
        return (world, osds, world.open(.client))
    }

    private func health(_ world: World) throws -> HealthReport {
        let client = world.open(.client, incarnation: 7000 + UInt64(world.sent.count))
        return try HealthReport(json: try world.command(client, 1, "health").output)
    }

    /// Advances the time while the OSDs that are up keep reporting.
    private func pass(_ seconds: Int, _ world: World, _ osds: [TestOSD]) {
        for _ in 0..<(seconds / 5) {
            world.advance(5000)
            for osd in osds where world.map.isUp(osd.id) {
                world.receive(osd.statistics(world.map), from: osd.session)
            }
        }
    }

    @Test func mutedCheckIsIgnoredUntilMuteExpires() throws {
        let (world, osds, client) = try oneDown()
        for code in ["OSD_DOWN", "PG_AVAILABILITY", "PG_DEGRADED"] {
            #expect(
                try world.command(client, 1 + UInt64(code.count), "health mute", ["code": code, "ttl": "1m"]).errno == 0
            )
        }
        let muted = try health(world)
        #expect(muted.status == .ok && muted.checks["OSD_DOWN"]?.muted == true)
        #expect(muted.text.hasPrefix("HEALTH_OK (muted: OSD_DOWN PG_AVAILABILITY PG_DEGRADED)\n"))
        #expect(muted.text.contains("(MUTED ttl 1 min 0 s) [WRN] OSD_DOWN: 1 osds down"))
        pass(70, world, osds)
        let later = try health(world)
        #expect(later.status == .warning && later.mutes == [])
    }

    @Test func wrongClockOfTheOnlyMonitorExpiresNothing() throws {
        let (world, osds, client) = try oneDown()
        func run(seconds: Int) {
            for _ in 0..<seconds {
                for osd in osds.prefix(2) {
                    var statistics = OSDStatistics(
                        id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 1 << 30, used: 0,
                        groups: [])
                    statistics.wallSeconds = world.wallSeconds - world.clockError
                    world.receive(.statistics(statistics), from: osd.session)
                }
                world.advance(1000)
            }
        }
        try world.command(client, 1, "health mute", ["code": "OSD_DOWN", "ttl": "1m"])
        try world.command(client, 2, "osd blocklist add", ["client": "ff", "expire": "60"])
        run(seconds: 5)
        world.clockError = 7200
        run(seconds: 40)
        #expect(try world.map.blocklist.count == 1 && health(world).checks["OSD_DOWN"]?.muted == true)
        run(seconds: 30)
        #expect(try world.map.blocklist.isEmpty && health(world).mutes == [])
    }

    @Test func worseningCheckIsUnmuted() throws {
        let (world, osds, client) = try oneDown()
        try world.command(client, 1, "health mute", ["code": "OSD_DOWN"])
        #expect(try health(world).checks["OSD_DOWN"]?.muted == true)
        world.kill(osds[1])
        #expect(try health(world).checks["OSD_DOWN"]?.muted == false)
    }

    /// Without --sticky, a mute ends when its check clears.
    @Test(arguments: [true, false]) func muteEndsWhenCheckClearsUnlessSticky(_ isSticky: Bool) throws {
        let (world, osds, client) = try oneDown()
        try world.command(client, 1, "health mute", ["code": "OSD_DOWN", "sticky": isSticky ? "true" : "false"])
        world.receive(.boot(osds[2].boot), from: osds[2].session)
        pass(30, world, osds)
        world.kill(osds[2])
        #expect((try health(world).checks["OSD_DOWN"]?.muted == true) == isSticky)
        try world.command(client, 2, "health unmute")
        #expect(try health(world).checks["OSD_DOWN"]?.muted == false)
    }

    @Test(
        arguments: [
            (["code": "OSD_FULL"], ENOENT, "--sticky"), (["code": "osd down"], EINVAL, "`health detail`"),
            (["code": "OSD_DOWN", "ttl": "soon"], EINVAL, "h, d or w"),
            (["code": "OSD_DOWN", "ttl": "99999999999999999999w"], EINVAL, "duration"),
        ] as [([String: String], Int32, String)])
    func invalidArgumentsAreRejected(_ arguments: [String: String], _ errno: Int32, _ part: String) throws {
        let (world, _, client) = try oneDown()
        let reply = try world.command(client, 1, "health mute", arguments)
        #expect(reply.errno == errno && reply.message.contains(part), "\(reply.message)")
    }
}
