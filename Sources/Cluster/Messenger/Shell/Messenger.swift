import Authentication
import ClusterMap
import Glibc
import Logging
import NIOCore
import NIOPosix
import Protocol
import Sockets
import Wire

/// Sessions with other daemons and clients over TCP: messages arrive exactly once and in order while both processes
/// live, whatever happens to connections.
///
/// Confined to one event loop: every method is called on it, and so is its handler. Not thread-safe, no locks.
/// `MessengerCore` makes all decisions; this is its shell.
///
/// The messenger and its handler live until `shutdown`. Nothing here refers to them weakly, and neither should others:
/// after the first weak reference, an object counts all its references more slowly.
public final class Messenger<Handler: MessengerHandler> {
    /// The event loop on which everything happens.
    public let loop: any EventLoop
    private var handler: Handler?
    private let logger: Logger
    private var core: MessengerCore<Messenger>!
    /// Indexed by the slot of the core's connection.
    private var channels: [ConnectionHandler<Handler>?] = []
    private var listeners: [any Channel] = []
    /// Accepted and dialed sockets that are not closed yet, for `shutdown`.
    private var openSockets = 0
    private var isShutDown = false
    private var isCheckedByOwner = false
    private var shutdownPromise: EventLoopPromise<Void>?
    private var generator = SystemRandomNumberGenerator()
    let sender = FrameSender()
    /// Holds received bytes until the core has handled them.
    let receiveMemory = UnsafeMutableRawBufferPointer.allocate(byteCount: MessengerLimits.receiveBytes, alignment: 64)
    /// Another protocol that is spoken on the same ports; nil for none.
    public var guest: ForeignProtocol?
    /// Whether frames to other hosts are encrypted.
    public var encryptsFrames: Bool { core.encryption != .never }
    /// Made once, so that ending a turn allocates nothing.
    private var turnEnd: @Sendable () -> Void = {}
    private var directTurnEnd: DirectTask?
    /// Passes a connection's bytes to the core. Created where the handler's type is known, so that the core behind it
    /// is specialized. Methods of a channel handler are looked up at run time, and are never specialized.
    private(set) var bytesArrived: (UnsafeRawBufferPointer, ConnectionID) -> Void = { _, _ in }
    /// Lets the core receive the rest of a long payload directly into its destination buffer.
    private(set) var expectsMoreInput: ((UnsafeMutableRawBufferPointer) -> Int, ConnectionID) -> Void = { _, _ in }

    /// A messenger that listens nowhere and has no connections. It keeps `handler`, and itself, alive until `shutdown`.
    /// Without an authenticator, it communicates only with processes of this host, without authentication.
    public init(
        identity: Identity, authenticator: (any Authenticator)? = nil, encryption: Encryption = .betweenHosts,
        handler: Handler, on loop: any EventLoop, logger: Logger
    ) {
        loop.preconditionInEventLoop()
        self.loop = loop
        self.handler = handler
        self.logger = logger
        core = MessengerCore(
            identity: identity, authenticator: authenticator, encryption: encryption, environment: self)
        let bound = NIOLoopBound(self, eventLoop: loop)
        turnEnd = { bound.value.core.endTurn() }
        directTurnEnd = DirectTask { [self] in core.endTurn() }
        bytesArrived = { [unowned self] bytes, id in core.receive(bytes, on: id) }
        expectsMoreInput = { [unowned self] source, id in core.receive(from: source, on: id) }
    }

    deinit { receiveMemory.deallocate() }

    /// What this end reports about itself in future handshakes; set a cluster id here that is learned later.
    public var identity: Identity {
        get { core.identity }
        set { core.identity = newValue }
    }

    /// A session that this side opened is interrupted if the peer's host acknowledges no packet for this long.
    public var deadHostSeconds: UInt64 {
        get { core.deadHostSeconds }
        set { core.deadHostSeconds = newValue }
    }

    /// Checks the hosts of the sessions now. The owner must then do so every 200 ms, and the messenger sets no timer
    /// for it any more. This saves wakeups in a daemon that has such a tick anyway.
    public func checkHosts() {
        isCheckedByOwner = true
        if !isShutDown { core.checkHosts() }
    }

