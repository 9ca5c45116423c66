import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Runtime settings of daemons.
@Suite struct SettingTests {
    /// The settings that were last sent to a session.
    private func lastSent(_ session: SessionID, _ world: World) -> [String: String]? {
        for (to, message) in world.sent.reversed() where to == session {
            if case .settings(let settings) = message { return settings.values }
        }
        return nil
    }

    private func set(_ world: World, _ who: String, _ name: String, _ value: String) throws -> CommandReply {
        let client = world.open(.client, incarnation: 5000 + UInt64(world.sent.count))
        return try world.command(client, 1, "config set", ["who": who, "name": name, "value": value])
    }

    @Test func subscriberGetsEveryChange() throws {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds.dropLast() { try world.command(osd.session, 1, "config follow") }
        #expect(lastSent(osds[0].session, world) == [:])
        #expect(try set(world, "osd", "osd_max_backfills", "3").errno == 0)
        #expect(try set(world, "osd.1", "osd_max_backfills", "5").errno == 0)
        #expect(try set(world, "global", "log_level", "info").errno == 0)
        // An OSD gets neither the settings of other daemons nor those that it does not use.
        #expect(try set(world, "mon", "mon_clock_drift_allowed", "9").errno == 0)
        #expect(try set(world, "global", "rbd_qos_iops_limit", "9").errno == 0)
        #expect(lastSent(osds[0].session, world) == ["osd_max_backfills": "3", "log_level": "info"])
        #expect(lastSent(osds[1].session, world) == ["osd_max_backfills": "5", "log_level": "info"])
        #expect(lastSent(osds[2].session, world) == nil, "older programs end their session at what they do not know")
        let client = world.open(.client)
        try world.command(client, 1, "config follow")
        #expect(lastSent(client, world) == ["rbd_qos_iops_limit": "9"])
        try world.command(client, 2, "config rm", ["who": "osd.1", "name": "osd_max_backfills"])
        #expect(lastSent(osds[1].session, world)?["osd_max_backfills"] == "3")
    }

    /// Without keys, a client cannot prove its identity.
    @Test func perClientSettingsNeedAuthentication() throws {
        let world = try World()
        let reply = try set(world, "client.vms", "rbd_qos_iops_limit", "9")
        #expect(reply.errno == EINVAL && reply.message.contains("for client"), "\(reply.message)")
        #expect(try set(world, "client", "rbd_qos_iops_limit", "50").errno == 0)
        let first = world.open(.client)
        try world.command(first, 1, "auth prepare")
        try world.command(first, 2, "auth require")
        let administrator = world.open(.client, incarnation: 8, as: "client.admin")
        let arguments = ["who": "client.vms", "name": "rbd_qos_iops_limit", "value": "9"]
        #expect(try world.command(administrator, 1, "config set", arguments).errno == 0)
        for (number, name, limit) in [(9, "client.vms", "9"), (10, "client.web", "50")] {
            let client = world.open(.client, incarnation: UInt64(number), as: name)
            try world.command(client, 1, "config follow")
            #expect(lastSent(client, world) == ["rbd_qos_iops_limit": limit], "\(name)")
        }
    }

    /// Settings are committed like epochs, and survive a restart.
    @Test func settingsSurviveRestart() throws {
        let world = try World()
        _ = try set(world, "osd", "osd_max_scrubs", "2")
        try world.restart()
        let client = world.open(.client)
        let value = try world.command(client, 1, "config get", ["who": "osd.7", "key": "osd_max_scrubs"])
        #expect(String(value.output) == "\"2\"")
        let standard = try world.command(client, 2, "config get", ["who": "mon", "key": "mon_osd_down_out_interval"])
        #expect(String(standard.output) == "\"600\"")
        let dump = try [SettingReport](json: try world.command(client, 3, "config dump").output)
        #expect(dump.map { "\($0.section) \($0.name) \($0.value)" } == ["osd osd_max_scrubs 2"])
    }

    @Test(
        arguments: [
            ("osd", "osd_max_backfill", "1", ENOENT, "the nearest is 'osd_max_backfills'"),
            ("osd", "osd_max_backfills", "0", EINVAL, "from 1 to 256"),
            ("osd", "log_level", "loud", EINVAL, "one of error, warning"),
            ("mon", "osd_max_backfills", "1", EINVAL, "set it for osd or global"),
            ("mon.a", "mon_clock_drift_allowed", "1", EINVAL, "for mon"),
            ("osd.x", "osd_max_backfills", "1", EINVAL, "osd.N"),
            ("mgr", "log_level", "info", EINVAL, "set it for osd"),
            ("mds", "log_level", "info", EINVAL, "osd.N"),
            ("client", "rbd_qos_bps_limit", "fast", EINVAL, "K, M, G or T"),
        ] as [(String, String, String, Int32, String)])
    func invalidArgumentsAreRejected(
        _ who: String, _ name: String, _ value: String, _ errno: Int32, _ part: String
    ) throws {
        let world = try World()
        let reply = try set(world, who, name, value)
        #expect(reply.errno == errno && reply.message.contains(part), "\(reply.message)")
        #expect(world.map.epoch == Epoch(1))
    }

    @Test func monitorsApplySettingsAtOnce() throws {
        let world = try World()
        let osds = try world.threeUp()
        _ = try set(world, "mon", "mon_osd_down_out_interval", "30")
        world.kill(osds[2])
        world.receive(osds[0].statistics(world.map), from: osds[0].session)
        #expect(world.map.osds[OSDID(2)]?.isUp == false && world.map.osds[OSDID(2)]?.isIn == true)
        for _ in 0..<8 {
            world.advance(5000)
            for osd in osds.dropLast() { world.receive(osd.statistics(world.map), from: osd.session) }
        }
        #expect(world.map.osds[OSDID(2)]?.isIn == false)
        _ = try set(world, "mon", "mon_max_pg_per_osd", "100")
        let client = world.open(.client)
        let reply = try world.command(client, 1, "pool create", ["pool": "p", "pg_num": "128"])
        #expect(reply.errno == ERANGE && reply.message.contains("the limit is 100"))
    }
}
