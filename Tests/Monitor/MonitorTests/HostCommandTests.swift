import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// `host ls` and `host drain`.
@Suite struct HostCommandTests {
    private let world: World

    init() throws { world = try World(failureDomain: .host) }

    private func join(_ host: String, used: UInt64 = 1 << 30) throws -> TestOSD {
        let osd = try world.newOSD(host: host)
        world.receive(.boot(osd.boot), from: osd.session)
        world.receive(osd.statistics(world.map, used: used), from: osd.session)
        return osd
    }

    private func ask(_ words: String, _ arguments: [String: String] = [:]) throws -> CommandReply {
        try world.command(
            world.open(.client, incarnation: world.nowMilliseconds &+ UInt64(world.sent.count)), 1, words, arguments)
    }

    private var isAllIn: Bool { world.map.osdsInOrder.allSatisfy(\.record.isIn) }

    private func hosts() throws -> [HostReport] { try [HostReport](json: try ask("host ls").output) }

    @Test func hostsAreListedWithOSDsAndUsage() throws {
        for host in ["pearl", "pearl", "opal"] { _ = try join(host) }
        let found = try hosts()
        #expect(found.map(\.host) == ["opal", "pearl"])
        #expect(found.map(\.osds) == [[2], [0, 1]])
        #expect(found.map(\.state) == [.up, .up])
        #expect(found.map(\.bytesUsed) == [1 << 30, 2 << 30])
        #expect(found.table.split(separator: "\n").last == "pearl  up     0-1   -        -         64  2 GiB  20 GiB")
    }

    @Test func hostIsDrainedWhenOthersHaveCapacity() throws {
        for host in ["pearl", "opal", "onyx"] { _ = try join(host) }
        var reply = try ask("host drain", ["host": "pearl"])
        #expect(
            reply.errno == 16 && reply.message.contains("places for 2 of the 3 copies of pool 'rbd'"),
            "\(reply.message)")
        #expect(isAllIn)
        _ = try join("ruby")
        reply = try ask("host drain", ["host": "pearl"])
        #expect(reply.errno == 0 && reply.message == "marked out osd.0", "\(reply.message)")
        #expect(try hosts().first { $0.host == "pearl" }?.state == .drained)
        #expect(try ask("host drain", ["host": "pearl"]).message == "all OSDs of host pearl are out already")
        #expect(try ask("host drain", ["host": "pearl", "undo": "true"]).message == "marked in osd.0")
        #expect(isAllIn)
        #expect(try ask("host drain", ["host": "garnet"]).errno == 2)
    }

    /// The other OSDs must have capacity for their own data and the moved data. What snapshots share is copied once.
    @Test(arguments: [0, 199 << 20] as [UInt64]) func hostIsDrainedOnlyIfOthersHaveSpace(shared: UInt64) throws {
        let osds = try ["pearl", "opal", "onyx", "ruby"].map { try join($0, used: 8 << 30) }
        for osd in osds {
            guard case .statistics(var reported) = osd.leading(world.map, .activeClean) else { continue }
            reported.used = 8 << 30
            for index in reported.groups.indices {
                reported.groups[index].counts.bytes = (200 << 20) - shared
                reported.groups[index].counts.sharedBytes = shared
            }
            world.receive(.statistics(reported), from: osd.session)
        }
        let reply = try ask("host drain", ["host": "pearl"])
        #expect(reply.errno == (shared == 0 ? 28 : 0), "\(reply.message)")
        #expect(reply.message.contains("% full: add OSDs") == (shared == 0))
    }
}