    /// True while the host has been silent for `deadHostSeconds`, even if it has never answered.
    public func isHostSilent(_ session: SessionID) -> Bool { core.isHostSilent(session) }

    /// Unless this is set, a refusal that follows silence counts as `Interruption.unreachable`. Monitors before
    /// `ClusterFeature.brokenLinks` take any refusal for the end of a process.
    package var reportsAllRefusals: Bool {
        get { core.reportsAllRefusals }
        set { core.reportsAllRefusals = newValue }
    }

    /// True if the host is silent, or if it answers but the session's messages keep getting lost.
    package func isBlocked(_ session: SessionID) -> Bool { core.isBlocked(session) }

    /// What TCP knows about a session; nil if it does not use TCP now.
    public func transportState(of session: SessionID) -> TransportState? { core.transportState(of: session) }

    /// Accepts connections at `endpoint`; port 0 lets the system choose. Returns the endpoint with the port that is
    /// bound. Fails with `MessengerError`, whose text names the address and what to do, when the port is in use, the
    /// address does not belong to this machine, or is not a loopback address while peers are let in without
    /// authentication. With `last`, tries the ports up to it until one is free.
    public func listen(on endpoint: Endpoint, upTo last: UInt16? = nil) -> EventLoopFuture<Endpoint> {
        bind(to: endpoint).assumeIsolated().flatMapError { [self] error in
            guard (error as? MessengerError)?.isInUse == true, let last, 0 < endpoint.port, endpoint.port < last else {
                return loop.makeFailedFuture(error)
            }
            return listen(on: Endpoint(host: endpoint.host, port: endpoint.port + 1), upTo: last)
        }.nonisolated()
    }

    private func bind(to endpoint: Endpoint) -> EventLoopFuture<Endpoint> {
        loop.preconditionInEventLoop()
        // A host name is checked after binding, when its address is known.
        guard endpoint.isLoopback || endpoint.isName || core.requiresAuthentication else {
            return loop.makeFailedFuture(MessengerError(endpoint.refusal(to: "listen on")))
        }
        let binding: EventLoopFuture<any Channel>
        if let address = try? SocketAddress(ipAddress: endpoint.host, port: Int(endpoint.port)) {
            binding = makeServerBootstrap().childChannelOption(.tcpOption(.tcp_nodelay), value: 1).bind(to: address)
        } else {
            binding = makeServerBootstrap().childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .bind(host: endpoint.host, port: Int(endpoint.port))
        }
        return binding.assumeIsolated().flatMapErrorThrowing { error in
            throw MessengerError(
                "cannot listen on \(endpoint): \(SocketOptions.listenFailureReason(error))",
                isInUse: (error as? IOError)?.errnoCode == EADDRINUSE)
        }.flatMap { [self] channel in
            listeners.append(channel)
            guard !isShutDown, SocketOptions.isLocal(channel.localAddress) || core.requiresAuthentication else {
                channel.close(promise: nil)
                return loop.makeFailedFuture(
                    MessengerError(
                        isShutDown
                            ? "cannot listen on \(endpoint): shutting down"
                            : endpoint.refusal(to: "listen on")))
            }
            let bound = Endpoint(
                host: endpoint.host, port: UInt16(channel.localAddress?.port ?? Int(endpoint.port)))
            return bindLocalSocket(beside: channel, at: bound).map { bound }
        }.nonisolated()
    }

    private func bindLocalSocket(beside listener: any Channel, at endpoint: Endpoint) -> EventLoopFuture<Void> {
        guard var address = listener.localAddress, let local = LocalSocket.unixAddress(address) else {
            return loop.makeSucceededVoidFuture()
        }
        let isLoopback = SocketOptions.isLocal(address)
        address.port = 0
        return makeServerBootstrap(source: isLoopback ? nil : address)
            .childChannelOption(.socketOption(.so_sndbuf), value: LocalSocket.bufferBytes)
            .bind(to: local).assumeIsolated().map { [self] channel in
                if isShutDown { channel.close(promise: nil) } else { listeners.append(channel) }
            }.flatMapErrorThrowing { error in
                // Another process has the name. Clients of a loopback address would mistake it for this one.
                guard isLoopback else { return }
                listener.close(promise: nil)
                throw MessengerError(
                    "cannot listen on \(endpoint): its local socket: \(SocketOptions.listenFailureReason(error))")
            }.flatMapThrowing { [self] in
                if isShutDown { throw MessengerError("cannot listen on \(endpoint): shutting down") }
            }.nonisolated()
    }

