import CRUSH
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Stretch mode. The first letter of a host's name is its datacenter, and its monitor has its name.
@Suite final class StretchTests {
    private let world: World
    private var osds: [TestOSD] = []
    private var recoveringMembers: [OSDID] = []

    init() throws {
        world = try World(failureDomain: nil) {
            $0.pools[PoolID(1)]?.groupCount = 16
            $0.pools[PoolID(1)]?.placementGroupCount = 16
        }
    }

    private func join(_ hosts: String..., osds count: Int = 1, hasMonitor: Bool = true) throws {
        for host in hosts {
            try accept("host locate", ["host": host, "args": "datacenter=\(host.prefix(1))"])
            for _ in 0..<count {
                let osd = try world.newOSD(host: host)
                world.receive(.boot(osd.boot), from: osd.session)
                osds.append(osd)
            }
            guard hasMonitor else { continue }
            let number = UInt32(world.monitors.count + 1)
            let monitor = MonitorRecord(
                number: number, name: host, endpoint: Endpoint(host: "10.0.0.\(number)", port: 6789))
            world.monitors.append(QuorumMember(monitor, decides: number <= 5, isHere: true))
        }
        report()
    }

    private func enable() throws {
        try join("a1", "a2", "b1", "b2")
        try join("c1", osds: 0)
        try accept("stretch enable")
    }

    private func report(_ state: PGStatistics.State = .activeClean, bytesPerPG: UInt64 = 0, used: UInt64 = 1 << 30) {
        for osd in osds where world.map.isUp(osd.id) {
            guard case .statistics(var reported) = osd.leading(world.map, state, used: used) else { continue }
            for index in reported.groups.indices { reported.groups[index].counts.bytes = bytesPerPG }
            reported.recoveringMembers = recoveringMembers
            world.receive(.statistics(reported), from: osd.session)
        }
        for index in world.monitors.indices where !voters.isEmpty {
            world.monitors[index].isMember = voters.contains(world.monitors[index].monitor.name)
        }
    }

    private func pass(seconds: Int, _ state: PGStatistics.State = .activeClean) {
        for _ in 0..<seconds {
            report(state)
            world.advance(1000)
        }
    }

    private func accept(_ words: String, _ arguments: [String: String] = [:]) throws {
        let reply = try world.run(words, arguments)
        #expect(reply.errno == 0, "\(words): \(reply.message)")
        report()
    }

    private func refuse(_ words: String, _ arguments: [String: String] = [:], _ reason: String) throws {
        let epoch = world.map.epoch, reply = try world.run(words, arguments)
        #expect(reply.errno != 0 && reply.message.contains(reason), "\(words): \(reply.message)")
        #expect(world.map.epoch == epoch)
    }

    private func reportSilence(of targets: [Int], by reporters: [Int]) {
        for reporter in reporters.map({ osds[$0] }) {
            for target in targets.map({ osds[$0] }) {
                let failure = OSDFailure(
                    reporter: reporter.id, target: target.id, incarnation: target.incarnation,
                    evidence: .silent(milliseconds: 6000))
                world.receive(.failure(failure), from: reporter.session)
            }
        }
    }

    private func boot(_ index: Int) { world.receive(.boot(osds[index].boot), from: osds[index].session) }

    private var voters: [String] { world.map.monitors.map(\.name) }
    private var up: [Int] { osds.indices.filter { world.map.isUp(osds[$0].id) } }

    private func expectTwoHostsInEachRoom() {
        for pool in world.map.poolsInOrder {
            let hosts = world.map.placements(of: pool).map {
                $0.up.map { world.map.crush.parents(of: ItemID($0))[0].name }
            }
            #expect(Set(hosts.map { Set($0).compactMap(\.first).sorted() }) == [["a", "a", "b", "b"]])
            #expect(pool.minSize == 2)
        }
    }

