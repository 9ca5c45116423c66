import ClusterMap
import Conditions
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The maintenance lock: hosts stop their daemons one host at a time.
@Suite struct TurnTests {
    private let world: World
    /// One on each host.
    private var osds: [TestOSD]
    private let client: SessionID

    init() throws {
        world = try World()
        osds = try world.threeUp()
        client = world.open(.client)
        pass(2)
    }

    private static let hosts = ["pearl", "opal", "onyx"]

    private func take(_ host: Int, _ more: [String: String] = [:]) throws -> MaintenanceLockReport {
        let arguments = ["host": Self.hosts[host], "purpose": "upgrade", "ids": "\(host)"].merging(more) { $1 }
        let reply = try world.command(client, UInt64(world.sent.count + 1), "turn take", arguments)
        #expect(reply.errno == 0, "\(reply.message)")
        return try MaintenanceLockReport(json: reply.output)
    }

    private func end(_ host: String) throws -> CommandReply {
        try world.command(client, UInt64(world.sent.count + 1), "turn end", ["host": host])
    }

    private func holder() throws -> String? {
        let reply = try world.command(client, UInt64(world.sent.count + 1), "turn show")
        return try [MaintenanceLock](json: reply.output).first?.host
    }

    /// Advances the time while the OSDs that are up report their PGs: clean if all OSDs are up, otherwise degraded.
    private func pass(_ seconds: Int) {
        for _ in 0..<seconds {
            for osd in osds where world.map.isUp(osd.id) {
                let isWhole = osds.allSatisfy { world.map.isUp($0.id) }
                world.receive(osd.leading(world.map, isWhole ? .activeClean : [.active, .degraded]), from: osd.session)
            }
            world.advance(1000)
        }
    }

    private func stop(_ number: Int) {
        world.receive(.leaving(osds[number].id, incarnation: osds[number].incarnation), from: osds[number].session)
        world.core.sessionClosed(osds[number].session)
    }

    private mutating func start(_ number: Int) {
        osds[number].incarnation += 1000
        osds[number].session = world.open(.osd(osds[number].id), incarnation: osds[number].incarnation)
        world.receive(.boot(osds[number].boot), from: osds[number].session)
    }

    @Test func oneHostHoldsLockAtATime() throws {
        #expect(try take(0) == MaintenanceLockReport(isGranted: true, waiting: []))
        let other = try take(1)
        #expect(!other.isGranted && other.waiting.first?.hasPrefix("host pearl has the turn since 2023-") == true)
        #expect(try take(0).isGranted, "it may ask again")
        #expect(try end("opal").message == "host 'opal' does not have the turn: host pearl has it")
        #expect(try end("pearl").errno == 0)
        #expect(try end("pearl").errno == ENOENT)
        pass(60)
        #expect(try take(1).isGranted)
        pass(10)
        #expect(try holder() == "opal", "that nobody was heard before does not count")
    }

    @Test func oneOfTwoConcurrentRequestsGetsLock() throws {
        world.commitsAtOnce = false
        // The first epoch is being stored while both ask, so both are judged together in the next one.
        world.ask(client, 1000, "config set", ["who": "mon", "name": "mon_level_delay", "value": "1"])
        for host in 0...1 {
            let arguments = ["host": Self.hosts[host], "purpose": "upgrade", "ids": "\(host)"]
            world.ask(client, UInt64(1001 + host), "turn take", arguments)
        }
        world.commitsAtOnce = true
        try world.commit()
        let answers = try world.sent.compactMap { _, message in
            if case .commandReply(let reply) = message, reply.number > 1000 {
                try MaintenanceLockReport(json: reply.output)
            } else {
                nil
            }
        }
        #expect(answers.map(\.isGranted) == [true, false])
    }

    @Test mutating func vanishedHostKeepsLockUntilItRecovers() throws {
        #expect(try take(0).isGranted)
        stop(0)
        pass(300)
        #expect(try holder() == "pearl")
        #expect(try !take(1).isGranted)
        start(0)
        pass(5)
        #expect(try holder() == nil)
        #expect(try take(1).isGranted)
    }

