import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The cluster log.
@Suite struct ClusterLogTests {
    private func log(_ world: World, _ arguments: [String: String] = [:]) throws -> [LogReport] {
        let client = world.open(.client, incarnation: 8000 + UInt64(world.sent.count))
        return try [LogReport](json: try world.command(client, 1, "log last", arguments).output)
    }

    @Test func osdStateChangesAreLogged() throws {
        let world = try World()
        let osds = try world.threeUp()
        world.kill(osds[2])
        let lines = try log(world)
        #expect(lines.prefix(3).map(\.message).allSatisfy { $0.contains(" is up in epoch ") })
        #expect(lines.last?.message.hasPrefix("osd.2 is marked down in epoch ") == true)
        #expect(lines.last?.priority == "[WRN]" && lines.map(\.seq) == Array(0..<4))
        #expect(try log(world, ["num": "1", "level": "warn"]) == lines.suffix(1))
        try world.restart()
        #expect(try log(world) == lines)
    }

    @Test func healthChangesAreLogged() throws {
        let world = try World()
        let osds = try world.threeUp()
        func pass() {
            for _ in 0..<3 {
                world.advance(2500)
                for osd in osds where world.map.isUp(osd.id) {
                    world.receive(osd.leading(world.map, .activeClean), from: osd.session)
                }
            }
        }
        for _ in 0..<3 { pass() }
        world.kill(osds[2])
        pass()
        #expect(try log(world).contains { $0.message == "Health check failed: 1 osds down (OSD_DOWN)" })
        world.receive(.boot(osds[2].boot), from: osds[2].session)
        for _ in 0..<2 { pass() }
        let lines = try log(world).map(\.message)
        #expect(lines.contains("Health check cleared: OSD_DOWN (was: 1 osds down)"))
        #expect(lines.last == "Cluster is now healthy")
        // If no other epoch carries the lines, they get an epoch of their own.
        let epoch = world.map.epoch
        for _ in 0..<10 { pass() }
        #expect(world.map.epoch == epoch.next)
        try world.restart()
        #expect(try log(world).map(\.message) == lines)
    }

    @Test func auditLogOmitsSecrets() throws {
        let world = try World()
        let client = world.open(.client)
        try world.command(client, 1, "pool create", ["pool": "vms", "pg_num": "8"])
        try world.command(client, 2, "pool create", ["pool": "vms", "pg_num": "8"])
        try world.command(client, 3, "osd pool selfmanaged-snap create", ["pool": "vms"])
        let uuid = UniqueID(high: 0x4000, low: 2 << 62)
        let key = try #require(Secret(Bytes(repeating: 7, count: Secret.standardSize))?.text)
        let machine = ["uuid": uuid.description, "host": "pearl", "weight": "1", "key": key]
        #expect(try world.command(client, 4, "osd new", machine).errno == 0)
        try world.command(client, 5, "log", ["logtext": "the disks of pearl are replaced"])
        let audit = try log(world, ["channel": "audit"]).map(\.message)
        #expect(audit[0] == "from='client' cmd='osd pool create pg_num=8 pool=vms': pool 'vms' created")
        #expect(audit.contains { $0.contains("osd new") } && !audit.contains { $0.contains(key) })
        #expect(!audit.contains { $0.contains("selfmanaged") })
        #expect(try log(world).last?.message == "the disks of pearl are replaced")
    }

    @Test func oldestLinesAreDropped() throws {
        let world = try World()
        let client = world.open(.client)
        for number in 0..<520 { try world.command(client, UInt64(number + 1), "log", ["logtext": "line \(number)"]) }
        let lines = try log(world, ["num": "1000"])
        #expect(lines.count == 500 && lines.first?.message == "line 20" && lines.last?.message == "line 519")
        let long = try world.command(client, 1000, "log", ["logtext": String(repeating: "x", count: 2000)])
        #expect(long.errno == EINVAL)
        #expect(
            try world.command(client, 1001, "log last", ["channel": "dmesg"]).message.contains("cluster, audit or *"))
    }
}