    @Test func enableSaysWhatIsMissing() throws {
        try refuse("stretch enable", [:], "none has a location")
        try join("a1", "a2")
        try refuse("stretch enable", [:], "they are in datacenter a:")
        try join("b1", hasMonitor: false)
        try refuse("stretch enable", [:], "datacenter b has only one host")
        try refuse("stretch enable", [:], "no monitor runs in datacenter b")
        try join("b2")
        try refuse("stretch enable", [:], "no monitor runs in a third datacenter")
        try join("c1", osds: 0)
        try accept("osd pool create", ["pool": "ec", "pool_type": "erasure", "pg_num": "4"])
        try refuse("stretch enable", [:], "pool 'ec' is erasure-coded")
        #expect(try StretchReport(json: world.run("stretch status").output).text.contains("off\npool 'ec'"))
        try accept("osd pool delete", ["pool": "ec", "pool2": "ec", "yes-i-really-really-mean-it": "true"])
        report(bytesPerPG: 640 << 20, used: 8 << 30)
        try refuse("stretch enable", [:], "datacenter a lacks 3 GiB for 2 copies of 10 GiB")
        // Thin objects of the same size fit.
        report(bytesPerPG: 640 << 20, used: 2 << 30)
        try accept("stretch enable")
        #expect(voters == ["a1", "b2", "c1"])
    }

    @Test func nothingIsStoredBelowTheLevel() throws {
        let old = try World { $0.flags.level = FormatLevel(rawValue: 10) }
        #expect(try old.run("stretch enable").errno == EOPNOTSUPP)
        #expect(try old.run("host locate", ["host": "a1", "args": "datacenter=a"]).errno == EOPNOTSUPP)
    }

    @Test func badLocationsAreRefused() throws {
        try accept("host locate", ["host": "a1", "args": "rack=r1 datacenter=a"])
        try refuse("host locate", ["host": "b1", "args": "rack=r1 datacenter=b"], "exists outside of 'b'")
        try refuse("host locate", ["host": "b1", "args": "town=b"], "no type 'town'")
        try refuse("host locate", ["host": "r1", "args": "datacenter=b"], "is not a host")
        try refuse("host locate", ["host": "b1", "args": "datacenter=b", "monitor": "x"], "no monitor 'x'")
    }

