import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// Faults between OSDs that all run. Each has a host of its own.
@Suite struct BrokenLinkTests {
    private typealias Link = (from: Int, to: Int)

    private let world: World
    private var osds: [TestOSD] = []
    private let admin: SessionID

    init() throws {
        world = try World(failureDomain: .host)
        admin = world.open(.client)
        for host in 0..<3 { try addOSD(on: "host\(host)") }
        try world.command(admin, 1, "osd pool create", ["pool": "vms", "pg_num": "16"])
    }

    private mutating func addOSD(on host: String) throws {
        let osd = try world.newOSD(host: host)
        world.receive(.boot(osd.boot), from: osd.session)
        osds.append(osd)
    }

    private var down: [Int] { osds.indices.filter { !world.map.isUp(osds[$0].id) } }
    private var avoided: [Int] { osds.indices.filter { world.map.osds[osds[$0].id]?.isAvoided == true } }

    /// All OSDs report their PGs and these faults, five times a second. Those that are down ask to boot.
    private func run(seconds: Int, silent: [Link] = [], refused: [Link] = [], each: () -> Void = {}) {
        for _ in 0..<5 * seconds {
            for (from, to) in silent {
                var failure = OSDFailure(
                    reporter: osds[from].id, target: osds[to].id, incarnation: osds[to].incarnation,
                    evidence: .silent(milliseconds: 1000))
                failure.isHostSilent = true
                world.receive(.failure(failure), from: osds[from].session)
            }
            for (from, to) in refused { world.receive(osds[from].failure(of: osds[to]), from: osds[from].session) }
            for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
            for index in down { world.receive(.boot(osds[index].boot), from: osds[index].session) }
            each()
            world.advance(200)
        }
    }

    private var markDowns: Int { world.notes.count { $0.contains("is marked down") } }

    @Test(arguments: 0..<3) func rejectedHostGoesDownAloneAndOnce(host: Int) {
        run(seconds: 1)
        let links = (0..<3).filter { $0 != host }.map { (host, $0) }
        run(seconds: 1, refused: links)
        #expect(down == [host] && world.map.osds[osds[host].id]?.isKnownDead == false)
        run(seconds: 400, refused: links)
        #expect(down == [host] && markDowns == 1 && avoided == [])
        run(seconds: 4)
        #expect(down == [])
    }

    @Test func oneCableCostsOneOSDAndMovesPrimariesToTheHostBetween() {
        run(seconds: 1)
        run(seconds: 2, silent: [(0, 2), (2, 0)])
        #expect(down == [2] && avoided == [0])
        run(seconds: 400, silent: [(2, 0)])
        #expect(down == [2] && avoided == [0] && markDowns == 1)
        let pool = world.map.poolsInOrder[0]
        #expect(pool.groups.allSatisfy { world.map.placement(of: $0).primary == osds[1].id })
        run(seconds: 20)
        #expect(down == [] && avoided == [])
    }

    @Test mutating func onlyOneSideOfACutGoesDown() throws {
        for host in 3..<6 { try addOSD(on: "host\(host)") }
        try world.command(admin, 2, "osd pool set", ["pool": "vms", "var": "size", "val": "6"])
        try world.command(admin, 3, "osd pool set", ["pool": "vms", "var": "min_size", "val": "3"])
        try world.command(admin, 4, "osd pool set", ["pool": "rbd", "var": "size", "val": "4"])
        run(seconds: 1)
        let links = osds.indices.flatMap { from in osds.indices.filter { $0 % 2 != from % 2 }.map { (from, $0) } }
        run(seconds: 10, silent: links)
        #expect(down == [0, 2, 4] || down == [1, 3, 5])
        #expect(markDowns == 3)
    }

    @Test func linkFaultKeepsTheOnlyCopyAndMovesPrimariesToTheHostBetween() throws {
        try world.command(
            admin, 3, "osd pool set", ["pool": "rbd", "var": "size", "val": "1", "yes-i-really-mean-it": "true"])
        try #require(world.map.poolsInOrder[0].size == 1)
        run(seconds: 1)
        run(seconds: 30, silent: [(0, 2), (2, 0)])
        #expect(down == [] && avoided == [0, 2])
        let pool = world.map.poolsInOrder[1]
        #expect(pool.groups.allSatisfy { world.map.placement(of: $0).primary == osds[1].id })
        run(seconds: 20)
        #expect(down == [] && avoided == [])
    }

    @Test mutating func restartedOSDStaysDownWhileItReportsItsFault() {
        run(seconds: 1)
        run(seconds: 2, refused: [(2, 0), (2, 1)])
        world.core.sessionClosed(osds[2].session)
        osds[2].incarnation += 1000
        osds[2].session = world.open(.osd(osds[2].id))
        run(seconds: 30, refused: [(2, 0), (2, 1)])
        #expect(down == [2] && markDowns == 1)
        run(seconds: 4)
        #expect(down == [])
    }

    @Test func clientsMovePrimariesButMarkNothingDown() {
        let (one, all) = (world.open(.client), world.open(.client))
        run(seconds: 30) {
            world.ask(one, 9, "client unreachable", input: ReachabilityReport([osds[1].id]).encoded)
            world.ask(all, 9, "client unreachable", input: ReachabilityReport(osds.map(\.id)).encoded)
        }
        #expect(down == [] && avoided == [1])
        run(seconds: 25)
        #expect(avoided == [])
    }

    @Test func onlyTheOSDsKeyProvesItsEnd() throws {
        let osd = osds[2], arguments = ExitNotice(osd: osd.id, incarnation: osd.incarnation).arguments
        run(seconds: 1)
        world.core.sessionInterrupted(osd.session)
        world.receive(osds[0].failure(of: osd), from: osds[0].session)
        #expect(down == [2] && world.map.osds[osd.id]?.isKnownDead == false)
        #expect(try world.command(world.open(.client, as: "osd.1"), 1, "osd exited", arguments).errno != 0)
        #expect(world.map.osds[osd.id]?.isKnownDead == false)
        #expect(try world.command(world.open(.client, as: "osd.2"), 1, "osd exited", arguments).errno == 0)
        #expect(world.map.osds[osd.id]?.isKnownDead == true)
    }

    /// A clone of the host has the same address, but another boot id.
    @Test(arguments: ["same boot", "another boot"]) func onlyTheSameKernelProvesTheEndOfAPredecessor(boot: String) {
        var osd = osds[2]
        for (bootID, random) in [("same boot", UInt32(1)), (boot, 2)] {
            world.core.sessionClosed(osd.session)
            osd.incarnation = OSDIncarnationNumber.make(bootID: bootID, lock: (1, 2), random: random)
            osd.session = world.open(.osd(osd.id))
            world.receive(.boot(osd.boot), from: osd.session)
        }
        let record = world.map.osds[osd.id]
        #expect(record?.incarnation == osd.incarnation && record?.isRestarted == (boot == "same boot"))
    }
}
