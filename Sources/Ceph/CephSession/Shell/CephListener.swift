import CephWire
import Glibc
import Logging
import NIOCore
import NIOPosix
import SecureTransport
import Wire

/// What a door tells its owner. All methods are called on the event loop, and may call the door.
public protocol CephListenerOwner: AnyObject {
    /// A client has said who it is.
    func opened(_ session: SessionID, by client: CephClient)
    func received(_ message: CephMessage, from session: SessionID)
    /// The client is gone, with all that was for it.
    func closed(_ session: SessionID)
    /// Something is to be sent: `flush` is to be called when the turn of the event loop is over.
    func wantsFlush()
}

/// The connections of Ceph's clients to a daemon. Confined to one event loop.
public final class CephListener {
    /// What new connections are told.
    public var daemon: CephDaemon
    /// False while new connections are closed at once.
    public var admitsClients = true
    let loop: any EventLoop
    let logger: Logger
    unowned let gatekeeper: any CephGatekeeper
    unowned let owner: any CephListenerOwner
    private var channels: [SessionID: CephChannel] = [:]
    /// Those that have something to send.
    private var touched: [CephChannel] = []
    private var listener: (any Channel)?
    private var lastNumber: UInt64 = 0

    /// Sessions of the messenger have smaller numbers, and those that monitors give to each other larger ones.
    private static let firstNumber: UInt64 = 1 << 62

    /// What clients begin with.
    public static let firstByte = UInt8(ascii: "c")

    /// True for a session of a door.
    public static func owns(_ session: SessionID) -> Bool { session.rawValue >> 62 == 1 }

    /// A door without connections.
    public init(
        of daemon: CephDaemon, gatekeeper: any CephGatekeeper, owner: any CephListenerOwner, on loop: any EventLoop,
        logger: Logger
    ) {
        (self.daemon, self.gatekeeper, self.owner) = (daemon, gatekeeper, owner)
        (self.loop, self.logger) = (loop, logger)
    }

    // MARK: Connections

    /// Takes over a connection on which a client has begun to speak, or will.
    public func accept(_ channel: any Channel) throws {
        guard admitsClients else { throw CephListenerError("no clients are admitted now") }
        guard channels.count < SessionLimits.connections else { throw CephListenerError("too many clients") }
        lastNumber += 1
        let id = SessionID(Self.firstNumber | lastNumber)
        let handler = CephChannel(id: id, door: self)
        channels[id] = handler
        try channel.pipeline.syncOperations.addHandler(handler)
    }

    /// Listens also here, until `stopListening`. Fails where the port is in use.
    public func listen(host: String, port: UInt16) -> EventLoopFuture<Void> {
        let bound = NIOLoopBound(self, eventLoop: loop)
        return ServerBootstrap(group: loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel) }
            }
            .bind(host: host, port: Int(port)).map { bound.value.listener = $0 }
    }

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

    func ended(_ channel: CephChannel, wasOpen: Bool) {
        channels[channel.id] = nil
        if wasOpen { owner.closed(channel.id) }
    }

    // MARK: What the owner asks for

    /// Sends a message with the next `flush`. Nothing happens when the client is gone.
    public func send(_ message: CephMessage, to session: SessionID) { channels[session]?.send(message) }

    /// Ends a connection. The owner is not told.
    public func close(_ session: SessionID) { channels[session]?.closeForOwner() }

    /// Stops reading from a client, or goes on.
    public func setReading(_ isReading: Bool, from session: SessionID) { channels[session]?.setReading(isReading) }

    func touch(_ channel: CephChannel) {
        if touched.isEmpty { owner.wantsFlush() }
        touched.append(channel)
    }

    /// Ends the connections of clients whose tickets are good no more: with newer ones they come back. To be called now and then.
    public func endInvalid() {
        for channel in channels.values {
            if let proven = channel.proven, !gatekeeper.isStillValid(proven) { channel.close() }
        }
    }

    /// Has everything that was sent go out.
    public func flush() {
        guard !touched.isEmpty else { return }
        let due = touched
        touched.removeAll(keepingCapacity: true)
        for channel in due { channel.flush() }
    }
}

extension CephGatekeeper {
    public func unguessable(_ count: Int) -> Bytes { .unguessable(count) }
}

/// Why a connection is not taken.
struct CephListenerError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
