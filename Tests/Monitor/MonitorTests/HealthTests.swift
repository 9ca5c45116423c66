import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// The cluster status and its health checks.
@Suite struct HealthTests {
    private func status(_ world: World) throws -> ClusterStatus {
        let client = world.open(.client, incarnation: 9000 + UInt64(world.sent.count))
        return try ClusterStatus(json: try world.command(client, 1, "status").output)
    }

    private func states(_ status: ClusterStatus) -> [String] {
        status.pgmap.pgsByState.map { "\($0.count) \($0.stateName)" }
    }

    @Test func emptyClusterReportsWhatItNeeds() throws {
        let world = try World()
        let status = try status(world)
        #expect(status.fsid == "11112222-3333-4444-5555-666677778888")
        #expect(status.health.status == .warning)
        #expect(status.health.checks.keys.sorted() == ["PG_AVAILABILITY", "TOO_FEW_OSDS"])
        #expect(status.health.notes?["AUTH_NONE"]?.severity == .ok)
        #expect(status.health.checks["TOO_FEW_OSDS"]?.summary.message == "OSD count 0 < pool size 3")
        #expect(status.health.checks["TOO_FEW_OSDS"]?.advice?.hasPrefix("add OSDs") == true)
        #expect(states(status) == ["64 unknown"])
        #expect(status.pgmap.waiting.map(\.reason) == ["has 0 of 3 OSDs: add OSDs, or lower the size of pool 'rbd'"])
        #expect(status.monmap.mons.map { "\($0.name) \($0.addr)" } == ["a 127.0.0.1:6789"])
    }

    @Test func pgsAreUnknownUntilPrimaryReports() throws {
        let world = try World()
        let osds = try world.threeUp()
        #expect(try states(status(world)) == ["64 unknown"])
        #expect(try status(world).pgmap.waiting.allSatisfy { $0.reason.hasPrefix("waits for the report of osd.") })
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        let healthy = try status(world)
        #expect(states(healthy) == ["64 active+clean"])
        #expect(healthy.health.status == .ok)
        #expect(healthy.pgmap.waiting.isEmpty)
        #expect(healthy.pgmap.bytesTotal == 30 << 30 && healthy.pgmap.bytesUsed == 3 << 30)
    }

    /// PGs keep serving when the leader changes, and no message may suggest giving up data meanwhile.
    @Test func newLeaderWaitsForReportsBeforeWarning() throws {
        let world = try World()
        var osds = try world.threeUp()
        let gone = try world.newOSD()
        world.receive(.boot(gone.boot), from: gone.session)
        world.receive(.leaving(gone.id, incarnation: gone.incarnation), from: gone.session)
        #expect(try status(world).health.checks["PG_AVAILABILITY"] != nil)

        try world.restart()
        #expect(try status(world).health.checks["PG_AVAILABILITY"] == nil)
        let client = world.open(.client)
        for words in ["osd purge", "osd rm", "osd safe-to-destroy"] {
            let reply = try world.command(client, UInt64(words.utf8.count), words, ["ids": "3"])
            #expect(reply.errno == 11 && reply.message.contains("waits for the reports of osd.0, osd.1, osd.2: try"))
            #expect(!reply.message.contains("really"))
        }
        // An OSD that reports, but not the states of its PGs, does not serve them.
        for index in osds.indices {
            osds[index].session = world.open(.osd(osds[index].id), incarnation: osds[index].incarnation)
        }
        for _ in 0..<20 {
            #expect(try status(world).health.checks["PG_AVAILABILITY"] == nil)
            for osd in osds {
                guard case .statistics(var statistics) = osd.statistics(world.map) else { continue }
                statistics.isWhole = false
                world.receive(.statistics(statistics), from: osd.session)
            }
            world.advance(1000)
        }
        #expect(try status(world).health.checks["PG_AVAILABILITY"] != nil)
    }

