import Glibc
import NIOCore
import NIOPosix
import Sockets
import Testing

/// Reading bytes before SwiftNIO's event loop sees the event. This depends on how SwiftNIO packs descriptors into its
/// events, which another release may change.
struct DirectReaderTests {
    /// Reads the first bytes itself, and leaves all others to its channel.
    private final class Reads: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let descriptor: CInt
        private var reader: DirectReader?
        private var isDirect = true
        private let direct: EventLoopPromise<Int>
        private let byChannel: EventLoopPromise<Int>

        init(_ descriptor: CInt, direct: EventLoopPromise<Int>, byChannel: EventLoopPromise<Int>) {
            (self.descriptor, self.direct, self.byChannel) = (descriptor, direct, byChannel)
        }

        func channelActive(context: ChannelHandlerContext) {
            reader = DirectReader(descriptor) { [unowned self] in
                guard isDirect else { return false }
                isDirect = false
                var bytes = [UInt8](repeating: 0, count: 16)
                let count = recv(descriptor, &bytes, bytes.count, 0)
                // The task must run although the event loop has seen no event.
                return DirectTask { [direct] in direct.succeed(count) }.schedule()
            }
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            byChannel.succeed(unwrapInboundIn(data).readableBytes)
        }

        func channelInactive(context: ChannelHandlerContext) { reader?.end() }
    }

    @Test func directReadLeavesLaterBytesToEventLoop() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        var ends: [CInt] = [0, 0]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0)
        let (first, second) = (ends[0], ends[1])
        let direct = loop.makePromise(of: Int.self), byChannel = loop.makePromise(of: Int.self)
        let channel = try await ClientBootstrap(group: group).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(Reads(first, direct: direct, byChannel: byChannel))
            }
        }.withConnectedSocket(first).get()
        #expect(write(second, "abc", 3) == 3)
        #expect(try await direct.futureResult.get() == 3)
        #expect(write(second, "de", 2) == 2)
        #expect(try await byChannel.futureResult.get() == 2)
        try await channel.close()
        close(second)
        try await group.shutdownGracefully()
    }
}