    @Test(.whenOptimised) mutating func silentLockHolderIsReported() throws {
        func checks() throws -> HealthReport {
            let reply = try world.command(client, UInt64(world.sent.count + 1), "health")
            return try HealthReport(json: reply.output)
        }
        // Else the OSD would be marked out.
        #expect(try world.command(client, 5002, "osd set", ["key": "noout"]).errno == 0)
        #expect(try take(0).isGranted)
        stop(0)
        pass(880)
        #expect(try checks().checks["HOST_TURN_SILENT"] == nil)
        pass(40)
        let check = try #require(try checks().checks["HOST_TURN_SILENT"])
        #expect(check.summary.message.hasPrefix("host pearl has the turn and has been silent for 15 minutes"))
        #expect(check.detail.map(\.message) == ["osd.0 is down"])
        start(0)
        pass(5)
        #expect(try checks().checks["HOST_TURN_SILENT"] == nil)
        // This host announces a restart, but never restarts.
        #expect(try take(1, ["restarts": "true"]).isGranted)
        pass(920)
        #expect(try checks().checks["HOST_TURN_SILENT"]?.detail.map(\.message) == ["it has not restarted"])
        #expect(try end("opal").errno == 0)
        #expect(try checks().checks["HOST_TURN_SILENT"] == nil && take(2).isGranted)
    }

    @Test func lockOfAbortedCommandExpires() throws {
        #expect(try take(0).isGranted)
        for _ in 0..<10 {
            pass(10)
            #expect(try take(0).isGranted)
        }
        #expect(try holder() == "pearl", "it was heard all the time")
        pass(20)
        #expect(try holder() == nil)
    }

    /// Between the command `reboot` and the end of the daemons the host looks as if nothing had happened.
    @Test mutating func rebootingHostKeepsLock() throws {
        #expect(try take(0, ["restarts": "true"]).isGranted)
        pass(200)
        #expect(try holder() == "pearl")
        stop(0)
        pass(30)
        #expect(try holder() == "pearl")
        start(0)
        pass(5)
        #expect(try holder() == nil)
    }

    /// A new leader does not know when the host was last heard.
    @Test mutating func lockSurvivesLeaderChange() throws {
        #expect(try take(0).isGranted)
        pass(10)
        try world.restart()
        for index in osds.indices {
            osds[index].session = world.open(.osd(osds[index].id), incarnation: osds[index].incarnation)
        }
        let other = TurnTests(world, osds)
        other.pass(10)
        #expect(try other.holder() == "pearl")
        #expect(try !other.take(1).isGranted)
        other.pass(10)
        #expect(try other.holder() == nil)
    }

    private init(_ world: World, _ osds: [TestOSD]) {
        (self.world, self.osds) = (world, osds)
        client = world.open(.client, incarnation: 99)
    }

    @Test func lockIsDeniedWhileClusterIsDegraded() throws {
        stop(2)
        pass(2)
        #expect(
            try take(0) == MaintenanceLockReport(isGranted: false, waiting: ["osd.2 is down: start it, or mark it out"])
        )
        // The host with the broken daemon may restart it.
        #expect(
            try take(2) == MaintenanceLockReport(isGranted: true, waiting: ["osd.2 is down: start it, or mark it out"]))
        #expect(try take(2, ["stopping": "true"]) == MaintenanceLockReport(isGranted: true, waiting: []))
    }

    /// With fewer OSDs than copies, PGs would never become clean.
    @Test func outHostDoesNotBlockLock() throws {
        stop(2)
        #expect(try world.command(client, 5001, "osd out", ["ids": "2"]).errno == 0)
        pass(2)
        #expect(try take(0) == MaintenanceLockReport(isGranted: true, waiting: []))
    }

    @Test func hostWithoutDaemonsNeedsNoLock() throws {
        let reply = try world.command(client, 5000, "turn take", ["host": "ruby", "purpose": "upgrade", "ids": ""])
        #expect(reply.errno == EINVAL && reply.message == "host ruby has no OSD and no monitor, and needs no turn")
    }
}