    /// `source` is the address that the clients of a local socket would have with TCP. Rights and the blocklist use it.
    private func makeServerBootstrap(source: SocketAddress? = nil) -> ServerBootstrap {
        let bound = NIOLoopBound(self, eventLoop: loop)
        return ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: MessengerLimits.receivesPerTurn)
            .childChannelOption(.recvAllocator, value: SocketOptions.receiveAllocator)
            .childChannelOption(.writeBufferWaterMark, value: SocketOptions.writeWatermarks)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel, from: source) }
            }
    }

    /// Opens a session with the process that listens at `endpoint`. Returns at once; connects and reconnects by itself.
    /// If an entity other than `expected` answers, the attempt counts as refused.
    public func connect(to endpoint: Endpoint, expecting expected: Entity? = nil) -> SessionID {
        loop.preconditionInEventLoop()
        precondition(!isShutDown, "connect to \(endpoint) after shutdown")
        return core.connect(to: endpoint, expecting: expected)
    }

    /// Sends an encoded message; one encoding may go to several sessions. It is sent at the end of the turn, and kept
    /// while the session is interrupted. Does nothing when the session is gone. A message over
    /// `MessengerLimits.payloadBytes` cannot be sent, so the session is given up at the end of the turn.
    public func send(_ payload: Payload, to session: SessionID) {
        loop.assertInEventLoop()
        core.send(payload, to: session)
    }

    /// Encodes and sends a message.
    public func send(_ message: Message, to session: SessionID) { send(message.encoded, to: session) }

    /// Sends a message on several sessions, encoding it once.
    public func send(_ message: Message, to sessions: [SessionID]) {
        guard !sessions.isEmpty else { return }
        let encoded = message.encoded
        for session in sessions { send(encoded, to: session) }
    }

    /// Ends a session after queued messages have been given to the socket, as far as it accepts them; then the id is
    /// invalid. The peer gets `closed` when this side opened the session, and otherwise `reset` when it reconnects.
    public func close(_ session: SessionID) {
        loop.preconditionInEventLoop()
        core.close(session)
    }

    /// Stops reading from the session's connection until `resumeReading`, so that TCP slows the peer down. A few
    /// messages that have already arrived are still delivered.
    public func pauseReading(_ session: SessionID) { core.setReading(false, from: session) }

    /// Undoes `pauseReading`.
    public func resumeReading(_ session: SessionID) { core.setReading(true, from: session) }

    /// Requests a call of `turnEnded` at the end of this turn, for work that did not come from the messenger.
    public func requestTurnEnd() { core.requestTurnEnd() }

    /// Closes every session and stops listening; no handler method is called from now on. Completes when all sockets are
    /// closed.
    public func shutdown() -> EventLoopFuture<Void> {
        loop.preconditionInEventLoop()
        if let shutdownPromise { return shutdownPromise.futureResult }
        isShutDown = true
        handler = nil
        let promise = loop.makePromise(of: Void.self)
        shutdownPromise = promise
        core.shutdown()
        let closing = listeners.map { $0.close() }
        listeners = []
        EventLoopFuture.andAllComplete(closing, on: loop).assumeIsolated().whenComplete { [self] _ in
            openSockets += 1
            socketClosed()
        }
        return promise.futureResult
    }

    // MARK: From the sockets

    private func accept(_ channel: any Channel, from source: SocketAddress?) throws {
        let address = source ?? channel.remoteAddress
        let isLocal = SocketOptions.isLocal(address)
        // Only a unix socket has no address.
        let text =
            address?.ipAddress.map { "\(Endpoint(host: $0, port: UInt16(address?.port ?? 0)))" }
            ?? (isLocal ? "this host" : "unknown")
        let id = isShutDown ? nil : core.accepted(from: text, isLocal: isLocal)
        guard let id else { throw MessengerError("too many connections") }
        try installConnectionHandler(
            channel, id, after: core.acceptorHandshake(isSameHost: SocketOptions.isSameHost(channel.remoteAddress)))
    }

    private func installConnectionHandler(_ channel: any Channel, _ id: ConnectionID, after proof: AuthHandshake?)
        throws
    {
        let handler = ConnectionHandler(id: id, after: proof, messenger: self)
        try channel.pipeline.syncOperations.addHandler(handler)
        while channels.count <= id.index { channels.append(nil) }
        channels[id.index] = handler
        openSockets += 1
    }

    private func connectionHandler(_ id: ConnectionID) -> ConnectionHandler<Handler>? {
        guard id.index < channels.count, let channel = channels[id.index], channel.id == id else { return nil }
        return channel
    }

    /// The handshake is complete, and frames may follow. Either the peer accepted this initiator's credential, or an
    /// accepted peer has authenticated or was admitted without authentication.
    func handshakeDone(_ id: ConnectionID, _ peer: AuthenticatedPeer?) {
        if core.isDialing(id) { return core.dialed(id, isProven: true) }
        if let peer { core.peerAuthenticated(id, peer) }
    }

    /// Another protocol's handler has taken over the connection.
    func handedOver(_ id: ConnectionID) {
        channels[id.index] = nil
        core.disconnected(id, why: .closedByPeer)
        socketClosed()
    }

    func handleWritable(_ id: ConnectionID) { core.handleWritable(id) }

    func handleInactive(_ id: ConnectionID, why: Interruption) { core.disconnected(id, why: why) }

    /// The last call of a connection's handler.
    func socketClosed() {
        openSockets -= 1
        guard openSockets == 0, let shutdownPromise else { return }
        turnEnd = {}
        directTurnEnd = nil
        shutdownPromise.succeed()
    }
}