    @Test func downOSDIsReportedWithWaitingPGs() throws {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        world.kill(osds[2])
        let status = try status(world)
        #expect(status.osdmap.numUpOsds == 2 && status.osdmap.numInOsds == 3)
        #expect(states(status) == ["64 undersized"])
        #expect(
            status.pgmap.waiting.map { "\($0.pgid) \($0.count) \($0.reason)" } == [
                "1.0 64 waits for osd.2 (down)"
            ])
        #expect(
            status.health.checks["OSD_DOWN"]?.detail.map(\.message) == [
                "osd.2 is down since \(Text.time(world.wallSeconds))"
            ])
        #expect(status.health.checks["PG_DEGRADED"]?.summary.count == 64)
        let inactive = try #require(status.health.checks["PG_AVAILABILITY"])
        #expect(inactive.summary.message == "Reduced data availability: 64 pgs inactive")
        #expect(inactive.detail.count == MonitorBounds.healthDetails)
        #expect(inactive.detail.first?.message == "pg 1.0 waits for osd.2 (down)")
        let client = world.open(.client, incarnation: 77)
        let dump = try PGDump(json: try world.command(client, 1, "pg dump").output)
        #expect(dump.pgStats.count == 64)
        #expect(dump.pgStats.allSatisfy { $0.waitingFor == [2] && $0.acting.count == 2 })
    }

    @Test func reportOfOlderActingSetIsIgnored() throws {
        let world = try World()
        let osds = try world.threeUp()
        let old = world.map
        world.kill(osds[2])
        world.receive(.boot(osds[2].boot), from: osds[2].session)
        for osd in osds { world.receive(osd.leading(old, .activeClean), from: osd.session) }
        #expect(try states(status(world)) == ["64 unknown"])
        for osd in osds { world.receive(osd.leading(world.map, .peering), from: osd.session) }
        let peering = try status(world)
        #expect(states(peering) == ["64 peering"])
        #expect(peering.pgmap.waiting.allSatisfy { $0.reason.hasPrefix("is peering on osd.") })
    }

    @Test func statisticsOfOtherIncarnationAreIgnored() throws {
        let world = try World()
        var osds = try world.threeUp()
        osds[0].incarnation += 1
        world.receive(osds[0].leading(world.map, .activeClean), from: osds[0].session)
        #expect(try status(world).pgmap.bytesTotal == 0)
    }

    @Test(arguments: [(8, nil), (86, "OSD_NEARFULL"), (96, "OSD_FULL")] as [(UInt64, String?)])
    func fullOSDsAreReported(_ percent: UInt64, _ check: String?) throws {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        let groups = Array(world.map.poolsInOrder.flatMap { Array($0.groups) })
            .filter { world.map.placement(of: $0).primary == OSDID(1) }
            .map { PGStatistics(group: $0, state: .activeClean, waitingFor: [], lastUpdate: .zero) }
        world.receive(
            osds[1].statistics(world.map, capacity: 100, used: percent, groups: groups), from: osds[1].session)
        let health = try status(world).health
        #expect(health.checks.keys.filter { $0.hasPrefix("OSD") } == check.map { [$0] } ?? [])
        let worst: HealthReport.Severity = percent > 95 ? .error : percent > 85 ? .warning : .ok
        #expect(health.status == worst)
        if let check {
            let found = try #require(health.checks[check])
            #expect(found.detail.map(\.message) == ["osd.1 is \(percent) % full"])
            #expect(found.advice?.hasSuffix("add OSDs, or remove images or snapshots") == true)
        }
    }

    /// The monitor survives and answers, whatever sizes OSDs report.
    @Test func impossibleDiskSizesAreClamped() throws {
        let world = try World()
        let osds = try world.threeUp()
        let disks: [(capacity: UInt64, used: UInt64)] = [(1, 1 << 63), (.max, .max), (0, .max)]
        for (osd, disk) in zip(osds, disks) {
            world.receive(osd.statistics(world.map, capacity: disk.capacity, used: disk.used), from: osd.session)
        }
        let full = try #require(try status(world).health.checks["OSD_FULL"])
        #expect(full.detail.map(\.message) == ["osd.0 is 100 % full", "osd.1 is 100 % full"])
        let reply = try world.command(world.open(.client, incarnation: 78), 1, "osd df")
        #expect(reply.errno == 0)
    }

    /// The advice is shown however many OSDs are full, and all of them are counted.
    @Test func adviceSurvivesTruncatedDetail() throws {
        let world = try World()
        let osds = try (0..<MonitorBounds.healthDetails + 2).map { _ in try world.newOSD() }
        for osd in osds { world.receive(.boot(osd.boot), from: osd.session) }
        for osd in osds {
            world.receive(osd.statistics(world.map, capacity: 100, used: 96, groups: []), from: osd.session)
        }
        let full = try #require(try status(world).health.checks["OSD_FULL"])
        #expect(full.summary.count == osds.count && full.detail.count == MonitorBounds.healthDetails)
        #expect(full.advice?.hasPrefix("writes that need space are refused") == true)
    }

    /// A small store rejects data before its usage reaches the full ratio.
    @Test func osdThatRejectsDataIsFull() throws {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        guard case .statistics(var statistics) = osds[1].leading(world.map, .activeClean) else { return }
        (statistics.capacity, statistics.used, statistics.isFull) = (100, 90, true)
        world.receive(.statistics(statistics), from: osds[1].session)
        let checks = try status(world).health.checks
        #expect(checks["OSD_FULL"]?.detail.first?.message == "osd.1 is 90 % full" && checks["OSD_NEARFULL"] == nil)
    }

    /// OSDs report peers that answer late, and writes that take long.
    @Test func slowPeersAndWritesAreReported() throws {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        func report(_ slow: [(Int, UInt32)], writes: UInt32, by index: Int) {
            guard case .statistics(var statistics) = osds[index].leading(world.map, .activeClean) else { return }
            statistics.slowPeers = slow.map { OSDStatistics.SlowPeer(osd: OSDID(Int32($0)), milliseconds: $1) }
            (statistics.slowWrites, statistics.oldestWrite) = (writes, writes == 0 ? 0 : 35)
            world.receive(.statistics(statistics), from: osds[index].session)
        }
        report([(2, 1200)], writes: 3, by: 0)
        report([(2, 3400)], writes: 0, by: 1)
        var health = try status(world).health
        #expect(health.status == .warning)
        let pings = try #require(health.checks["OSD_SLOW_PING_TIME_BACK"])
        #expect(pings.summary.message == "Slow OSD heartbeats on back (longest 3400 ms)" && pings.summary.count == 2)
        #expect(
            pings.detail.map(\.message) == ["osd.2 answers osd.1 after 3400 ms", "osd.2 answers osd.0 after 1200 ms"])
        let writes = try #require(health.checks["SLOW_OPS"])
        #expect(writes.summary.message == "3 slow ops, oldest one blocked for 35 sec" && writes.summary.count == 3)
        #expect(writes.detail.map(\.message) == ["osd.0 has 3 slow ops, oldest one blocked for 35 sec"])
        // An OSD that is down or has recovered is not reported as slow.
        world.kill(osds[2])
        report([], writes: 0, by: 0)
        health = try status(world).health
        #expect(health.checks["OSD_SLOW_PING_TIME_BACK"] == nil && health.checks["SLOW_OPS"] == nil)
    }

    @Test func tooFewHostsAreReported() throws {
        let world = try World(failureDomain: .host)
        let osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .undersized), from: osd.session) }
        let waiting = try status(world).pgmap.waiting
        #expect(
            waiting.map(\.reason) == [
                "has 1 of 3 OSDs: add OSDs where rule 'replicated_rule' can choose them, or lower the size of pool 'rbd'"
            ])
    }
}
