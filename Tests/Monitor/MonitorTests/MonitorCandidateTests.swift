import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// Monitors of hosts that have joined become voters automatically.
@Suite struct MonitorCandidateTests {
    /// A cluster whose first monitor is the only voter.
    private func alone() throws -> World {
        let world = try World()
        world.monitors = [member("a", 1, decides: true)]
        return world
    }

    private func member(
        _ name: String, _ number: UInt32, host: UInt32? = nil, decides: Bool = false, isReady: Bool = true
    ) -> QuorumMember {
        let record = MonitorRecord(
            number: number, name: name, endpoint: Endpoint(host: "10.0.0.\(host ?? number)", port: 6789))
        return QuorumMember(record, decides: decides, isHere: isReady, leads: number == 1)
    }

    /// Registers a monitor that is to become a voter automatically.
    private func prime(_ world: World, _ name: String, always: Bool = false) throws -> CommandReply {
        let session = world.open(.client, incarnation: world.nowMilliseconds + UInt64(world.sent.count))
        return try world.command(session, 1, "auth volunteer", ["name": name, "always": "\(always)"])
    }

    /// The name that a host's monitor gets. It sends its address, unless `host` is nil, as with older releases.
    private func name(_ world: World, _ wanted: String, host: UInt32?) throws -> String? {
        let session = world.open(.client, incarnation: world.nowMilliseconds + UInt64(world.sent.count))
        try world.command(session, 1, "auth prepare")  // The name comes with the key.
        let arguments = ["name": wanted, "address": host.map { "10.0.0.\($0):6789" }].compactMapValues { $0 }
        let reply = try world.command(session, 2, "auth volunteer", arguments)
        return try BootstrapState(decoding: reply.output).key?.name.text
    }

    /// Makes the monitors in the map the voters, and returns their names.
    private func deciding(_ world: World) -> [String] {
        world.advance(1000)
        let members = world.map.monitors
        if !members.isEmpty {
            for index in world.monitors.indices {
                world.monitors[index].isMember = members.contains(world.monitors[index].monitor)
            }
            world.monitors.removeAll { !$0.isMember && !$0.isReady }
        }
        return members.map(\.name)
    }

    @Test func votersGrowToThreeThenFive() throws {
        let world = try alone()
        var before = 0
        // The map lists the only voter once there is a follower.
        for (number, expected) in [(2, 1), (3, 3), (4, 3), (5, 5), (6, 5)] {
            #expect(try prime(world, "host\(number)", always: true).errno == 0)
            #expect(deciding(world).count == before, "host \(number) is not here yet")
            world.monitors.append(member("host\(number)", UInt32(number)))
            #expect(deciding(world).count == expected, "with \(number) hosts")
            before = expected
        }
        #expect(try prime(world, "host7").errno == 17, "nobody needs more")
    }

    @Test func manuallyStartedMonitorIsNotAdded() throws {
        let world = try alone()
        world.monitors += [member("b", 2), member("c", 3)]
        #expect(deciding(world).isEmpty)
    }

    /// An administrator has removed the monitor, so it must not be added again.
    @Test func removedMonitorIsNotAddedAgain() throws {
        let world = try alone()
        for number in 2...3 {
            _ = try prime(world, "host\(number)")
            world.monitors.append(member("host\(number)", UInt32(number)))
        }
        #expect(deciding(world) == ["a", "host2", "host3"])
        let session = world.open(.client, incarnation: 1)
        #expect(try world.command(session, 1, "mon rm", ["names": "host2 host3"]).errno == 0)
        #expect(deciding(world) == ["a"])
        #expect(deciding(world) == ["a"])
    }

    @Test func hostWithNewDiskReplacesItsOldMonitor() throws {
        let world = try alone()
        for number in 2...3 {
            _ = try prime(world, "host\(number)")
            world.monitors.append(member("host\(number)", UInt32(number)))
        }
        #expect(deciding(world).count == 3)
        world.monitors[2].isReady = false
        _ = try prime(world, "host3")
        world.monitors.append(member("host3", 9))
        #expect(deciding(world) == ["a", "host2", "host3"])
        #expect(world.map.monitors.map(\.number) == [1, 2, 9])
        // The first monitor had another name.
        world.monitors[0].isReady = false
        _ = try prime(world, "host1")
        world.monitors.append(member("host1", 10, host: 1))
        #expect(deciding(world) == ["host2", "host3", "host1"])
    }

    /// Machines that were cloned are all called `debian`.
    @Test func hostsWithSameNameGetDistinctMonitors() throws {
        let world = try alone()
        #expect(try name(world, "debian", host: 2) == "mon.debian")
        #expect(try name(world, "debian", host: 3) == "mon.debian-2", "both join at the same moment")
        #expect(try name(world, "debian", host: 2) == "mon.debian", "it was killed while it joined")
        #expect(try name(world, "debian", host: 3) == "mon.debian-2")
        world.monitors += [member("debian", 2), member("debian-2", 3)]
        #expect(deciding(world) == ["a", "debian", "debian-2"])

        world.monitors[1].isReady = false
        #expect(try name(world, "debian", host: 4) == "mon.debian-3", "the first of them is away")
        world.monitors.append(member("debian-3", 4))
        #expect(deciding(world) == ["a", "debian", "debian-2"])
        #expect(try name(world, "debian", host: 2) == "mon.debian", "it has lost its disk")
        world.monitors.append(member("debian", 9, host: 2))
        #expect(deciding(world) == ["a", "debian-2", "debian"])
    }

    @Test func joinWithoutAddressReusesNameOnlyOfAbsentMonitor() throws {
        let world = try alone()
        world.monitors += [member("host2", 2, decides: true), member("host3", 3, decides: true, isReady: false)]
        #expect(try name(world, "host2", host: nil) == "mon.host2-2")
        #expect(try name(world, "host3", host: nil) == "mon.host3")
        #expect(try name(world, "host3", host: nil) == "mon.host3", "it was killed while it joined")
    }
}
