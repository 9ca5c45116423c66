import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// The data behind `nacre top` and the web page.
@Suite struct OverviewTests {
    private func overview(_ world: World) throws -> Overview {
        let client = world.open(.client, incarnation: UInt64(500_000 + world.sent.count))
        return try Overview(json: try world.command(client, 1, "overview").output)
    }

    private func load(_ image: String, writes: UInt32, time: UInt32, slowest: UInt32) -> GatewayReport.Load {
        var load = GatewayReport.Load(image: image)
        (load.writes, load.writeTime, load.slowest, load.cause) = (writes, time, slowest, "disks, osd.4 last")
        return load
    }

    @Test func imagesOfAllGatewaysAreSortedByLoad() throws {
        let world = try World()
        for (index, loads) in [
            [load("rbd/a", writes: 5, time: 2000, slowest: 9000), load("rbd/b", writes: 7, time: 100, slowest: 1)],
            [load("rbd/a", writes: 4, time: 500, slowest: 812_000)],
        ].enumerated() {
            var report = GatewayReport(name: "host\(index)", addresses: [])
            report.setLoads(loads)
            let session = world.open(.client, incarnation: UInt64(1000 + index))
            #expect(try world.command(session, 1, "gateway report", input: report.encoded).errno == 0)
        }
        let images = try overview(world).images
        #expect(images.map(\.image) == ["rbd/a", "rbd/b"] && images.map(\.writeOpPerSec) == [9, 7])
        #expect(images[0].writeMs == 2 && images[0].slowestMs == 812 && images[0].slowestCause == "disks, osd.4 last")
    }

    /// The monitor goes on while it is computed, and no request gets a state that is older than itself.
    @Test func laterRequestsShareTheNextOverview() throws {
        let world = try World(), client = world.open(.client, incarnation: 1000)
        world.backgroundQueries = []
        world.ask(client, 1, "overview")
        world.ask(client, 2, "overview")
        #expect(try world.command(client, 3, "log", ["logtext": "new"]).errno == 0)
        world.ask(client, 4, "overview")
        world.clear()
        for _ in 0..<2 {
            try #require(world.backgroundQueries?.count == 1)
            let query = world.backgroundQueries?.popLast()
            query?()
        }
        let replies = world.sent.compactMap { if case .commandReply(let reply) = $0.message { reply } else { nil } }
        #expect(replies.map(\.number) == [1, 2, 4] && world.backgroundQueries?.isEmpty == true)
        #expect(try replies.map { try Overview(json: $0.output).log.last?.message == "new" } == [false, true, true])
    }

    @Test func downOSDShowsWhenItIsMarkedOut() throws {
        let world = try World()
        _ = try world.threeUp()
        _ = try world.run("osd down", ["ids": "2"])
        world.advance(3000)
        #expect(try overview(world).hosts[0].osds.map(\.outInSeconds) == [nil, nil, 598])
        _ = try world.run("osd add-noout", ["ids": "pearl", "set": "true"])
        #expect(try overview(world).hosts[0].osds[2].outInSeconds == nil)
    }

    /// No user-supplied name breaks a line or reaches the terminal as an escape sequence, and all lines fit.
    @Test func screenFitsItsSize() throws {
        let world = try World()
        var report = GatewayReport(name: "host", addresses: [])
        report.setLoads((0..<99).map { load("rbd/\u{1b}[2J\u{9b}1mvm 漢字 \($0)", writes: $0, time: 1, slowest: $0) })
        let session = world.open(.client, incarnation: 1000)
        #expect(try world.command(session, 1, "gateway report", input: report.encoded).errno == 0)
        #expect(try world.command(session, 2, "log", ["logtext": "a\u{9b}b"]).errno == 22)
        let overview = try overview(world)
        #expect(overview.images.count == 64)
        for (width, height) in [(80, 24), (20, 5), (1, 1), (200, 100)] {
            let screen = overview.screen(width: width, height: height)
            #expect(screen.count <= height)
            for line in screen {
                #expect(line.text.unicodeScalars.allSatisfy { $0.value >= 0x20 && !(0x7f...0x9f).contains($0.value) })
                #expect(line.text.count <= width)
            }
        }
    }
}
