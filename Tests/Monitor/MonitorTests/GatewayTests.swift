import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// Tracking of gateways, their clients and their failures.
@Suite struct GatewayTests {
    private func report(_ name: String = "opal", _ images: [String] = []) -> GatewayReport {
        var report = GatewayReport(name: name, addresses: ["127.0.0.1:10809"])
        report.use(images.map { .init(image: $0, clients: ["127.0.0.1:4242", "process 812 (qemu)"]) })
        return report
    }

    /// Sends a gateway's report in a new session, and returns the session.
    @discardableResult
    private func sendReport(_ report: GatewayReport, _ world: World, as entity: String? = nil) throws -> SessionID {
        let session = world.open(.client, incarnation: UInt64(1000 + world.sent.count), as: entity)
        #expect(try world.command(session, 1, "gateway report", input: report.encoded).errno == 0)
        return session
    }

    private func status(_ world: World) throws -> ClusterStatus {
        let client = world.open(.client, incarnation: UInt64(500_000 + world.sent.count))
        defer { world.core.sessionClosed(client) }
        return try ClusterStatus(json: try world.command(client, 1, "status").output)
    }

    private func gateways(_ world: World) throws -> [GatewayLine] {
        let client = world.open(.client, incarnation: UInt64(500_000 + world.sent.count))
        return try [GatewayLine](json: try world.command(client, 1, "gateway ls").output)
    }

    /// Advances the time while these gateways keep reporting.
    private func pass(_ seconds: Int, _ world: World, _ living: [(GatewayReport, SessionID)]) throws {
        for second in 0..<seconds {
            if second % 15 == 0 {
                for (report, session) in living {
                    try world.command(session, UInt64(world.nowMilliseconds), "gateway report", input: report.encoded)
                }
            }
            world.advance(1000)
        }
    }

    @Test func servingGatewayIsListedWithItsClients() throws {
        let world = try World()
        try sendReport(report("opal", ["rbd/vm1", "rbd/vm2"]), world)
        try sendReport(report("pearl"), world)
        let lines = try gateways(world)
        #expect(lines.map(\.name) == ["opal", "pearl"] && lines.map(\.state) == ["serves", "serves"])
        #expect(lines[0].exports?.map(\.image) == ["rbd/vm1", "rbd/vm2"])
        #expect(lines[0].exports?[0].clients == ["127.0.0.1:4242", "process 812 (qemu)"])
        #expect(lines[0].exports?[0].numClients == 2 && lines[1].exports == [])
        #expect(lines[0].numImages == 2 && lines[0].numClients == 4)
        #expect(try status(world).text.contains("\n    gateways: 2\n"))
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
    }

    /// An epoch for each report would be sent to all subscribers.
    @Test func unchangedReportsCreateNoEpoch() throws {
        let world = try World()
        let session = try sendReport(report(), world)
        let epoch = world.map.epoch
        try pass(120, world, [(report("opal", ["rbd/vm1"]), session)])
        #expect(world.map.epoch == epoch)
        #expect(try gateways(world)[0].exports?.count == 1)
    }

    @Test func stoppedGatewayIsNotReportedDown() throws {
        let world = try World()
        let session = try sendReport(report(), world)
        var last = report()
        last.isLeaving = true
        try world.command(session, 2, "gateway report", input: last.encoded)
        world.core.sessionClosed(session)
        #expect(try gateways(world).isEmpty)
        world.advance(600_000)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
        #expect(try !status(world).text.contains("gateways"))
    }

    @Test func silentGatewayStaysDownAcrossLeaderChange() throws {
        let world = try World()
        let pearl = try sendReport(report("pearl"), world)
        world.core.sessionClosed(try sendReport(report(), world))
        try pass(55, world, [(report("pearl"), pearl)])
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
        #expect(try gateways(world).map(\.state) == ["awaited", "serves"])
        try pass(10, world, [(report("pearl"), pearl)])
        let check = try #require(try status(world).health.checks["GATEWAY_DOWN"])
        #expect(check.summary.message == "1 gateways down: opal" && check.summary.count == 1)
        #expect(check.detail[0].message.hasPrefix("gateway opal at 127.0.0.1:10809 is silent since 2023-"))
        #expect(try status(world).text.contains("\n    gateways: 2, opal silent\n"))

        try world.restart()
        #expect(try status(world).health.checks["GATEWAY_DOWN"]?.summary.count == 1)
        try sendReport(report(), world)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
    }

