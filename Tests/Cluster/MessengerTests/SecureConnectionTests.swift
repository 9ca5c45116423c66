import Authentication
import ClusterMap
import Logging
import Messenger
import NIOCore
import NIOPosix
import Protocol
import Testing
import Wire

/// Forwards and records bytes, as an eavesdropper could.
private final class Eavesdropper: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let other: any Channel
    private let captured: NIOLoopBoundBox<ByteBuffer>

    init(to other: any Channel, _ captured: NIOLoopBoundBox<ByteBuffer>) {
        self.other = other
        self.captured = captured
    }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let buffer = unwrapInboundIn(data)
        captured.value.writeImmutableBuffer(buffer)
        other.writeAndFlush(buffer, promise: nil)
    }
    func channelInactive(context: ChannelHandlerContext) { other.close(promise: nil) }

    static func listen(
        to target: Endpoint, _ captured: NIOLoopBoundBox<ByteBuffer>, on loop: any EventLoop
    ) async throws -> any Channel {
        try await ServerBootstrap(group: loop).childChannelInitializer { near in
            ClientBootstrap(group: loop).connect(host: target.host, port: Int(target.port)).flatMapThrowing {
                try $0.pipeline.syncOperations.addHandler(Eavesdropper(to: near, captured))
                try near.pipeline.syncOperations.addHandler(Eavesdropper(to: $0, captured))
            }
        }.bind(host: "127.0.0.1", port: 0).get()
    }
}

@Suite(.serialized) struct SecureConnectionTests {
    private let loop = MultiThreadedEventLoopGroup.singleton.next()

    /// The reason why a client is rejected. The server's owner gets no event for rejected clients.
    private func refusal(
        of keys: TestKeys?, by server: TestKeys?, to entity: Entity = .monitor("a"), as client: Entity = .client("c")
    ) async throws -> String {
        let server = try await Party(entity, incarnation: 1, on: loop, keys: server)
        let client = try await Party(client, incarnation: 2, on: loop, keys: keys)
        let endpoint = try await server.listen()
        _ = try await client.run { $0.messenger.connect(to: endpoint) }
        #expect(try await client.wait { !$0.reasons.isEmpty || !$0.opened.isEmpty })
        let reason = try await client.run { $0.reasons.first?.description ?? "none" }
        if case .monitor = entity { #expect(try await server.run { $0.opened.isEmpty } == (reason != "none")) }
        try await client.shutdown()
        try await server.shutdown()
        return reason.replacing("\(endpoint)", with: "HERE")
    }

    @Test func bothEndsLearnAuthenticatedIdentity() async throws {
        let server = try await Party(.monitor("a"), incarnation: 1, on: loop, echoes: true, keys: .knowing())
        let client = try await Party(.client("c"), incarnation: 2, on: loop, keys: .showing())
        let endpoint = try await server.listen()
        try await client.run { owner in
            owner.messenger.send(CountingOwner.command(1), to: owner.messenger.connect(to: endpoint))
        }
        #expect(try await client.wait { $0.received == [1] })
        let seen = try await server.run { $0.peers.first?.authenticatedPeer }
        #expect(seen == AuthenticatedPeer(entity: "client.admin", capabilities: Capabilities([.osd: "allow *"])))
        #expect(try await client.run { $0.peers.first?.authenticatedPeer?.entity } == "mon.a")
        try await client.shutdown()
        try await server.shutdown()
    }

    @Test func rejectionMessageNamesRemedy() async throws {
        let unknown =
            "HERE does not admit client.admin: it has another key there, or none: see nacre auth get-or-create"
            + ", or let the host join again if it was removed"
        #expect(try await refusal(of: .showing(), by: .knowing("client.other")) == unknown)
        #expect(try await refusal(of: .showing(), by: .knowing("client.admin", 2)) == unknown)
        #expect(
            try await refusal(of: nil, by: .knowing())
                == "HERE requires authentication, and there is no key: give --keyring FILE")
        #expect(
            try await refusal(of: .showing(), by: nil)
                == "HERE has no keys: enable authentication there, or connect without a key")
        var open = TestKeys.knowing()
        open.admitsUnauthenticated = true
        #expect(try await refusal(of: nil, by: open) == "none")
    }

    @Test func impersonationIsRejected() async throws {
        #expect(
            try await refusal(of: .showing("osd.3"), by: .knowing("osd.3"), as: .osd(OSDID(3))) == "none")
        #expect(
            try await refusal(of: .showing("osd.3"), by: .knowing("osd.3"), as: .osd(OSDID(4))) == "not admitted")
        // Keys for one service are not valid for the other.
        #expect(
            try await refusal(of: .showing(), by: .knowing(), to: .osd(OSDID(1)))
                == "HERE is osd.1, which was not asked for")
    }

    @Test(arguments: [
        (Encryption.betweenHosts, Encryption.betweenHosts, false), (.always, .never, false), (.never, .always, false),
        (.never, .never, true),
    ])
    func trafficIsEncryptedUnlessBothEndsOptOut(client: Encryption, server: Encryption, isReadable: Bool) async throws {
        let captured = NIOLoopBoundBox.makeBoxSendingValue(ByteBuffer(), eventLoop: loop)
        let server = try await Party(
            .monitor("a"), incarnation: 1, on: loop, echoes: true, keys: .knowing().encrypting(server))
        let client = try await Party(.client("c"), incarnation: 2, on: loop, keys: .showing().encrypting(client))
        let proxy = try await Eavesdropper.listen(to: server.listen(), captured, on: loop)
        let endpoint = Endpoint(host: "127.0.0.1", port: UInt16(proxy.localAddress!.port!))
        let long = String(repeating: "open sesame ", count: 300)
        try await client.run { owner in
            let session = owner.messenger.connect(to: endpoint)
            owner.messenger.send(CountingOwner.command(1, "open sesame"), to: session)
            owner.messenger.send(CountingOwner.command(2, long), to: session)
        }
        #expect(try await client.wait { $0.received == [1, 2] })
        let text = try await loop.submit { String(buffer: captured.value) }.get()
        #expect(text.utf8.count > 2 * long.utf8.count)
        #expect(text.contains("sesame") == isReadable)
        try await client.shutdown()
        try await server.shutdown()
        try await proxy.close()
    }
}
