import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Administrative commands for several monitors.
@Suite struct QuorumCommandTests {
    private func member(
        _ name: String, decides: Bool = true, isHere: Bool = true, ahead: Int64 = 0
    ) -> QuorumMember {
        let number = UInt32(name.utf8.first ?? 0) - 96
        let endpoint = Endpoint(host: "127.0.0.1", port: 6788 + UInt16(number))
        return QuorumMember(
            MonitorRecord(number: number, name: name, endpoint: endpoint), decides: decides, isHere: isHere,
            leads: name == "a", clockSkew: ahead, release: "1.\(number)")
    }

    private func health(_ monitors: [QuorumMember]) throws -> HealthReport {
        let world = try World()
        world.monitors = monitors
        return try HealthReport(json: try world.command(world.open(.client), 1, "health").output)
    }

    @Test func votersAreListed() throws {
        let world = try World()
        let client = world.open(.client)
        let alone = try QuorumReport(json: try world.command(client, 1, "mon dump").output)
        #expect(alone.mons.map(\.name) == ["a"] && alone.quorum == [0] && alone.quorumLeaderName == "a")
        world.monitors = [member("a"), member("b"), member("c", isHere: false), member("d", decides: false)]
        let dump = try QuorumReport(json: try world.command(client, 2, "mon dump").output)
        #expect(dump.mons.map(\.name) == ["a", "b", "c"] && dump.mons.map(\.rank) == [0, 1, 2])
        #expect(dump.quorum == [0, 1] && dump.candidates.map(\.name) == ["d"] && dump.candidates[0].rank == -1)
        #expect(
            dump.text == """
                epoch 1
                fsid \(World.cluster)
                0: 127.0.0.1:6789 mon.a
                1: 127.0.0.1:6790 mon.b
                2: 127.0.0.1:6791 mon.c (not connected)
                mon.d at 127.0.0.1:6792 is ready to get a vote: `nacre mon add d`
                """)
        #expect(try world.command(client, 6, "mon dump", ["epoch": "1"]).errno == 0)
        #expect(try world.command(client, 7, "mon dump", ["epoch": "2"]).errno == ENOENT)
        let status = try QuorumStatus(json: try world.command(client, 3, "quorum_status").output)
        #expect(status.quorumNames == ["a", "b"] && status.quorumLeaderName == "a" && status.monmap == dump)
        let stat = try [MonitorReport](json: try world.command(client, 4, "mon stat").output)
        #expect(stat.map(\.name) == ["a", "b", "c"] && stat.map(\.isHere) == [true, true, false])
        let versions = try VersionCounts(json: try world.command(client, 5, "versions").output)
        #expect(versions.text.contains("\"1.1\": 1") && versions.text.contains("\"1.2\": 1"))
        #expect(!versions.text.contains("1.3"))
        #expect(versions.text.contains("mon.a") && versions.text.contains("mon.b"))
    }

    /// Neither knows what the other has promised.
    @Test func monitorAndItsCloneDoNotVote() throws {
        let network = try MonitorNetwork(["a", "b", "c"])
        try #require(network.run(atMost: 4000) { network.leader == "a" } != nil)
        try network.copy("b", to: "d")
        try network.start("d")
        network.run(3000)
        let health = try HealthReport(json: try network.command("health detail", at: ["a"]).output)
        #expect(
            health.checks["MON_DOWN"]?.detail.map(\.message) == [
                "mon.b runs at 127.0.0.1:100 and 127.0.0.1:98 and has no vote (out of quorum): stop the copy"
            ])
        network.kill("c")
        network.run(3000)
        #expect(throws: WireError.self) { try network.command("status", at: ["a"], within: 5000) }
        network.kill("d")
        #expect(try network.command("pool create", ["pool": "new", "pg_num": "1"], at: ["a", "b"]).errno == 0)
    }

    @Test func downMonitorIsReported() throws {
        let down = try #require(
            try health([member("a"), member("b"), member("c", isHere: false)]).checks["MON_DOWN"])
        #expect(down.severity == .warning && down.summary.message == "1/3 mons down, quorum a,b")
        #expect(down.detail.map(\.message) == ["mon.c at 127.0.0.1:6791 is down (out of quorum)"])
        let names = try health([member("a"), member("b"), member("c"), member("d", decides: false)]).checks.keys
        #expect(!names.contains { $0.hasPrefix("MON_") })
    }

    /// The leader's clock is as likely to be wrong as any.
    @Test(
        arguments: [
            ([0, 1, 3600], ["mon.c: its clock is 3599 s ahead, 5 s are allowed"]),
            ([0, 3600, 3601], ["mon.a: its clock is 3600 s behind, 5 s are allowed"]),
            ([0, -100], ["mon.b: its clock is 100 s behind, 5 s are allowed"]),
            ([0, 5, -5], []), ([0, .min, .max], nil),
        ] as [([Int64], [String]?)])
    func clockSkewIsReported(_ ahead: [Int64], _ lines: [String]?) throws {
        let monitors = zip(["a", "b", "c"], ahead).map { member($0, ahead: $1) }
        let found = try health(monitors).checks["MON_CLOCK_SKEW"]?.detail.map(\.message) ?? []
        if let lines { #expect(found == lines) } else { #expect(found.count == 2) }
    }

    @Test func evenMonitorCountIsReported() throws {
        let two = try health([member("a"), member("b")]).checks["MON_EVEN"]
        #expect(two?.summary.message == "2 monitors vote, and none of them may fail" && two?.advice != nil)
        let four = try health(["a", "b", "c", "d"].map { member($0) }).checks["MON_EVEN"]
        #expect(four?.summary.message == "4 monitors vote, and only 1 may fail, as with 3")
    }

    @Test(
        arguments: [
            ("mon add", "x", ENOENT, "there are d"), ("mon add", "10.0.0.1:6789", EINVAL, "give only names"),
            ("mon rm", "x", ENOENT, "`mon dump`"), ("mon rm", "a b c", EBUSY, "`mon add`"),
            ("mon rm", "a b", EBUSY, "start c"),
        ] as [(String, String, Int32, String)])
    func badNamesAreRefused(_ words: String, _ names: String, _ errno: Int32, _ part: String) throws {
        let world = try World()
        world.monitors = [member("a"), member("b"), member("c", isHere: false), member("d", decides: false)]
        let reply = try world.command(world.open(.client), 1, words, ["names": names])
        #expect(reply.errno == errno && reply.message.contains(part), "\(reply.message)")
        #expect(world.map.monitors.isEmpty)
    }

    @Test func monitorsAreAddedAndRemoved() throws {
        let world = try World()
        let client = world.open(.client)
        world.monitors = [member("a"), member("b", decides: false), member("c", decides: false)]
        let added = try world.command(client, 1, "mon add", ["names": "mon.b c"])
        #expect(added.message == "added mon.b, mon.c: 3 monitors decide")
        #expect(world.map.monitors.map(\.name) == ["a", "b", "c"])
        world.monitors = ["a", "b", "c"].map { member($0) }
        #expect(try world.command(client, 2, "mon add", ["names": "b"]).message.hasPrefix("decide already: mon.b"))
        let removed = try world.command(client, 3, "mon rm", ["names": "c b"])
        #expect(removed.message == "removed mon.c, mon.b: one monitor decides")
        #expect(world.map.monitors.map(\.name) == ["a"])
        world.monitors = [member("a"), member("b", decides: false)]
        let repeated = try world.command(client, 4, "mon rm", ["names": "b"])
        #expect(repeated.errno == 0 && repeated.message == "removed already: mon.b: one monitor decides")
    }
}
