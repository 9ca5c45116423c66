import ClusterMap
import Conditions
import Foundation
import Glibc
import Messenger
import NIOCore
import NIOPosix
import Protocol
import Testing
import Wire

/// A private network: event loops whose sockets are in their own namespace, with a non-loopback address.
private enum PrivateNetwork {
    static let address = "10.77.0.1"

    /// One thread leaves the process's network namespace. The threads and programs that it starts inherit the new one.
    static func makeLoops() async throws -> MultiThreadedEventLoopGroup {
        try await withCheckedThrowingContinuation { continuation in
            Thread.detachNewThread {
                let lines = ["link set lo up", "addr add \(address)/24 dev lo"]
                guard leaveNetwork(), lines.allSatisfy(configure) else {
                    return continuation.resume(throwing: POSIXError(.ENETDOWN))
                }
                continuation.resume(returning: MultiThreadedEventLoopGroup(numberOfThreads: 2))
            }
        }
    }

    /// `unshare` with `CLONE_NEWNET`, which Swift does not see.
    private static func leaveNetwork() -> Bool {
        guard let function = dlsym(nil, "unshare") else { return false }
        return unsafeBitCast(function, to: (@convention(c) (CInt) -> CInt).self)(0x4000_0000) == 0
    }

    private static func configure(_ line: String) -> Bool {
        var words = (["ip"] + line.split(separator: " ").map(String.init)).map { strdup($0) } + [nil]
        defer { words.forEach { free($0) } }
        var pid: pid_t = 0, status: CInt = 0
        guard posix_spawn(&pid, ExternalProgram.ip.path, nil, nil, &words, environ) == 0 else { return false }
        return waitpid(pid, &status, 0) == pid && status == 0
    }
}

@Suite(.serialized, .enabled(if: geteuid() == 0, "needs root"), .needs(.ip)) struct NetworkTests {
    @Test func nonLoopbackAddressRequiresAuthentication() async throws {
        let group = try await PrivateNetwork.makeLoops()
        let server = try await Party(.monitor("a"), incarnation: 1, on: group.next(), echoes: true, keys: .knowing())
        let client = try await Party(.client("c"), incarnation: 2, on: group.next(), keys: .showing())
        let endpoint = try await server.listen(Endpoint(host: PrivateNetwork.address, port: 0))
        #expect(endpoint.host == PrivateNetwork.address && endpoint.port > 0)
        try await client.run { owner in
            owner.messenger.send(CountingOwner.command(1), to: owner.messenger.connect(to: endpoint))
        }
        #expect(try await client.wait { $0.received == [1] })
        #expect(try await server.run { $0.peers.first?.address.hasPrefix(PrivateNetwork.address) } == true)

        // A messenger without a key does not connect, and a peer that connects anyway learns nothing.
        let bare = try await Party(.client("c"), incarnation: 3, on: group.next())
        _ = try await bare.run { $0.messenger.connect(to: endpoint) }
        #expect(try await bare.wait { "\($0.reasons)".contains("without authentication only loopback") })
        await #expect {
            try await bare.listen(Endpoint(host: PrivateNetwork.address, port: 0))
        } throws: { "\($0)".contains("without authentication only loopback") }
        let hello = Hello(
            method: .none, identity: Identity(cluster: nil, entity: .client("x"), incarnation: 1), cookie: 1,
            acceptorCookie: 0, attempt: 1, lastReceived: 0)
        let payload = Payload(hello.encoded)
        let frame = OutgoingFrame(header: FrameHeader(.hello, payload: payload), payload: payload)
        var bytes = [UInt8](repeating: 0, count: frame.byteCount)
        bytes.withUnsafeMutableBytes { frame.encode(into: $0) }
        let answer = try await answer(to: bytes, at: endpoint, on: group.next())
        #expect(answer.dropFirst(FrameHeader.byteCount).contains("not admitted"))

        try await client.shutdown()
        try await bare.shutdown()
        try await server.shutdown()
        try await group.shutdownGracefully()
    }

    @Test func listenerBindsFirstFreePortOfRange() async throws {
        let group = try await PrivateNetwork.makeLoops()
        let loop = group.next()
        var bound: [Endpoint] = []
        var parties: [Party] = []
        for number in 0..<3 {
            let party = try await Party(.osd(OSDID(Int32(number))), incarnation: 1, on: loop)
            parties.append(party)
            let owner = party.owner
            let listening = loop.flatSubmit {
                owner.value.messenger.listen(on: Endpoint(host: "127.0.0.1", port: 6800), upTo: 6801)
            }
            if number < 2 {
                bound.append(try await listening.get())
            } else {
                await #expect { try await listening.get() } throws: {
                    "\($0)".contains("127.0.0.1:6801: another process")
                }
            }
        }
        #expect(bound.map(\.port) == [6800, 6801])
        for party in parties { try await party.shutdown() }
        try await group.shutdownGracefully()
    }

    /// All that comes back until the peer ends the connection.
    private func answer(to bytes: [UInt8], at endpoint: Endpoint, on loop: any EventLoop) async throws -> String {
        let response = NIOLoopBoundBox.makeBoxSendingValue(ByteBuffer(), eventLoop: loop)
        let channel = try await loop.flatSubmit {
            ClientBootstrap(group: loop).channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Collector(response))
                }
            }.connect(host: endpoint.host, port: Int(endpoint.port))
        }.get()
        try await channel.writeAndFlush(ByteBuffer(bytes: bytes))
        try await channel.closeFuture.get()
        return try await loop.submit { String(buffer: response.value) }.get()
    }
}

private final class Collector: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let response: NIOLoopBoundBox<ByteBuffer>

    init(_ response: NIOLoopBoundBox<ByteBuffer>) { self.response = response }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        response.value.writeImmutableBuffer(unwrapInboundIn(data))
    }
}
