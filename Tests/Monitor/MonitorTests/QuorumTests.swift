import ClusterMap
import Conditions
import KeyValueStore
import Monitor
import Protocol
import Testing
import Wire

/// Forwarding and failover among several monitors, without I/O.
@Suite struct QuorumTests {
    private func three() throws -> MonitorNetwork {
        let network = try MonitorNetwork(["a", "b", "c"])
        try #require(network.run(atMost: 4000) { network.leader != nil } != nil)
        return network
    }

    private func pool(_ name: String) -> [String: String] { ["pool": name, "pg_num": "1"] }

    /// Expects that all monitors end up with the same log, and that none has stopped.
    private func expectOneHistory(_ network: MonitorNetwork, of names: [String] = ["a", "b", "c"]) {
        network.run(1000)
        for name in names {
            #expect(network.hosts[name]!.history == network.hosts[names[0]]!.history, "of \(name) and \(names[0])")
            #expect(network.hosts[name]!.stops.isEmpty)
        }
    }

    @Test func newLeaderTakesOverWhenLeaderDies() throws {
        let network = try three()
        #expect(network.leader == "a")
        let subscriber = network.open("c")
        network.hosts["c"]!.monitor!.received(.subscribe(have: .none), from: subscriber)
        #expect(try network.command("pool create", pool("first"), at: ["b"], within: 50).errno == 0)
        network.run(10)
        // The full map and one increment, forwarded from the leader.
        #expect(network.sentToClients[subscriber]?.count == 2)

        network.kill("a")
        #expect(try network.command("pool create", pool("second"), at: ["c"], within: 2000).errno == 0)
        #expect(network.leader == "b")
        // The subscriber must start over with the new leader.
        #expect(network.closed.contains(subscriber))

        try network.start("a")
        network.run(4000)
        // A returning monitor does not take the lead back.
        #expect(network.leader == "b")
        #expect(try network.command("pool get", pool("second"), at: ["a"], within: 50).errno == 0)
        expectOneHistory(network)
    }

