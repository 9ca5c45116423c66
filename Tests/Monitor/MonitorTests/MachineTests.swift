import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Which CRUSH host gets the new OSDs of a machine.
@Suite struct MachineTests {
    private let world: World

    init() throws { world = try World(failureDomain: .host) }

    /// Registers a disk as the daemons of a machine do; returns the OSD's host.
    private func register(_ machine: String, host: String? = nil) throws -> String {
        let disk = UInt64(world.map.osds.count)
        let uuid = UniqueID(high: 0xabc0_0000_0000_4000, low: 0x8000_0000_0000_0000 | disk)
        var arguments = ["uuid": uuid.description, "machine": machine, "weight": "1"]
        arguments["host"] = host
        let reply = try world.command(world.open(.client, incarnation: 50_000 + disk), 1, "osd new", arguments)
        let osd = OSDID(try #require(Int32(String(reply.output)), "\(reply.message)"))
        return world.map.crush.parents(of: .init(osd)).map(\.name).joined(separator: " ")
    }

    /// Restarts an OSD that an older version registered under the machine's name up to the first dot.
    private func restartOld(host: String, on machine: String) throws {
        let osd = try world.newOSD(host: host)
        world.receive(.boot(osd.boot), from: osd.session)
        var statistics = OSDStatistics(
            id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 1, used: 0, groups: [])
        statistics.machine = machine
        world.receive(.statistics(statistics), from: osd.session)
        #expect(world.map.osds[osd.id]?.machine == machine)
    }

    @Test func everyMachineIsAHost() throws {
        let machines = ["10.0.0.5", "10.0.0.10", "10.0.0.12", "node1.dc1.example", "node1.dc2.example", "node1"]
        for machine in machines {
            #expect(try register(machine) == machine)
            #expect(try register(machine) == machine)
        }
        let pool = try #require(world.map.pool(named: "rbd"))
        var map = world.map
        for osd in map.osdsInOrder.map(\.id) { map.osds[osd]?.isUp = true }
        for placement in map.placements(of: pool) { #expect(Set(placement.up.map { $0.rawValue / 2 }).count == 3) }
    }

    @Test func existingHostKeepsItsName() throws {
        try restartOld(host: "node1", on: "node1.dc1.example")
        try restartOld(host: "10", on: "10.0.0.5")
        #expect(try register("node1.dc1.example") == "node1")
        #expect(try register("node1.dc2.example") == "node1.dc2.example")
        #expect(try register("10.0.0.10") == "10.0.0.10")
        #expect(try register("10.0.0.5") == "10")
    }

    /// Until an OSD of a host has restarted, the first machine with a matching name gets that host.
    @Test func unclaimedHostGoesToFirstMatchingMachine() throws {
        _ = try world.newOSD(host: "node1")
        try world.command(world.open(.client), 1, "osd crush add-bucket", ["name": "node2", "type": "host"])
        for machine in ["node1", "node2"] {
            #expect(try register("\(machine).dc1.example") == machine)
            #expect(try register("\(machine).dc2.example") == "\(machine).dc2.example")
            #expect(try register("\(machine).dc1.example") == machine)
        }
    }

    @Test func explicitHostTakesPrecedence() throws {
        #expect(try register("node1.example", host: "shelf-3") == "shelf-3")
        #expect(try register("node1.example") == "shelf-3", "one machine is one host")
        #expect(try register("node1.example", host: "shelf-4") == "shelf-4")
        #expect(try register("node1.example") == "node1.example")
        // A disk of another machine in a host does not claim that host.
        try restartOld(host: "node2", on: "node9.example")
        #expect(try register("node2.example") == "node2")
    }
}
