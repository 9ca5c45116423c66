import Glibc
import NIOCore
import NIOPosix
import Sockets
import Testing

@Suite(.timeLimit(.minutes(1))) struct BrokenSocketTests {
    private final class Recorder: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        var events: [String] = []

        func channelRead(context: ChannelHandlerContext, data: NIOAny) { events.append("read") }
        func channelInactive(context: ChannelHandlerContext) { events.append("closed") }
    }

    /// The sender may be in the middle of earlier input, which the rest must not overtake.
    @Test func sendingDoesNotDeliverTheLastInput() async throws {
        var pair: [CInt] = [0, 0]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &pair) == 0)
        let loop = MultiThreadedEventLoopGroup.singleton.next(), peer = pair[1]
        defer { close(peer) }
        let channel = try await ClientBootstrap(group: loop).withConnectedSocket(pair[0]).get()
        let recorder = try await loop.submit {
            let recorder = Recorder()
            try channel.pipeline.syncOperations.addHandler(recorder)
            let context = try channel.pipeline.syncOperations.context(handler: recorder)
            let socket = DirectSocket(below: context)
            write(peer, "x", 1)
            shutdown(peer, CInt(SHUT_RDWR))
            for _ in 0..<2 { withUnsafeBytes(of: 1) { socket.send($0, on: context) } }
            recorder.events.append("sent")
            return NIOLoopBound(recorder, eventLoop: loop)
        }.get()
        try await channel.closeFuture.get()
        #expect(try await loop.submit { recorder.value.events }.get() == ["sent", "read", "closed"])
    }
}