    /// A host that has lost power does not close its connections.
    @Test func silentGatewayIsDownDespiteOpenSession() throws {
        let world = try World()
        try sendReport(report(), world)
        world.advance(45_000)
        #expect(try gateways(world)[0].state == "serves")
        world.advance(20_000)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] != nil)
    }

    @Test func closingAStalledGatewaysSessionDoesNotRestartItsGracePeriod() throws {
        let world = try World()
        let session = try sendReport(report(), world)
        world.advance(45_000)
        world.core.sessionClosed(session)
        world.advance(20_000)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] != nil)
    }

    @Test func newLeaderRestartsGracePeriod() throws {
        let world = try World()
        for name in ["opal", "pearl", "ruby"] { try sendReport(report(name), world) }
        world.advance(40_000)
        try world.restart()
        world.advance(50_000)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
        #expect(try gateways(world).allSatisfy { $0.state == "awaited" })
        let sessions = try ["opal", "pearl", "ruby"].map { (report($0), try sendReport(report($0), world)) }
        try pass(120, world, sessions)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
    }

    @Test func gracePeriodIsConfigurable() throws {
        let world = try World()
        let client = world.open(.client)
        try world.command(client, 1, "config set", ["who": "mon", "name": "mon_gateway_grace", "value": "600"])
        world.core.sessionClosed(try sendReport(report(), world))
        world.advance(590_000)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
        world.advance(20_000)
        #expect(try status(world).health.checks["GATEWAY_DOWN"] != nil)
    }

    @Test func gatewayWithRotatedKeyIsReportedRefused() throws {
        let world = try World()
        let client = world.open(.client)
        let name = "client.nbd.opal"
        try world.command(client, 1, "auth get-or-create", ["entity": name, "caps mon": "profile rbd"])
        let session = try sendReport(report(), world, as: name)
        #expect(try world.command(client, 2, "auth rotate", ["entity": name]).errno == 0)
        // The gateway serves as long as its session lasts.
        try pass(60, world, [(report(), session)])
        #expect(try status(world).health.checks["GATEWAY_REFUSED"] == nil)
        world.core.sessionClosed(session)
        world.advance(65_000)
        let check = try #require(try status(world).health.checks["GATEWAY_REFUSED"])
        #expect(check.summary.message == "1 gateways refused (key): opal")
        #expect(check.detail[0].message.contains("the key of client.nbd.opal has changed"))
        #expect(try status(world).text.contains("\n    gateways: 1, opal refused (key)\n"))
        #expect(try status(world).health.checks["GATEWAY_DOWN"] == nil)
        let log = try [LogReport](json: try world.command(client, 3, "log last").output)
        #expect(log.contains { $0.message == "Health check failed: 1 gateways refused (key): opal (GATEWAY_REFUSED)" })

        world.core.sessionClosed(try sendReport(report(), world, as: name))
        #expect(try status(world).health.checks["GATEWAY_REFUSED"] == nil)
        // Its current key would be accepted.
        world.advance(65_000)
        #expect(try gateways(world)[0].state == "silent")
        // Without a key it is not expected back.
        try world.command(client, 4, "auth rm", ["entity": name])
        #expect(try gateways(world).isEmpty)
    }

    @Test func removedGatewayIsForgotten() throws {
        let world = try World()
        let client = world.open(.client)
        let session = try sendReport(report(), world)
        #expect(try world.command(client, 1, "gateway rm", ["name": "opal"]).errno == 16)
        #expect(try world.command(client, 2, "gateway rm", ["name": "pearl"]).errno == 2)
        world.core.sessionClosed(session)
        #expect(try world.command(client, 3, "gateway rm", ["name": "opal"]).errno == 0)
        #expect(try gateways(world).isEmpty)
        // The gateway was still alive.
        try sendReport(report(), world)
        #expect(try gateways(world).map(\.state) == ["serves"])
    }

    @Test func imageTakeoverIsLoggedOnce() throws {
        let world = try World()
        var takeover = report("pearl", ["rbd/vm1"])
        takeover.takeovers = [.init(image: "rbd/vm1", previousOwner: "nbd@opal:812\u{9b}")]
        let session = try sendReport(takeover, world)
        // The reply was lost, and the gateway resends the report.
        try world.command(session, 1, "gateway report", input: takeover.encoded)
        let client = world.open(.client)
        let log = try [LogReport](json: try world.command(client, 1, "log last").output)
        let lines = log.map(\.message).filter { $0.contains("rbd/vm1") }
        #expect(lines == ["gateway pearl has taken rbd/vm1 over from nbd@opal:812?"])
        let audit = try [LogReport](json: try world.command(client, 2, "log last", ["channel": "audit"]).output)
        #expect(!audit.contains { $0.message.contains("gateway") })
    }

    @Test func otherEntityCannotReportForServingGateway() throws {
        let world = try World()
        let client = world.open(.client)
        for name in ["client.opal", "client.other"] {
            try world.command(
                client, UInt64(world.sent.count), "auth get-or-create", ["entity": name, "caps mon": "allow r"])
        }
        try sendReport(report(), world, as: "client.opal")
        var last = report("opal", ["rbd/other"])
        try sendReport(last, world, as: "client.other")
        last.isLeaving = true
        try sendReport(last, world, as: "client.other")
        #expect(try gateways(world).map(\.entity) == ["client.opal"])
        #expect(try gateways(world)[0].exports == [])
        let stranger = world.open(.client, as: "client.nobody")
        #expect(try world.command(stranger, 1, "gateway report", input: last.encoded).errno == 13)
    }

    @Test func malformedReportIsRejected() throws {
        let world = try World()
        let client = world.open(.client)
        #expect(try world.command(client, 1, "gateway report", input: Bytes("x")).errno == 22)
        #expect(try world.command(client, 2, "gateway report", input: report("a\nb").encoded).errno == 22)
        #expect(try world.command(client, 3, "gateway report", input: report("").encoded).errno == 22)
        #expect(try gateways(world).isEmpty)
        let long = GatewayReport(name: "opal", addresses: (0..<100).map { "127.0.0.1:\($0)" })
        #expect(try GatewayReport(decoding: long.encoded).addresses.count == MonitorLimits.gatewayAddresses)
    }

    /// Otherwise each figure would appear once per gateway.
    @Test func onlyOneGatewayReportsCephClients() throws {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds.prefix(2) {
            var statistics = OSDStatistics(
                id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 10, used: 5, groups: [])
            statistics.images = Bytes("\(osd.id)")
            world.receive(.statistics(statistics), from: osd.session)
        }
        let client = world.open(.client, incarnation: 9000)
        var number: UInt64 = 0
        func reportedImages(_ gateway: String?) throws -> [String] {
            number += 1
            let reply = try world.command(
                client, number, "osd images", gateway.map { ["gateway": $0] } ?? [:])
            var reader = ByteReader(reply.output)
            return try reader.readArray(atMost: 9) { r throws(WireError) in
                String(try r.readBytes(atMost: MonitorLimits.images))
            }.sorted()
        }
        #expect(try reportedImages(nil) == ["osd.0", "osd.1"])
        #expect(try reportedImages("opal") == [])
        let sessions = [9001, 9002, 9003].map { world.open(.client, incarnation: $0) }
        for (name, session) in zip(["opal", "pearl", "agate"], sessions) {
            var report = report(name)
            // agate runs an earlier release, which never asks.
            report.tracksCephClients = name != "agate"
            #expect(try world.command(session, 1, "gateway report", input: report.encoded).errno == 0)
        }
        #expect(try reportedImages("opal") == ["osd.0", "osd.1"])
        #expect(try reportedImages("pearl") == [])
        world.core.sessionClosed(sessions[0])
        #expect(try reportedImages("pearl") == ["osd.0", "osd.1"])
    }
}
