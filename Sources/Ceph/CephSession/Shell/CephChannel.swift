import Authentication
import CephWire
import Glibc
import NIOCore
import NIOPosix
import Sockets
import Wire

/// One socket of a client of Ceph's: what it brings goes to a `Msgr2Connection`, and what that has for the client goes out from where it lies.
final class CephChannel: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    let id: SessionID
    private let door: CephListener
    private var link: Msgr2Connection?
    private var context: ChannelHandlerContext?
    private var socket: DirectSocket?
    private var isTouched = false
    private var isClosed = false
    /// True once the owner knows the client.
    private var isKnown = false
    private(set) var proven: AuthenticatedPeer?
    private var isReadingWanted = true
    private var isCrowded = false

    init(id: SessionID, door: CephListener) { (self.id, self.door) = (id, door) }

    // MARK: Events of the channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        socket = DirectSocket(below: context)
        let peer = context.channel.remoteAddress.flatMap { address in
            address.ipAddress.flatMap(CephAddress.Host.init).map {
                CephAddress(.second, $0, port: UInt16(address.port ?? 0), nonce: 0)
            }
        }
        link = Msgr2Connection(to: door.daemon, from: peer ?? .blank, gatekeeper: door.gatekeeper)
        // A client whose host has gone says nothing any more, and may have nothing to be told.
        let marks = ChannelOptions.Types.WriteBufferWaterMark(
            low: SessionLimits.unsentBytes.low, high: SessionLimits.unsentBytes.high)
        try? context.channel.syncOptions?.setOption(.writeBufferWaterMark, value: marks)
        let options: [(ChannelOptions.Types.SocketOption, Int)] = [
            (.socketOption(.so_keepalive), 1),
            (.tcpOption(.init(rawValue: TCP_KEEPIDLE)), SessionLimits.silentSeconds),
            (.tcpOption(.init(rawValue: TCP_KEEPINTVL)), SessionLimits.askingSeconds),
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
        // The rest of a long message is received to where it stays.
        while !isClosed, let socket, link?.take(from: { socket.receive(into: $0) }) == true {
            parse(UnsafeRawBufferPointer(start: nil, count: 0))
        }
    }

    private func parse(_ bytes: UnsafeRawBufferPointer) {
        var input = bytes
        do throws(WireError) {
            while !isClosed, let event = try link?.next(&input) { handle(event) }
        } catch {
            door.logger.notice("ended the connection of a client of Ceph's at \(address): \(error)")
            return close()
        }
        if !isClosed, link?.outputCount ?? 0 > 0 { touch() }
    }

    private func handle(_ event: Msgr2Connection.Event) {
        switch event {
        case .opened(let client):
            isKnown = true
            proven = client.proven
            door.owner.opened(id, by: client)
        case .message(let message): door.owner.received(message, from: id)
        case .refused(let reason): door.logger.notice("refused a client of Ceph's at \(address): \(reason)")
        }
    }

    private var address: String { context?.channel.remoteAddress?.description ?? "an unknown address" }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        isCrowded = !context.channel.isWritable
        followReading()
        if !isCrowded { touch() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        end()
    }

    private func end() {
        guard !isClosed else { return }
        isClosed = true
        door.ended(self, wasOpen: isKnown)
    }

    // MARK: From the door

    func send(_ message: CephMessage) {
        guard !isClosed else { return }
        link?.send(message)
        touch()
    }

    private func touch() {
        guard !isTouched else { return }
        isTouched = true
        door.touch(self)
    }

    func flush() {
        isTouched = false
        guard !isClosed, let context, let socket else { return }
        guard !isCrowded else {
            guard link?.outputCount ?? 0 > SessionLimits.unsentBytes.most else { return }
            door.logger.notice("ended the connection of a client of Ceph's at \(address): it does not take its answers")
            return close()
        }
        if let output = link?.takeOutput() { socket.send(output, on: context) }
    }

    /// Ends the connection, and tells the owner.
    func close() {
        let channel = context?.channel
        end()
        channel?.close(promise: nil)
    }

    /// Ends the connection for the owner, when what was sent has been given to the socket.
    func closeForOwner() {
        flush()
        isKnown = false
        close()
    }

    func setReading(_ isReading: Bool) {
        isReadingWanted = isReading
        followReading()
    }

    /// A client that does not take its answers asks for no more.
    private func followReading() {
        try? context?.channel.syncOptions?.setOption(.autoRead, value: isReadingWanted && !isCrowded)
    }
}
