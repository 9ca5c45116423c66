import CephWire
import Glibc
import Logging
import NIOCore
import NIOPosix
import SecureTransport
import Wire

/// Receives the events of a `CephListener`. All methods are called on the event loop, and may call the listener.
public protocol CephListenerOwner: AnyObject {
    /// A client has completed the handshake.
    func opened(_ session: SessionID, by client: CephClient)
    func received(_ message: CephMessage, from session: SessionID)
    /// The connection is closed, and its unsent messages are dropped.
    func closed(_ session: SessionID)
    /// There is output: call `flush` at the end of this turn of the event loop.
    func wantsFlush()
    /// The client of a lossless connection has received all messages up to this number.
    func acknowledged(_ sequence: UInt64, by session: SessionID)
}

extension CephListenerOwner {
    public func acknowledged(_ sequence: UInt64, by session: SessionID) {}
}

/// The connections of Ceph's clients to a daemon. Confined to one event loop.
public final class CephListener {
    /// The identity presented to new connections.
    public var daemon: CephDaemon
    /// False while new connections are closed at once.
    public var admitsClients = true
    let loop: any EventLoop
    let logger: Logger
    unowned let authenticator: any CephAuthenticator
    unowned let owner: any CephListenerOwner
    private var channels: [SessionID: CephChannel] = [:]
    /// The channels with pending output.
    private var channelsToFlush: [CephChannel] = []
    private var listener: (any Channel)?
    private var lastSessionNumber: UInt64 = 0

    /// The first session ID. The messenger's sessions have smaller IDs, and those that monitors give to each other have
    /// larger ones.
    private static let sessionIDBase: UInt64 = 1 << 62

    /// The first byte of the msgr2 banner.
    public static let firstByte = UInt8(ascii: "c")

    /// True for a session of a `CephListener`.
    public static func owns(_ session: SessionID) -> Bool { session.rawValue >> 62 == 1 }

    public init(
        of daemon: CephDaemon, authenticator: any CephAuthenticator, owner: any CephListenerOwner,
        on loop: any EventLoop,
        logger: Logger
    ) {
        (self.daemon, self.authenticator, self.owner) = (daemon, authenticator, owner)
        (self.loop, self.logger) = (loop, logger)
    }

    // MARK: Connections

    /// Takes over a client's connection, whether or not it has sent anything yet.
    public func accept(_ channel: any Channel) throws {
        guard admitsClients else { throw CephListenerError("no clients are admitted now") }
        guard channels.count < SessionLimits.maxConnections else { throw CephListenerError("too many clients") }
        lastSessionNumber += 1
        let id = SessionID(Self.sessionIDBase | lastSessionNumber)
        let handler = CephChannel(id: id, server: self)
        channels[id] = handler
        try channel.pipeline.syncOperations.addHandler(handler)
    }

    /// Also listens at this address, until `stopListening`. Fails if the port is in use. If `accepts` is false, clients
    /// wait in the backlog until `startAccepting`.
    public func listen(host: String, port: UInt16, accepts: Bool = true) -> EventLoopFuture<Void> {
        let bound = NIOLoopBound(self, eventLoop: loop)
        return ServerBootstrap(group: loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.autoRead, value: accepts)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel) }
            }
            .bind(host: host, port: Int(port)).map { bound.value.listener = $0 }
    }

    public func startAccepting() { _ = listener?.setOption(.autoRead, value: true) }

    /// The port at which it listens; nil if it does not.
    public var port: UInt16? { listener?.localAddress?.port.map { UInt16($0) } }

    /// Stops listening. Connections stay.
    public func stopListening() {
        listener?.close(promise: nil)
        listener = nil
    }

    /// Ends all connections, and stops listening.
    public func shutdown() {
        stopListening()
        for channel in Array(channels.values) {
            channel.flush()
            channel.close()
        }
    }

    /// The sessions of all clients, in order.
    public var sessions: [SessionID] { channels.keys.sorted() }

    func channelDidClose(_ channel: CephChannel, wasOpen: Bool) {
        channels[channel.id] = nil
        if wasOpen { owner.closed(channel.id) }
    }

    // MARK: Calls from the owner

    /// Sends a message with the next `flush`. Nothing happens when the client is gone.
    public func send(_ message: CephMessage, to session: SessionID) { channels[session]?.send(message) }

    /// Closes a connection without notifying the owner.
    public func close(_ session: SessionID) { channels[session]?.closeForOwner() }

    /// Pauses or resumes reading from a client.
    public func setReading(_ isReading: Bool, from session: SessionID) { channels[session]?.setReading(isReading) }

    func scheduleFlush(_ channel: CephChannel) {
        if channelsToFlush.isEmpty { owner.wantsFlush() }
        channelsToFlush.append(channel)
    }

    /// Disconnects clients whose tickets have expired, so that they reconnect with new ones. Call it periodically.
    public func closeExpiredSessions() {
        for channel in channels.values {
            if let authenticatedPeer = channel.authenticatedPeer, !authenticator.isStillValid(authenticatedPeer) {
                channel.close()
            }
        }
    }

    /// Sends all pending output.
    public func flush() {
        guard !channelsToFlush.isEmpty else { return }
        let due = channelsToFlush
        channelsToFlush.removeAll(keepingCapacity: true)
        for channel in due { channel.flush() }
    }
}

extension CephAuthenticator {
    public func unguessable(_ count: Int) -> Bytes { .unguessable(count) }
}

/// Why a connection is refused.
struct CephListenerError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