    /// An OSD reports all its PGs once per session, even to a monitor that does not know the leader yet.
    @Test func osdReportDuringElectionIsNotLost() throws {
        let network = try three()
        let disk = UniqueID(high: 1, low: 2), id = OSDID(0)
        let new = ["uuid": disk.description, "host": "pearl", "weight": "0.01"]
        #expect(try network.command("osd new", new).errno == 0)
        #expect(try network.command("pool create", pool("first")).errno == 0)
        let boot = OSDBoot(id: id, uuid: disk, incarnation: 5, endpoint: Endpoint(host: "127.0.0.1", port: 6800))
        let first = network.open("b", incarnation: 5, osd: id)
        network.hosts["b"]!.monitor!.received(.boot(boot), from: first)
        network.run(100)
        network.kill("a")
        network.run(atMost: 2000) { network.closed.contains(first) }

        let second = network.open("b", incarnation: 5, osd: id)
        let group = PGID(pool: try #require(network.hosts["b"]!.monitor!.map.pool(named: "first")).id, seed: 0)
        var report = OSDStatistics(
            id: id, incarnation: 5, epoch: network.hosts["b"]!.monitor!.map.epoch, capacity: 1 << 30, used: 0,
            groups: [PGStatistics(group: group, state: .activeClean, waitingFor: [], lastUpdate: .zero)])
        network.hosts["b"]!.monitor!.received(.statistics(report), from: second)
        report.isWhole = false
        report.groups = []
        network.hosts["b"]!.monitor!.received(.statistics(report), from: second)
        #expect(network.leader == nil)
        let dump = try PGDump(json: try network.command("pg dump", at: ["b"]).output)
        #expect(dump.pgStats.map(\.state) == ["active+clean"])
    }

    @Test(arguments: [(["a", "b", "c"], ["a"]), (["a", "b", "c"], ["a", "b", "c"]), (["b"], ["b"])])
    func unreportedPGsAreInactiveOnlyAfterAnOutage(names: [String], restarted: [String]) throws {
        let network = try MonitorNetwork(names)
        try #require(network.run(atMost: 4000) { network.leader != nil } != nil)
        for number: UInt16 in 0..<3 {
            let disk = UniqueID(high: 1, low: UInt64(number)), id = OSDID(.init(number))
            let new = ["uuid": disk.description, "host": "host\(number)", "weight": "0.01"]
            #expect(try network.command("osd new", new).errno == 0)
            let endpoint = Endpoint(host: "127.0.0.1", port: 6800 + number)
            let boot = OSDBoot(id: id, uuid: disk, incarnation: 5, endpoint: endpoint)
            let session = network.open("b", incarnation: 5, osd: id)
            network.hosts["b"]!.monitor!.received(.boot(boot), from: session)
        }
        #expect(try network.command("pool create", pool("first")).errno == 0)
        network.run(500)
        for name in restarted { network.kill(name) }
        network.run(3000)
        for name in restarted { try network.start(name) }
        try #require(network.run(atMost: 8000) { network.leader != nil } != nil)
        let health = try HealthReport(json: try network.command("health", at: ["b"]).output)
        #expect((health.checks["PG_AVAILABILITY"] != nil) == (restarted == names))
    }

    /// A blocklisted client must not write, but the next leader's clock may show that the minute is over.
    @Test(.whenOptimised) func clockSkewDoesNotExpireBlocklistEarly() throws {
        let network = try MonitorNetwork(["a", "b", "c"], ahead: ["b": 300])
        try #require(network.run(atMost: 4000) { network.leader != nil } != nil)
        #expect(network.leader == "a")
        #expect(try network.command("osd blocklist add", ["client": "client.5", "expire": "60"]).errno == 0)
        network.kill("a")
        network.run(5000)
        #expect(network.leader == "b")
        #expect(network.hosts["b"]!.monitor!.map.blocklist.keys.contains(5))
        let health = try network.command("health detail", at: ["b"])
        #expect(String(health.output).contains("MON_CLOCK_SKEW"), "\(health.output)")
        network.run(400_000)
        #expect(network.hosts["b"]!.monitor!.map.blocklist.isEmpty)
    }

    /// The old monitor was heard a moment ago, and must not be mistaken for the new one.
    @Test func monitorWithNewDiskIsAddedAtOnce() throws {
        let network = try three()
        network.kill("b")
        try network.add("b", join: ["a", "c"])
        try network.start("b")
        network.run(20)
        let added = network.run(atMost: 5000) {
            (try? network.command("mon add", ["names": "b"], at: ["a"], within: 100).errno) == 0
        }
        #expect(added != nil)
        #expect(network.hosts["a"]!.monitor!.map.monitors.map(\.number) == [1, 3, 12])
    }

    /// Both ends of the link still reach a majority.
    @Test func flappingLinkDoesNotBlockCommands() throws {
        let network = try three()
        for round in 0..<60 {
            network.cut = round % 2 == 0 ? [["a", "b"], ["b", "a"]] : []
            network.run(UInt64(150 + round * 37 % 700))
            #expect(try network.command("pool create", pool("p\(round)"), at: ["c"], within: 2000).errno == 0)
        }
        network.cut = []
        expectOneHistory(network)
    }

    /// This holds whenever the leader dies, and however the ticks of the others are offset.
    @Test func failoverTakesUnderTwoSeconds() throws {
        for phase in stride(from: 0 as UInt64, to: 200, by: 23) {
            let network = try three()
            network.kill("c")
            network.run(500 + phase)
            try network.start("c")
            network.run(3000 + phase * 7 % 200)
            network.kill("a")
            let begin = network.now
            #expect(try network.command("pool create", pool("first"), at: ["c", "b"]).errno == 0)
            #expect(network.now - begin < 1900, "in phase \(phase)")
        }
    }

    /// A dead follower delays nothing.
    @Test func followerFailureCausesNoDelay() throws {
        let network = try three()
        network.run(1000)
        network.kill("c")
        #expect(try network.command("pool create", pool("first"), at: ["b"], within: 50).errno == 0)
    }

    /// An outage disconnects Ceph's clients, whether or not they have a pending request.
    @Test func monitorWithoutQuorumReportsOutage() throws {
        let network = try three()
        network.run(1000)
        func outage(_ name: String) -> String? { network.hosts[name]?.monitor?.outage }
        #expect(outage("a") == nil && outage("c") == nil)
        network.kill("a")
        network.kill("b")
        network.run(6000)
        #expect(outage("c")?.hasPrefix("no quorum: mon.c does not reach a at ") == true)
        try network.start("a")
        network.run(15_000)
        #expect(outage("c") == nil)
    }

    @Test func monitorWithoutMetricsGivesReason() throws {
        let network = try three()
        network.run(1000)
        func metrics(_ name: String) throws -> String { String(try #require(network.hosts[name]?.monitor).metrics) }
        #expect(try metrics("a").contains("\nceph_health_status "))
        #expect(try metrics("c") == "# mon.c has no metrics of the cluster: only the leading monitor has them\n")
        network.kill("a")
        network.kill("b")
        network.run(3000)
        #expect(try metrics("c") == "# mon.c has no metrics of the cluster: there is no quorum\n")
    }

    @Test func minorityRefusesAndListsMissingMonitors() throws {
        let network = try three()
        network.kill("a")
        network.kill("b")
        let early = network.ask("c", "status")
        try #require(network.run(atMost: 2500) { network.refusal(early) != nil } != nil)
        // From then on, it refuses at once.
        let late = network.ask("c", "pool create", pool("x"))
        try #require(network.run(atMost: 200) { network.refusal(late) != nil } != nil)
        #expect(network.refusal(late) == "no quorum: mon.c does not reach a at 127.0.0.1:97, b at 127.0.0.1:98")
        #expect(network.closed.isSuperset(of: [early, late]))
        try network.start("b")
        #expect(try network.command("pool create", pool("x"), at: ["c"], within: 4000).errno == 0)
    }

    /// A partitioned leader answers nothing, not even reads.
    @Test(.whenOptimised) func partitionedLeaderAnswersNothing() throws {
        let network = try three()
        for other in ["b", "c"] { network.cut.formUnion([["a", other], [other, "a"]]) }
        #expect(try network.command("pool create", pool("new"), at: ["b", "c"], within: 2500).errno == 0)
        let old = network.ask("a", "pool get", ["pool": "new", "var": "size"])
        network.run(3000)
        #expect(network.reply(old) == nil && network.refusal(old)?.contains("no quorum") == true)
        network.cut = []
        #expect(try network.command("pool get", ["pool": "new", "var": "size"], at: ["a"], within: 4000).errno == 0)
        expectOneHistory(network)
    }

    /// The surviving monitors either commit or drop an accepted entry, and all agree on the outcome.
    @Test(arguments: [true, false]) func acceptedEntryIsCommittedAtMostOnce(_ isFound: Bool) throws {
        let network = try three()
        let before = network.hosts["a"]!.monitor!.map.epoch
        // Either only the leader has the entry, or a survivor has it too. No acknowledgement arrives.
        network.cut = isFound ? [["a", "c"], ["b", "a"]] : [["a", "b"], ["a", "c"]]
        let lost = network.ask("a", "pool create", pool("mine"), number: 9)
        network.run(20)
        #expect(network.reply(lost) == nil)
        network.kill("a")
        network.cut = []
        let there = try network.command("pool get", ["pool": "mine", "var": "size"], at: ["b", "c"])
        #expect(there.errno == (isFound ? 0 : 2))
        // The client asks again.
        #expect(try network.command("pool create", pool("mine"), at: ["b"], number: 9).errno == 0)
        #expect(network.hosts["b"]!.monitor!.map.epoch == before.next)
        #expect(try network.command("pool create", pool("other"), at: ["c"]).errno == 0)
        try network.start("a")
        network.run(1000)
        expectOneHistory(network)
        #expect(network.hosts["a"]!.monitor!.map.pools.values.map(\.name).sorted() == ["mine", "other"])
    }

    /// Another monitor takes over when the leader's disk hangs, although its process keeps running.
    @Test func leaderWithHangingDiskIsReplaced() throws {
        let network = try three()
        network.hosts["a"]!.isHanging = true
        #expect(try network.command("pool create", pool("first"), at: ["b"], within: 8000).errno == 0)
        #expect(network.leader == "b")
        network.hosts["a"]!.isHanging = false
        expectOneHistory(network)
    }

    /// This also works with the store of a release that did not log changes of records.
    @Test(arguments: [true, false]) func joiningMonitorLearnsMapsAndRecords(_ isOld: Bool) throws {
        let network = try MonitorNetwork(["a"])
        #expect(try network.command("auth get-or-create", ["entity": "client.x", "caps mon": "allow r"]).errno == 0)
        #expect(try network.command("auth get-or-create", ["entity": "client.y", "caps mon": "allow r"]).errno == 0)
        #expect(try network.command("auth rm", ["entity": "client.x"]).errno == 0)
        #expect(try network.command("pool create", pool("first")).errno == 0)
        if isOld {
            network.kill("a")
            var batch = KeyBatchWriter()
            for key in network.hosts["a"]!.history.keys where String(key).hasPrefix("m/change") { batch.remove(key) }
            try network.hosts["a"]!.store.write([batch.finish()], .durable)
            try network.start("a")
        }
        try network.add("b", join: ["a"])
        try network.start("b")
        #expect(!network.hosts["b"]!.monitor!.hasCurrentRecords)
        network.run(1000)
        #expect(network.hosts["b"]!.monitor!.hasCurrentRecords)
        #expect(network.hosts["b"]!.monitor!.map.encoded == network.hosts["a"]!.monitor!.map.encoded)
        expectOneHistory(network, of: ["a", "b"])
        #expect(network.hosts["b"]!.history.keys.contains { String($0).hasPrefix("m/record/") })
        // It does not vote until it is added.
        #expect(network.leader == "a")
        // It still serves clients like any other monitor.
        #expect(try network.command("pool get", ["pool": "first", "var": "size"], at: ["b"], within: 50).errno == 0)
    }

    @Test func quorumGrowsToThreeAndShrinksToOne() throws {
        let network = try MonitorNetwork(["a"])
        #expect(try network.command("pool create", pool("first")).errno == 0)
        #expect(try network.command("mon add", ["names": "b c"]).errno == 2)
        for name in ["b", "c"] {
            try network.add(name, join: ["a"])
            try network.start(name)
        }
        network.run(1000)
        #expect(try network.command("mon add", ["names": "b c"]).errno == 0)
        #expect(try network.command("pool create", pool("second"), at: ["c"]).errno == 0)
        network.kill("a")
        #expect(try network.command("pool create", pool("third"), at: ["c"], within: 2500).errno == 0)
        try network.start("a")
        network.run(2000)
        expectOneHistory(network)

        // The leader is among the removed monitors, and still replies.
        #expect(network.leader != "a")
        #expect(try network.command("mon rm", ["names": "b c"], at: ["b"]).message.contains("one monitor decides"))
        network.run(3000)
        // A former voter still serves clients.
        #expect(try network.command("pool get", ["pool": "third", "var": "size"], at: ["b"]).errno == 0)
        network.kill("b")
        network.kill("c")
        #expect(try network.command("pool create", pool("fourth"), at: ["a"]).errno == 0)
        // The former members have no quorum among themselves.
        network.kill("a")
        try network.start("b")
        try network.start("c")
        network.run(6000)
        #expect(network.leader == nil)
    }

    /// One monitor loses power at each of its writes in turn: before the write, or after it but before any
    /// acknowledgement.
    @Test func acknowledgedChangesSurvivePowerCuts() throws {
        for victim in ["a", "b"] {
            for write in 0..<14 {
                let network = try MonitorNetwork(["a", "b", "c"])
                network.hosts[victim]!.writesLeft = write
                var created: [String] = []
                for number in 0..<4 {
                    #expect(try network.command("pool create", pool("p\(number)"), within: 6000).errno == 0)
                    created.append("p\(number)")
                    network.run(250)
                }
                network.hosts[victim]!.writesLeft = nil
                if network.hosts[victim]!.monitor == nil { try network.start(victim) }
                // Another monitor may fail now, because the restarted one votes again.
                network.run(3000)
                network.kill("c")
                #expect(try network.command("pool create", pool("last"), within: 6000).errno == 0)
                try network.start("c")
                network.run(1000)
                expectOneHistory(network)
                let pools = network.hosts[victim]!.monitor!.map.pools.values.map { "\($0.name)" }.sorted()
                #expect(pools == ["last"] + created, "\(victim) lost its power at write \(write)")
            }
        }
    }
}