extension Messenger: MessengerEnvironment {
    public func dial(_ connection: ConnectionID, to endpoint: Endpoint) {
        let bound = NIOLoopBound(self, eventLoop: loop)
        let dialing: EventLoopFuture<any Channel>
        if let address = try? SocketAddress(ipAddress: endpoint.host, port: Int(endpoint.port)) {
            let overTCP = makeClientBootstrap().channelOption(.tcpOption(.tcp_nodelay), value: 1)
            if let local = LocalSocket.unixAddress(address) {
                // If the local socket does not answer, use TCP: the peer is on another host, or behind a tunnel.
                dialing = makeClientBootstrap().channelOption(.socketOption(.so_sndbuf), value: LocalSocket.bufferBytes)
                    .connect(to: local).assumeIsolated().flatMapThrowing { channel in
                        if LocalSocket.isTrusted(channel, for: address) { return channel }
                        channel.close(promise: nil)
                        throw MessengerError("another user has the local socket of \(endpoint)")
                    }.flatMapError { _ in overTCP.connect(to: address) }.nonisolated()
            } else {
                dialing = overTCP.connect(to: address)
            }
        } else {
            dialing = makeClientBootstrap().channelOption(.tcpOption(.tcp_nodelay), value: 1)
                .connect(host: endpoint.host, port: Int(endpoint.port))
        }
        dialing.hop(to: loop).whenComplete { result in
            switch result {
            case .success(let channel): bound.value.handleDialed(connection, channel, endpoint)
            case .failure(let error):
                // A later request may have opened the stream.
                guard bound.value.connectionHandler(connection) == nil else { return }
                bound.value.handleInactive(connection, why: SocketOptions.dialFailureReason(error, endpoint))
            }
        }
    }

    public func redial(_ connection: ConnectionID, to endpoint: Endpoint, milliseconds: Int) {
        // Lookups of a host name cannot be cancelled, and would pile up.
        guard let address = try? SocketAddress(ipAddress: endpoint.host, port: Int(endpoint.port)) else { return }
        makeClientBootstrap().channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connectTimeout(.milliseconds(Int64(milliseconds))).connect(to: address)
            .assumeIsolated().whenSuccess { [self] in handleDialed(connection, $0, endpoint) }
    }

    public func transportState(ofConnection connection: ConnectionID) -> TransportState? {
        guard let handler = connectionHandler(connection) else { return .connecting }
        return handler.transportState
    }

