import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// Hosts whose OSDs report their latencies every second, and boot whenever they are down.
private final class ReportingCluster {
    static let fast = LatencyReport.DiskTimes(latency: 500, service: 400)
    static let slow = LatencyReport.DiskTimes(latency: 100_000, service: 50_000)

    let world: World
    var osds: [TestOSD]
    var disks: [Int: LatencyReport.DiskTimes] = [:]
    var link: (_ from: Int, _ to: Int, inout LatencyReport.Link) -> Void = { _, _, _ in }
    var edit: (Int, inout OSDStatistics) -> Void = { _, _ in }
    var pgState = PGStatistics.State.activeClean
    var stopped: Set<Int> = []
    private let osdsPerHost: Int

    init(hosts: Int = 3, osdsPerHost: Int = 1, level: FormatLevel = .newest) throws {
        let world = try World(failureDomain: .host) { map in
            map.flags.level = level
            map.pools[PoolID(1)]?.groupCount = 8
            map.pools[PoolID(1)]?.placementGroupCount = 8
        }
        (self.world, self.osdsPerHost) = (world, osdsPerHost)
        osds = try (0..<hosts * osdsPerHost).map { try world.newOSD(host: "host\($0 / osdsPerHost)") }
        run(seconds: 2)
    }

    var stages: [SlowStage?] { world.map.osds.values.map(\.slowStage) }

    func record(_ index: Int) -> OSDRecord? { world.map.osds[osds[index].id] }

    func run(seconds: Int) {
        for _ in 0..<seconds {
            let running = osds.indices.filter { !stopped.contains($0) }
            for osd in running where record(osd)?.isUp == false {
                world.receive(.boot(osds[osd].boot), from: osds[osd].session)
            }
            running.forEach(report)
            world.advance(1000)
        }
    }

    /// The seconds until an OSD has this stage.
    @discardableResult
    func seconds(until stage: SlowStage?, of index: Int) throws -> Int {
        let seconds = (1...200).first { _ in
            run(seconds: 1)
            return stages[index] == stage
        }
        return try #require(seconds)
    }

    private func report(_ index: Int) {
        guard case .statistics(var statistics) = osds[index].leading(world.map, pgState) else { return }
        var report = LatencyReport()
        (report.disk, report.usual, report.work) = (disks[index] ?? Self.fast, disks[index] ?? Self.fast, 20)
        report.links = osds.indices.filter { $0 != index }.map { peer in
            var measured = LatencyReport.Link(to: osds[peer].id)
            measured.segments = 100
            link(index, peer, &measured)
            return measured
        }
        (statistics.machine, statistics.latencies) = ("host\(index / osdsPerHost)", report)
        edit(index, &statistics)
        world.receive(.statistics(statistics), from: osds[index].session)
    }

    func stop(_ index: Int) {
        stopped.insert(index)
        world.receive(.leaving(osds[index].id, incarnation: osds[index].incarnation), from: osds[index].session)
    }

    func setAside(_ index: Int) throws {
        disks[index] = Self.slow
        try seconds(until: .setAside, of: index)
    }

    func losePackets(where isLossy: @escaping (_ from: Int, _ to: Int) -> Bool) {
        link = { if isLossy($0, $1) { ($2.retransmitted, $2.slowestHeartbeat) = (5, 210) } }
    }

    func command(_ words: String, _ arguments: [String: String]) throws {
        let reply = try world.run(words, arguments)
        try #require(reply.errno == 0, "\(reply.message)")
    }

    func set(_ option: String, to value: String) throws {
        try command("config set", ["who": "mon", "name": option, "value": value])
    }

    func health(_ check: String = "OSD_SLOW") throws -> String {
        try world.details(of: check)?.joined(separator: "\n") ?? ""
    }
}

