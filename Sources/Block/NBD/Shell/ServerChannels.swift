import Glibc
import NIOCore
import NIOPosix

/// How the servers of exports set up their sockets.
package enum ServerChannels {
    /// Prepares a listener. If `accept` throws, the new connection is closed.
    package static func bootstrap(
        for address: ListenAddress, on loop: any EventLoop, accept: @escaping @Sendable (any Channel) throws -> Void
    ) -> ServerBootstrap {
        let common = ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: Limits.backlog)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try accept(channel) }
            }
        guard case .tcp = address else {
            return common.childChannelOption(.socketOption(.so_sndbuf), value: SocketOptionValue(Limits.localBytes))
        }
        return
            common
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: Limits.keepAliveSeconds.idle)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: Limits.keepAliveSeconds.interval)
            // This replaces the system's limits on the numbers of probes and retransmissions.
            .childChannelOption(.tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: Limits.keptSilenceSeconds * 1000)
    }

    /// Adds the handler of a connection, which must request each read.
    package static func prepare(_ channel: any Channel, for handler: any ChannelHandler) throws {
        let receive = AdaptiveRecvByteBufferAllocator(
            minimum: Limits.receiveBytes.least, initial: Limits.receiveBytes.first,
            maximum: Limits.receiveBytes.greatest)
        let marks = ChannelOptions.Types.WriteBufferWaterMark(
            low: Limits.unsentBytes.low, high: Limits.unsentBytes.high)
        try channel.syncOptions?.setOption(.autoRead, value: false)
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: Limits.receivesPerTurn)
        try channel.syncOptions?.setOption(.recvAllocator, value: receive)
        try channel.syncOptions?.setOption(.writeBufferWaterMark, value: marks)
        try channel.pipeline.syncOperations.addHandler(handler)
    }

    /// Creates a channel for a connected socket. Call this on `loop`.
    package static func adopt(
        _ socket: CInt, on loop: any EventLoop, for handler: any ChannelHandler
    ) -> EventLoopFuture<any Channel> {
        let bound = NIOLoopBound(handler, eventLoop: loop)
        return ClientBootstrap(group: loop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try prepare(channel, for: bound.value) }
            }
            .withConnectedSocket(socket)
    }

    /// Duplicates a channel's socket descriptor; nil if the process has too many open files.
    package static func duplicateSocket(of channel: any Channel) -> CInt? {
        let copy = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        return copy.flatMap { $0 }.flatMap { $0 >= 0 ? $0 : nil }
    }
}