    public func scheduleHostCheck(milliseconds: Int) {
        guard !isShutDown, !isCheckedByOwner else { return }
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) { [self] in
            if !isShutDown { core.checkHosts() }
        }
    }

    private func makeClientBootstrap() -> ClientBootstrap {
        ClientBootstrap(group: loop)
            .connectTimeout(.milliseconds(Int64(MessengerLimits.handshakeMilliseconds)))
            .channelOption(.maxMessagesPerRead, value: MessengerLimits.receivesPerTurn)
            .channelOption(.recvAllocator, value: SocketOptions.receiveAllocator)
            .channelOption(.writeBufferWaterMark, value: SocketOptions.writeWatermarks)
    }

    private func handleDialed(_ connection: ConnectionID, _ channel: any Channel, _ endpoint: Endpoint) {
        guard core.isDialing(connection), connectionHandler(connection) == nil else {
            return channel.close(promise: nil)
        }
        let address = channel.remoteAddress
        let proof: AuthHandshake?
        do throws(Interruption) {
            proof = try core.makeHandshake(
                ofDialed: connection, isLocal: SocketOptions.isLocal(address),
                isSameHost: SocketOptions.isSameHost(address))
        } catch {
            channel.close(promise: nil)
            return core.disconnected(connection, why: error)
        }
        do {
            try installConnectionHandler(channel, connection, after: proof)
            if proof == nil { core.dialed(connection) } else { self.connectionHandler(connection)?.startHandshake() }
        } catch {
            core.disconnected(connection, why: .unreachable("\(endpoint): \(error)"))
        }
    }

    public func close(_ connection: ConnectionID) {
        guard let channel = connectionHandler(connection) else { return }
        channels[connection.index] = nil
        channel.closeWhenSent()
    }

    public func write(_ frame: OutgoingFrame, on connection: ConnectionID) {
        connectionHandler(connection)?.write(frame)
    }

    public func isWritable(_ connection: ConnectionID) -> Bool { connectionHandler(connection)?.isWritable ?? false }

    public func flush(_ connection: ConnectionID) { connectionHandler(connection)?.flush() }

    public func setReading(_ isReading: Bool, _ connection: ConnectionID) {
        connectionHandler(connection)?.setReading(isReading)
    }

    public func setTimer(_ timer: MessengerTimer, milliseconds: Int) {
        guard !isShutDown else { return }
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) { [self] in
            if !isShutDown { core.timerFired(timer) }
        }
    }

    public func scheduleTurnEnd() {
        if directTurnEnd?.schedule() != true { loop.execute(turnEnd) }
    }

    public func random() -> UInt64 { generator.next() }

    public func report(_ line: String) { logger.notice("\(line)") }

    public func received(_ message: Message, from session: SessionID) { handler?.received(message, from: session) }

    public func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        handler?.opened(session, peer: peer, resumed: resumed)
    }

    public func interrupted(_ session: SessionID, why: Interruption) { handler?.interrupted(session, why: why) }

    public func reset(_ session: SessionID) { handler?.reset(session) }

    public func closed(_ session: SessionID) { handler?.closed(session) }

    public func pressureChanged(_ session: SessionID, isHigh: Bool) {
        handler?.pressureChanged(session, isHigh: isHigh)
    }

    public func turnEnded() { handler?.turnEnded() }

    public func turnSent() { handler?.turnSent() }
}

/// A protocol that shares a daemon's ports with ours, and is recognized by its first byte.
public struct ForeignProtocol {
    let firstByte: UInt8
    let accept: (any Channel) throws -> Void

    /// `accept` adds a handler to the channel of such a peer, or throws if the peer cannot be served.
    public init(firstByte: UInt8, accept: @escaping (any Channel) throws -> Void) {
        (self.firstByte, self.accept) = (firstByte, accept)
    }
}

/// Why a messenger operation failed. The text is one line and says what to do.
public struct MessengerError: Error, Hashable, CustomStringConvertible {
    public let description: String
    /// Another process has the port.
    let isInUse: Bool

    init(_ description: String, isInUse: Bool = false) {
        self.description = description
        self.isInUse = isInUse
    }
}