@Suite struct SlowOSDTests {
    @Test func slowDiskIsDemotedAndThenSetAside() throws {
        let cluster = try ReportingCluster()
        try cluster.command("osd primary-affinity", ["ids": "1", "weight": "0.5"])
        cluster.disks[1] = ReportingCluster.slow
        #expect(try cluster.seconds(until: .demoted, of: 1) == 8)
        let map = try OSDMap(decoding: cluster.world.map.encoded)
        #expect(map.placements(of: map.poolsInOrder[0]).allSatisfy { $0.primary != OSDID(1) && $0.acting.count == 3 })
        #expect(try cluster.seconds(until: .setAside, of: 1) == 4)
        cluster.run(seconds: 20)
        // Its leases must be waited out.
        #expect(cluster.record(1)?.isUp == false && cluster.record(1)?.isKnownDead == false)
        #expect(
            try cluster.health() == "osd.1 on host1: its disk takes 100 ms for a request, others 0.5 ms. "
                + "It is set aside, so its data lacks a copy")
        #expect(try [DiskLine](json: cluster.world.run("disk ls").output).map(\.state) == ["up", "set-aside", "up"])
        cluster.disks = [:]
        #expect(try cluster.seconds(until: nil, of: 1) == 24)
        cluster.run(seconds: 1)
        #expect(cluster.record(1)?.isUp == true && cluster.record(1)?.effectiveAffinity == 0x8000)
        #expect(try cluster.health() == "")
    }

    /// The disk takes 100 ms for each of 16 requests at a time. Virtual disks often claim to be rotational.
    @Test func slowDiskIsFoundDuringWriteback() throws {
        let cluster = try ReportingCluster()
        for index in [0, 2] { cluster.disks[index] = .init(latency: 1800, service: 1800) }
        cluster.disks[1] = .init(latency: 350_000, service: 6200)
        cluster.edit = { $1.latencies?.hardware.isRotational = true }
        #expect(try cluster.seconds(until: .setAside, of: 1) == 12)
    }

    @Test func backoffDoubles() throws {
        let cluster = try ReportingCluster()
        for backoff in [30, 60, 120] {
            try cluster.setAside(1)
            cluster.disks = [:]
            #expect(try cluster.seconds(until: nil, of: 1) == backoff - 4)
        }
    }

    @Test func newLeaderKeepsTheOSDAside() throws {
        let cluster = try ReportingCluster()
        try cluster.setAside(1)
        cluster.run(seconds: 30)
        let record = cluster.record(1)
        try cluster.world.restart()
        for index in 0..<3 { cluster.osds[index].session = cluster.world.open(.osd(cluster.osds[index].id)) }
        cluster.run(seconds: 30)
        #expect(cluster.record(1) == record)
    }

    @Test func anotherFailureRecallsTheOSD() throws {
        let cluster = try ReportingCluster()
        try cluster.setAside(1)
        cluster.stop(2)
        #expect(try cluster.seconds(until: .demoted, of: 1) == 1)
        cluster.run(seconds: 40)
        #expect(cluster.record(1)?.isUp == true)
        #expect(try cluster.health().hasSuffix("would have only 1 of 2 necessary copies"))
    }

    @Test func higherMinSizeRecallsTheOSD() throws {
        let cluster = try ReportingCluster()
        try cluster.setAside(1)
        try cluster.command("osd pool set", ["pool": "rbd", "var": "min_size", "val": "3"])
        #expect(try cluster.seconds(until: .demoted, of: 1) == 1)
    }

    @Test func restartedOSDComesUpDemoted() throws {
        let cluster = try ReportingCluster()
        try cluster.setAside(1)
        cluster.osds[1].incarnation += 10
        cluster.disks = [:]
        cluster.run(seconds: 1)
        #expect(cluster.record(1)?.isUp == true && cluster.stages[1] == .demoted)
    }

    @Test func osdIsMarkedOutUnlessNoOutIsSetAndIsThenNotRecalled() throws {
        let cluster = try ReportingCluster(hosts: 4)
        try cluster.set("mon_osd_down_out_interval", to: "10")
        try cluster.command("osd set", ["key": "noout"])
        try cluster.setAside(1)
        cluster.run(seconds: 15)
        #expect(cluster.record(1)?.isIn == true)
        try cluster.command("osd unset", ["key": "noout"])
        cluster.run(seconds: 3)
        cluster.stop(2)
        cluster.run(seconds: 3)
        #expect(cluster.record(1)?.isIn == false && cluster.stages[1] == .setAside)
    }

    enum Obstacle: String, CaseIterable {
        case noDown = "the flag nodown is set"
        case setting = "mon_osd_slow_action is demote"
        case twoCopies = "only 1 of 2 necessary copies"
        case oneParityShard = "only 2 of 3 necessary shards"
        case incompletePeer = "recovering"
        case damage = "inconsistent"
    }

    @Test(arguments: Obstacle.allCases)
    func neededOSDIsOnlyDemoted(_ obstacle: Obstacle) throws {
        let cluster = try ReportingCluster()
        switch obstacle {
        case .noDown: try cluster.command("osd set", ["key": "nodown"])
        case .setting: try cluster.set("mon_osd_slow_action", to: "demote")
        case .twoCopies: try cluster.command("osd pool set", ["pool": "rbd", "var": "size", "val": "2"])
        case .oneParityShard:
            try cluster.command("osd erasure-code-profile set", ["name": "p", "profile": "k=2 m=1"])
            try cluster.command(
                "osd pool create", ["pool": "ec", "pool_type": "erasure", "pg_num": "1", "erasure_code_profile": "p"])
        case .incompletePeer:
            cluster.pgState = [.active, .recovering]
            cluster.edit = { $1.recoveringMembers = [OSDID(2)] }
        case .damage: cluster.pgState.insert(.inconsistent)
        }
        cluster.disks[1] = ReportingCluster.slow
        cluster.run(seconds: 20)
        #expect(cluster.stages == [nil, .demoted, nil])
        let health = try cluster.health()
        #expect(health.hasSuffix(obstacle.rawValue))
    }

    @Test func ownRecoveryIsNoObstacle() throws {
        let cluster = try ReportingCluster()
        cluster.pgState = [.active, .recovering]
        cluster.edit = { $1.recoveringMembers = [OSDID(1)] }
        cluster.disks[1] = ReportingCluster.slow
        #expect(try cluster.seconds(until: .setAside, of: 1) == 12)
    }

    @Test func onlyOneHostIsSetAside() throws {
        let cluster = try ReportingCluster(hosts: 4, osdsPerHost: 2)
        for index in 0..<3 { cluster.disks[index] = ReportingCluster.slow }
        cluster.run(seconds: 20)
        #expect(cluster.stages.prefix(4) == [.setAside, .setAside, .demoted, nil])
        #expect(try cluster.health().hasSuffix("osd.0 is already set aside"))
    }

    @Test func settingTurnsAllIntoAWarning() throws {
        let cluster = try ReportingCluster()
        try cluster.setAside(1)
        try cluster.set("mon_osd_slow_action", to: "warn")
        cluster.run(seconds: 20)
        #expect(cluster.stages == [nil, nil, nil])
        #expect(try cluster.health().hasSuffix("It stays in service: mon_osd_slow_action is warn"))
    }

    @Test func formerLevelOnlyWarns() throws {
        let cluster = try ReportingCluster(level: FormatLevel(rawValue: 10))
        cluster.disks[1] = ReportingCluster.slow
        cluster.run(seconds: 20)
        #expect(cluster.stages == [nil, nil, nil])
        #expect(try cluster.health().hasSuffix("the cluster is below level 11"))
    }

    enum HealthyCase: CaseIterable {
        case mostAreSlow, longQueue, slowerModel, hardDisk, seekingHardDisk, otherClass, busyNeighbour, saturatedLink,
            harmlessLoss
    }

    @Test(arguments: HealthyCase.allCases)
    func healthyOSDStaysInService(_ healthy: HealthyCase) throws {
        let cluster = try ReportingCluster(osdsPerHost: 2)
        switch healthy {
        case .mostAreSlow: for index in 0..<4 { cluster.disks[index] = ReportingCluster.slow }
        case .longQueue: cluster.disks[1] = .init(latency: 400_000, service: 500)
        case .slowerModel: cluster.disks[1] = .init(latency: 10_000, service: 10_000)
        case .hardDisk:
            cluster.disks[1] = ReportingCluster.slow
            cluster.edit = { $1.latencies?.hardware.isRotational = $0 == 1 }
        case .seekingHardDisk:
            cluster.disks[1] = .init(latency: 60_000, service: 8000)
            cluster.edit = { $1.latencies?.hardware.isRotational = true }
        case .otherClass:
            cluster.disks[1] = ReportingCluster.slow
            try cluster.command("osd crush set-device-class", ["class": "archive", "ids": "1"])
        case .busyNeighbour:
            cluster.disks = [0: .init(latency: 100_000, service: 400), 1: ReportingCluster.slow]
            cluster.edit = {
                $1.storeLocation = StoreLocation(directory: "/osd.\($0)", device: "sda")
                if $0 == 0 { $1.latencies?.work = 2500 }
            }
        case .saturatedLink:
            cluster.link = { if $1 == 1 { ($2.segments, $2.retransmitted, $2.slowestHeartbeat) = (20_000, 500, 300) } }
        case .harmlessLoss: cluster.link = { if $1 == 1 { $2.retransmitted = 10 } }
        }
        cluster.run(seconds: 20)
        #expect(cluster.stages.allSatisfy { $0 == nil })
        #expect(try cluster.health() + cluster.health("OSD_SLOW_LINK") == "")
    }

    @Test func diskThatStallsHalfOfTheTimeIsSetAside() throws {
        let cluster = try ReportingCluster()
        for round in 0..<10 {
            cluster.disks[1] = round % 2 == 0 ? ReportingCluster.slow : nil
            cluster.run(seconds: 5)
        }
        #expect(cluster.stages == [nil, .setAside, nil])
    }

    @Test func shortFaultsHaveNoEffect() throws {
        let cluster = try ReportingCluster()
        for _ in 0..<4 {
            cluster.disks[1] = ReportingCluster.slow
            cluster.losePackets { $0 == 2 || $1 == 2 }
            cluster.run(seconds: 5)
            cluster.disks = [:]
            cluster.losePackets { _, _ in false }
            cluster.run(seconds: 15)
            #expect(cluster.stages == [nil, nil, nil])
        }
    }

    @Test(arguments: [true, false])
    func lossyHostIsSetAside(losesIncoming: Bool) throws {
        let cluster = try ReportingCluster()
        cluster.losePackets { (losesIncoming ? $1 : $0) == 1 }
        cluster.run(seconds: 20)
        #expect(cluster.stages == [nil, .setAside, nil])
        #expect(try cluster.health().contains("its link 127.0.0.1 loses 5.0 % of its packets"))
        #expect(try cluster.health("OSD_SLOW_LINK") == "")
    }

    @Test func lossyPathIsReportedWithoutBlame() throws {
        let cluster = try ReportingCluster()
        cluster.losePackets { $0 == 0 && $1 == 2 }
        cluster.run(seconds: 20)
        #expect(cluster.stages == [nil, nil, nil])
        #expect(try cluster.health("OSD_SLOW_LINK") == "the link from host0 to host2 loses 5.0 % of its packets")
    }

    @Test func lossBetweenRoomsBlamesNoHost() throws {
        let cluster = try ReportingCluster(hosts: 5)
        cluster.losePackets { ($0 < 2) != ($1 < 2) }
        cluster.run(seconds: 20)
        #expect(cluster.stages.allSatisfy { $0 == nil })
        #expect(try cluster.health("OSD_SLOW_LINK") != "")
    }
}