    @Test func laterPoolsClassesAndTheBalancerKeepTwoCopiesInEachRoom() throws {
        try enable()
        try join("a3", osds: 3, hasMonitor: false)
        try accept("osd pool create", ["pool": "later", "pg_num": "8"])
        try accept("osd crush set-device-class", ["class": "ssd", "ids": "0 1 2"])
        try accept(
            "osd crush rule create-replicated", ["name": "fast", "root": "default", "type": "osd", "class": "ssd"])
        let fast = ["pool": "fast", "rule": "fast", "pg_num": "8"]
        try refuse("osd pool create", fast, "b has only one host with working OSDs of class ssd")
        try accept("osd crush set-device-class", ["class": "ssd", "ids": "3"])
        try accept("osd pool create", fast)
        try accept("config set", ["who": "mon", "name": "mon_rebalance_interval", "value": "1"])
        try accept("osd set", ["key": "noautoscale"])
        pass(seconds: 6)
        #expect(!world.map.exceptions.upmapItems.isEmpty)
        expectTwoHostsInEachRoom()
        try accept("stretch disable")
        #expect(
            world.map.poolsInOrder.allSatisfy {
                $0.size == 3 && world.map.crush.failureDomain(of: RuleID($0.rule)) == .host
            })
        try accept("osd pool set", ["pool": "rbd", "var": "size", "val": "2"])
    }

    @Test func changesThatBreakTheLayoutAreRefused() throws {
        try enable()
        try refuse("osd pool set", ["pool": "rbd", "var": "size", "val": "3"], "has size 3")
        try refuse("osd pool set", ["pool": "rbd", "var": "min_size", "val": "3"], "has min_size 3")
        try refuse("osd pool create", ["pool": "ec", "pool_type": "erasure"], "erasure-coded")
        try refuse("osd out", ["ids": "0"], "a has only one host")
        try refuse("osd crush reweight", ["name": "osd.3", "weight": "0"], "b has only one host")
        try refuse("osd crush move", ["name": "a1", "args": "datacenter=b"], "a has only one host")
        try refuse("osd crush move", ["name": "a1", "args": "datacenter=c"], "in no other datacenter")
        try refuse("osd new", ["uuid": "\(World.cluster)", "host": "new", "size": "1000000000"], "in neither a nor b")
        try refuse("host locate", ["host": "c1", "args": "datacenter=a"], "a has 3 of 5 votes")
        try refuse("mon rm", ["names": "c1"], "a has 2 of 4 votes")
        try refuse("host rm", ["host": "c1"], "a has 2 of 4 votes")
        try join("a3", hasMonitor: false)
        report(bytesPerPG: 640 << 20, used: 8 << 30)
        try refuse("osd out", ["ids": "4"], "datacenter a lacks")
    }

    @Test func failedDisksAndMonitorsCanBeReplaced() throws {
        try enable()
        try accept("osd down", ["ids": "0"])
        try accept("osd out", ["ids": "0"])
        try accept("osd pool create", ["pool": "later", "pg_num": "8"])
        world.monitors[4].isReady = false
        try accept("mon rm", ["names": "c1"])
        #expect(try world.details(of: "STRETCH_LAYOUT")?.count == 2)
        try join("a1", hasMonitor: false)
        try accept("auth volunteer", ["name": "c2", "address": "10.0.0.6:6789"])
        try join("c2", osds: 0)
        pass(seconds: 2)
        #expect(voters == ["a1", "a2", "b1", "b2", "c2"])
        #expect(try world.details(of: "STRETCH_LAYOUT") == nil)
        world.monitors[3].isReady = false
        try accept("mon rm", ["names": "b2"])
        pass(seconds: 2)
        #expect(voters == ["a1", "b1", "c2"])
    }

    @Test func votesAreSpreadWhateverTheOrderOfJoining() throws {
        try join("a1", "a2", "a3", "a4", "b1")
        try refuse("auth volunteer", ["name": "a5", "args": "datacenter=a"], "enough")
        for name in ["b2", "c1"] {
            try accept("auth volunteer", ["name": name, "args": "datacenter=\(name.prefix(1))"])
        }
        try join("b2")
        try join("c1", osds: 0)
        try accept("stretch enable")
        #expect(voters == ["a1", "a2", "b1", "b2", "c1"])
        try accept("osd down", ["ids": "1"])
        try accept("host rm", ["host": "a2", "yes-i-really-mean-it": "true"])
        #expect(voters == ["a1", "a3", "b1", "b2", "c1"])
    }

    @Test func reportsOfBothRoomsTakeOnlyOneDown() throws {
        try enable()
        reportSilence(of: [0], by: [2, 3])
        reportSilence(of: [2], by: [0, 1])
        reportSilence(of: [1], by: [2, 3])
        reportSilence(of: [3], by: [0, 1])
        pass(seconds: 15)
        #expect(up == [0, 1])
    }

    @Test(arguments: [true, false]) func betterRoomIsProtectedOnlyIfItShowsLife(isCutOff: Bool) throws {
        try enable()
        try join("b3", hasMonitor: false)
        try accept("osd down", ["ids": "4"])
        for index in 0...1 { (world.monitors[index].isReady, world.monitors[index].isCutOff) = (false, isCutOff) }
        reportSilence(of: [0, 1], by: [2, 3])
        pass(seconds: 2)
        #expect(up == (isCutOff ? [0, 1, 2, 3] : [2, 3]))
    }

    @Test func osdWithoutPGsGoesDownWithItsRoom() throws {
        try enable()
        try join("b3", hasMonitor: false)
        try accept("osd out", ["ids": "4"])
        reportSilence(of: [2, 3], by: [0, 1])
        pass(seconds: 1)
        #expect(up == [0, 1])
    }

    @Test func metadataServerOfTheLosingRoomIsReplaced() throws {
        try enable()
        try accept("fs volume create", ["vol_name": "files"])
        for (instance, name) in zip(UInt64(1)..., ["a1", "a2", "b1"]) {
            let beacon = MetadataBeacon(server: .init(instance: instance, name: name, address: "127.0.0.1:6800/1"))
            world.ask(world.open(.client, incarnation: instance), 1, "mds beacon", input: beacon.json())
        }
        world.advance(100)
        #expect(world.core.records.fileSystem("files")?.ranks[0].server?.name == "a1")
        try accept("osd down", ["ids": "0 1"])
        world.advance(100)
        #expect(world.core.records.fileSystem("files")?.ranks[0].server?.name == "b1")
    }

    @Test func hostThatItsOwnRoomReportsGoesDownAtOnce() throws {
        try enable()
        reportSilence(of: [0], by: [2, 1])
        #expect(up == [1, 2, 3])
    }

    @Test func chosenRoomGoesDownIfItReportsNothing() throws {
        try enable()
        for _ in 0..<10 {
            reportSilence(of: [0, 1], by: [2, 3])
            #expect(up.count == 4)
            pass(seconds: 1)
        }
        #expect(up == [2, 3])
    }

    @Test func roomThatIsCatchingUpIsReportedAndLosesACut() throws {
        try enable()
        try accept("osd down", ["ids": "0 1"])
        pass(seconds: 2)
        #expect(try world.details(of: "STRETCH_ONE_ROOM")?.first?.hasPrefix("datacenter a is down") == true)
        [0, 1].forEach(boot)
        pass(seconds: 2, [.active, .recovering])
        #expect(try world.details(of: "STRETCH_ONE_ROOM") == ["datacenter a has no complete copy of 16 pgs yet"])
        reportSilence(of: [2, 3], by: [0, 1])
        reportSilence(of: [0, 1], by: [2, 3])
        pass(seconds: 1, [.active, .recovering])
        #expect(up == [2, 3])
        [0, 1].forEach(boot)
        pass(seconds: 2)
        #expect(try world.details(of: "STRETCH_ONE_ROOM") == nil && world.core.records.survivingRoom == nil)
    }

    @Test func newRoomThatLacksObjectsIsReportedAndLosesACut() throws {
        try enable()
        recoveringMembers = [OSDID(0)]
        pass(seconds: 2, [.active, .recovering])
        #expect(try world.details(of: "STRETCH_ONE_ROOM") == nil)
        recoveringMembers = [OSDID(0), OSDID(1)]
        pass(seconds: 2, [.active, .recovering])
        #expect(try world.details(of: "STRETCH_ONE_ROOM") == ["datacenter a has no complete copy of 16 pgs yet"])
        reportSilence(of: [2, 3], by: [0, 1])
        reportSilence(of: [0, 1], by: [2, 3])
        pass(seconds: 1, [.active, .recovering])
        #expect(up == [2, 3])
    }

    @Test func lostRoomStaysInAndItsOSDsGetTheWholeIntervalToReturn() throws {
        try enable()
        try accept("config set", ["who": "mon", "name": "mon_osd_down_out_interval", "value": "3"])
        try accept("osd down", ["ids": "2 3"])
        pass(seconds: 6)
        boot(2)
        pass(seconds: 2)
        #expect(world.map.osds[OSDID(3)]?.isIn == true)
        pass(seconds: 3)
        #expect(world.map.osds[OSDID(3)]?.isIn == false)
    }

    @Test(arguments: [2, 3]) func lostRoomIsAbandoned(remainingHosts: Int) throws {
        try enable()
        if remainingHosts == 3 { try join("a3", hasMonitor: false) }
        let sure = ["room": "b", "yes-i-really-mean-it": "true"]
        try refuse("stretch abandon", ["room": "c"], "there are a and b")
        try refuse("stretch abandon", sure, "osd.2 of room b still runs")
        try accept("osd down", ["ids": "2 3"])
        for index in 2...3 { world.monitors[index].isReady = false }
        try refuse("stretch disable", [:], "`nacre stretch abandon b`")
        try refuse("stretch abandon", ["room": "b"], "--yes-i-really-mean-it")
        report(.down)
        try refuse("stretch abandon", sure, "`nacre osd lost 2 3`")
        try accept("osd lost", ["ids": "2 3", "yes-i-really-mean-it": "true"])
        report(.down)
        try accept("stretch abandon", sure)
        #expect(voters == ["a1", "a2", "c1"] && world.map.osds.count == remainingHosts)
        #expect(world.map.poolsInOrder.map { Int($0.size) } == [remainingHosts])
        #expect(try HealthReport(json: world.run("health").output).checks.keys.sorted() == [])
    }

    @Test func roomThatServesSingleCopiesGoesOnWhenTheOtherIsAbandoned() throws {
        try enable()
        try accept("osd down", ["ids": "1 2 3"])
        for index in 2...3 { world.monitors[index].isReady = false }
        try accept("osd pool set", ["pool": "rbd", "var": "min_size", "val": "1"])
        try accept("stretch abandon", ["room": "b", "yes-i-really-mean-it": "true"])
        #expect(world.map.poolsInOrder.map { Int($0.minSize) } == [1])
    }

    @Test func gatewayWithoutOSDsFindsItsRoom() throws {
        try enable()
        try join("b9", osds: 0, hasMonitor: false)
        let rooms = try #require(Rooms(world.map))
        #expect(["b9", "c1", "other"].map { rooms.room(ofMachine: $0, in: world.map)?.name } == ["b", nil, nil])
    }
}
