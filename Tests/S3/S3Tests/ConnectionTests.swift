import ClusterMap
import NIOCore
import NIOPosix
import S3
import S3Gateway
import Testing

/// What a client sees on its connection.
@Suite struct ConnectionTests {
    let fixture: Fixture

    init() async throws {
        fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    /// Sends `bytes`, and returns everything that the server sends back.
    private func answers(to bytes: String, closingOutput: Bool = false, at gateway: Fixture? = nil) async throws
        -> String
    {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let server = await S3Server((gateway ?? fixture).service, connections: 1, on: loop) { _ in }
        let address = try await server.listen(at: Endpoint(host: "127.0.0.1", port: 0))
        let client = try await ClientBootstrap(group: loop).connect(host: address.host, port: Int(address.port)) {
            channel in
            channel.eventLoop.makeCompletedFuture {
                try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
            }
        }
        let answers = try await client.executeThenClose { answers, requests in
            try await requests.write(ByteBuffer(string: bytes))
            if closingOutput { try await client.channel.close(mode: .output) }
            return try await answers.reduce(into: "") { $0 += String(buffer: $1) }
        }
        await server.stop(within: .seconds(10))
        return answers
    }

    private func put(_ name: String, _ announced: String) -> String {
        let request = fixture.signed("PUT", "/mails/\(name)", [:], length: announced.utf8.count)
        let fields = request.fields.all.map { "\($0.name): \($0.value)\r\n" }.joined()
        return "PUT /mails/\(name) HTTP/1.1\r\n\(fields)\r\n\(announced)"
    }

    @Test func halfClosedClientIsAnswered() async throws {
        let answers = try await answers(to: put("a", "hello") + put("b", "again"), closingOutput: true)
        #expect(answers.matches(of: #/HTTP/1.1 (\d+)/#).map(\.1) == ["200", "200"])
    }

    @Test func http10AndProxyRequestsAreAccepted() async throws {
        let request = put("a", "hello").replacing(
            "/mails/a HTTP/1.1", with: "http://s3.example.com/mails/a HTTP/1.0\r\nConnection: keep-alive")
        let response = try await answers(to: request, closingOutput: true)
        #expect(response.hasPrefix("HTTP/1.1 200") && response.contains("Connection: keep-alive"))
    }

    @Test func requestWithoutMemoryGetsSlowDown() async throws {
        let gateway = fixture.another(memory: MemoryBudget(clients: 64 << 10))
        #expect(try await answers(to: put("a", "hello"), at: gateway).contains("<Code>SlowDown</Code>"))
    }

    @Test func bytesAfterBodyAreParsedAsNextRequest() async throws {
        let answers = try await answers(
            to: put("a", "hello") + put("b", "again") + "and more\r\n\r\n" + put("c", "late"))
        #expect(answers.matches(of: #/HTTP/1.1 (\d+)/#).map(\.1) == ["200", "200", "400"])
        #expect(answers.contains("<Code>InvalidRequest</Code>"))
        #expect(try await fixture.text("GET", "/mails/a") == "hello")
        #expect(try await fixture.text("GET", "/mails/b") == "again")
        #expect(await fixture.ask("GET", "/mails/c").status == 404)
    }
}
