import Authentication
import CephWire
import Glibc
import NIOCore
import NIOPosix
import Sockets
import Wire

/// The socket of a Ceph client. It feeds input to a `Msgr2Connection`, and sends its output without copying.
final class CephChannel: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    let id: SessionID
    private let server: CephListener
    private var link: Msgr2Connection?
    private var context: ChannelHandlerContext?
    private var socket: DirectSocket?
    private var isFlushPending = false
    private var isClosed = false
    /// True once the listener's owner has been told about the client.
    private var isKnown = false
    private(set) var authenticatedPeer: AuthenticatedPeer?
    private var isReadingWanted = true
    private var isBackedUp = false

    init(id: SessionID, server: CephListener) { (self.id, self.server) = (id, server) }

    // MARK: Events of the channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        socket = DirectSocket(below: context)
        let peer = context.channel.remoteAddress.flatMap { address in
            address.ipAddress.flatMap(CephAddress.Host.init).map {
                CephAddress(.second, $0, port: UInt16(address.port ?? 0), nonce: 0)
            }
        }
        link = Msgr2Connection(to: server.daemon, from: peer ?? .blank, authenticator: server.authenticator)
        // Keepalive detects a client whose host is gone, even if there is nothing to send to it.
        let marks = ChannelOptions.Types.WriteBufferWaterMark(
            low: SessionLimits.unsentBytes.low, high: SessionLimits.unsentBytes.high)
        try? context.channel.syncOptions?.setOption(.writeBufferWaterMark, value: marks)
        let options: [(ChannelOptions.Types.SocketOption, Int)] = [
            (.socketOption(.so_keepalive), 1),
            (.tcpOption(.init(rawValue: TCP_KEEPIDLE)), SessionLimits.keepAliveIdleSeconds),
            (.tcpOption(.init(rawValue: TCP_KEEPINTVL)), SessionLimits.keepAliveIntervalSeconds),
        ]
        for (option, value) in options { try? context.channel.syncOptions?.setOption(option, value: value) }
        context.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(SessionLimits.handshakeMilliseconds)) {
            [weak self] in
            if let self, !isKnown { close() }
        }
        flush()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        unwrapInboundIn(data).withUnsafeReadableBytes { parse($0) }
        // The rest of a long message is received directly into its buffer.
        while !isClosed, let socket, link?.take(from: { socket.receive(into: $0) }) == true {
            parse(UnsafeRawBufferPointer(start: nil, count: 0))
        }
    }

    private func parse(_ bytes: UnsafeRawBufferPointer) {
        var input = bytes
        do throws(WireError) {
            while !isClosed, let event = try link?.next(&input) { handle(event) }
        } catch {
            server.logger.notice("ended the connection of a Ceph client at \(address): \(error)")
            return close()
        }
        if !isClosed, link?.outputCount ?? 0 > 0 { scheduleFlush() }
    }

    private func handle(_ event: Msgr2Connection.Event) {
        switch event {
        case .opened(let client):
            isKnown = true
            authenticatedPeer = client.authenticatedPeer
            server.owner.opened(id, by: client)
        case .message(let message): server.owner.received(message, from: id)
        case .acknowledged(let sequence): server.owner.acknowledged(sequence, by: id)
        case .refused(let reason): server.logger.notice("refused a Ceph client at \(address): \(reason)")
        }
    }

    private var address: String { context?.channel.remoteAddress?.description ?? "an unknown address" }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        isBackedUp = !context.channel.isWritable
        updateAutoRead()
        if !isBackedUp { scheduleFlush() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        handleClosed()
    }

    private func handleClosed() {
        guard !isClosed else { return }
        isClosed = true
        server.channelDidClose(self, wasOpen: isKnown)
    }

    // MARK: Calls from the listener

    func send(_ message: CephMessage) {
        guard !isClosed else { return }
        link?.send(message)
        scheduleFlush()
    }

    private func scheduleFlush() {
        guard !isFlushPending else { return }
        isFlushPending = true
        server.scheduleFlush(self)
    }

    func flush() {
        isFlushPending = false
        guard !isClosed, let context, let socket else { return }
        guard !isBackedUp else {
            guard link?.outputCount ?? 0 > SessionLimits.unsentBytes.most else { return }
            server.logger.notice(
                "ended the connection of a Ceph client at \(address): it does not read its replies")
            return close()
        }
        if let output = link?.takeOutput() { socket.send(output, on: context) }
    }

    /// Closes the connection, and notifies the owner.
    func close() {
        let channel = context?.channel
        handleClosed()
        channel?.close(promise: nil)
    }

    /// Flushes and closes the connection at the owner's request, without notifying it.
    func closeForOwner() {
        flush()
        isKnown = false
        close()
    }

    func setReading(_ isReading: Bool) {
        isReadingWanted = isReading
        updateAutoRead()
    }

    /// Stops reading from a client that does not receive its replies.
    private func updateAutoRead() {
        try? context?.channel.syncOptions?.setOption(.autoRead, value: isReadingWanted && !isBackedUp)
    }
}
