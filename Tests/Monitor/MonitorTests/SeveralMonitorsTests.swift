import ClusterMap
import Glibc
import Logging
import Messenger
import Monitor
import MonitorClient
import NIOPosix
import Protocol
import Testing
import Wire

/// Several monitor daemons over loopback.
@Suite struct SeveralMonitorsTests {
    /// Sends a command as a new client that knows these monitors.
    private func ask(
        _ monitors: [Endpoint], _ words: String, _ arguments: [String: String] = [:]
    ) async throws -> CommandReply {
        var random = SystemRandomNumberGenerator()
        let connection = try await MonitorConnection(
            monitors: monitors, identity: Identity(cluster: nil, entity: .client("test"), incarnation: random.next()),
            on: MultiThreadedEventLoopGroup.singleton.next(), logger: Logger(label: "test"))
        let reply = try await connection.command(
            words: words.split(separator: " ").map(String.init), arguments: arguments)
        try await connection.shutdown()
        return reply
    }

    /// Repeats a command until `isDone` accepts the reply. Nothing announces when the other monitors have caught up.
    private func ask(
        _ monitors: [Endpoint], _ words: String, _ arguments: [String: String] = [:],
        until isDone: (CommandReply) throws -> Bool
    ) async throws {
        let end = ContinuousClock.now + .seconds(30)
        var reply = try await ask(monitors, words, arguments)
        while try !isDone(reply) {
            try #require(ContinuousClock.now < end, "\(words): \(reply.message) \(String(reply.output))")
            reply = try await ask(monitors, words, arguments)
        }
    }

    private func monitor(
        _ name: String, _ scratch: Scratch, port: UInt16 = 0, join: [Endpoint] = [], _ firstMap: OSDMap? = nil
    ) async throws -> (daemon: MonitorDaemon, endpoint: Endpoint) {
        var configuration = MonitorConfiguration(
            directory: "\(scratch.path)/\(name)", name: name, listen: Endpoint(host: "127.0.0.1", port: port))
        configuration.join = join
        configuration.firstMap = firstMap
        let daemon = MonitorDaemon(configuration)
        return (daemon, try await daemon.start().endpoint)
    }

    @Test func quorumSurvivesLossOfLeader() async throws {
        let scratch = try Scratch()
        let a = try await monitor("a", scratch)
        #expect(try await ask([a.endpoint], "pool create", ["pool": "first"]).errno == 0)
        let bootstrapState = try BootstrapState(
            decoding: try await ask([a.endpoint], "auth monitor", ["name": "b"]).output)
        #expect(bootstrapState.key == nil)
        let b = try await monitor("b", scratch, join: [a.endpoint], bootstrapState.firstMap)
        let c = try await monitor("c", scratch, join: [a.endpoint], bootstrapState.firstMap)

        // Refused until both are connected and have all epochs.
        try await ask([a.endpoint], "mon add", ["names": "b c"]) { $0.errno == 0 }
        let dump = try QuorumReport(json: try await ask([b.endpoint], "mon dump").output)
        #expect(dump.mons.filter(\.decides).map(\.name).sorted() == ["a", "b", "c"])
        #expect(["a", "b", "c"].contains(dump.quorumLeaderName))

        // Any monitor takes the command, and the leader answers.
        #expect(try await ask([c.endpoint], "pool create", ["pool": "second"]).errno == 0)
        #expect(try await ask([b.endpoint], "pool get", ["pool": "second"]).errno == 0)

        await a.daemon.stop()
        #expect(try await ask([a.endpoint, b.endpoint, c.endpoint], "pool create", ["pool": "third"]).errno == 0)
        #expect(try await ask([c.endpoint], "pool get", ["pool": "first"]).errno == 0)

        // The returning monitor catches up, so that another one may fail.
        let again = try await monitor("a", scratch, port: a.endpoint.port)
        try await ask([b.endpoint, c.endpoint], "mon dump") { reply in
            try QuorumReport(json: reply.output).quorumNames.count == 3
        }
        await b.daemon.stop()
        #expect(try await ask([again.endpoint, c.endpoint], "pool get", ["pool": "third"]).errno == 0)
        #expect(try await ask([again.endpoint, c.endpoint], "pool create", ["pool": "fourth"]).errno == 0)

        // And back to one. That is refused while the leader has not heard from `a` lately. If the leader changes before
        // it has replied, the command is sent again, and finds the votes gone.
        try await ask([again.endpoint, c.endpoint], "mon rm", ["names": "b c"]) { reply in
            try #require([0, EBUSY, ENOENT].contains(reply.errno), "\(reply.message)")
            return reply.errno != EBUSY
        }
        let remaining = try QuorumReport(json: try await ask([again.endpoint], "mon dump").output)
        #expect(remaining.mons.map(\.name) == ["a"])
        await c.daemon.stop()
        #expect(try await ask([again.endpoint], "pool create", ["pool": "fifth"]).errno == 0)
        await again.daemon.stop()
    }
}
