import NIOCore
import NIOPosix
import Wire

/// The connections and listeners of a server on one event loop, confined to that loop.
final class ServerState<Directory: ExportDirectory> {
    let parts: ServerParts<Directory>
    let dataPath: DataPath<Directory.Disk>
    /// Holds received bytes until a connection has processed them.
    var received = ByteBufferAllocator().buffer(capacity: Limits.receiveBytes.greatest)
    private let loop: any EventLoop
    /// The TLS settings for new connections. Existing connections stay as they are, with or without TLS.
    var encryption: ServerEncryption?
    private var connections: [ConnectionID: ConnectionHandler<Directory>] = [:]
    /// The number of connections that are only told why they are refused.
    private var refusedConnections = 0
    /// The served connections that have lost their client.
    private var abandoned: Set<ConnectionID> = []
    /// The connections that another event loop has adopted. They count as served until they end there.
    private var moved: Set<ConnectionID> = []
    /// By export, while it has connections.
    private var recentChanges: [ObjectIdentifier: RecentChanges] = [:]
    private var lastConnection: UInt64 = 0
    private var listeners: [(channel: any Channel, file: UnixSocketFile.BoundFile?, address: ListenAddress?)] = []
    private(set) var isStopping = false
    private var closingExports = 0
    private var isStopped = false
    private var whenStopped: EventLoopPromise<Void>?

    init(_ parts: ServerParts<Directory>, on loop: any EventLoop) {
        (self.parts, self.loop, dataPath) = (parts, loop, parts.dataPath)
        encryption = parts.options.encryption
    }

    /// Adds an accepted connection. Above the connection limit, the client gets an error reply. If too many clients are
    /// already being refused, this throws, which closes the connection.
    func accept(_ channel: any Channel, at listener: ListenAddress) throws {
        var refusal: OpenFailure?
        if isStopping || !parts.resources.hasCapacity {
            let reason = isStopping ? "the server is stopping" : parts.resources.refusal
            report(.turnedAway(peer: PeerName.of(channel), reason: reason))
            guard !isStopping, refusedConnections < Limits.refusedConnections else { throw RejectionReason() }
            refusal = OpenFailure(.refused, reason)
            refusedConnections += 1
        }
        let connection = nextConnection()
        let handler = ConnectionHandler(
            connection: connection, from: ConnectionOrigin(listener: listener.description), server: self,
            refusal: refusal)
        connections[connection] = handler
        if refusal == nil { parts.resources.served.wrappingAdd(1, ordering: .relaxed) }
        do {
            try ServerChannels.prepare(channel, for: handler)
        } catch {
            removeConnection(connection)
            throw error
        }
    }

    private var orderedConnections: [ConnectionHandler<Directory>] {
        connections.values.sorted { $0.connection.rawValue < $1.connection.rawValue }
    }

    private func nextConnection() -> ConnectionID {
        lastConnection += 1
        return ConnectionID(lastConnection)
    }

    /// Adopts a connection from another event loop, because its export belongs to this one. False if the server is
    /// stopping.
    func adopt(_ arrival: MigratingConnection<Directory.Disk>) -> Bool {
        guard !isStopping else { return arrival.refuse() }
        serve(arrival.socket, with: ConnectionHandler(arrival, server: self))
        return true
    }

    private func serve(_ socket: CInt, with handler: ConnectionHandler<Directory>) {
        connections[handler.connection] = handler
        ServerChannels.adopt(socket, on: loop, for: handler).assumeIsolated()
            .whenFailure { _ in handler.handleFailedAdoption() }
    }

    var isUseful: Bool {
        !connections.isEmpty || parts.resources.served.load(ordering: .relaxed) > 0 || isStopping
            || listeners.contains { $0.file?.exists ?? true }
    }

    private func removeConnection(_ connection: ConnectionID) {
        guard let handler = connections.removeValue(forKey: connection) else { return }
        guard !handler.isRefused else { return refusedConnections -= 1 }
        if moved.remove(connection) == nil { parts.resources.served.wrappingSubtract(1, ordering: .relaxed) }
        if abandoned.remove(connection) != nil { parts.resources.abandoned.wrappingSubtract(1, ordering: .relaxed) }
    }

    /// Marks a connection as abandoned by its client. The connection remains until its pending requests complete.
    func markAbandoned(of handler: ConnectionHandler<Directory>) {
        guard !handler.isRefused, abandoned.insert(handler.connection).inserted else { return }
        parts.resources.abandoned.wrappingAdd(1, ordering: .relaxed)
    }

    func report(_ event: ServerEvent) {
        parts.options.onEvent?(event)
    }

    /// A connection is closed, and none of its operations is pending.
    func connectionDidEnd(_ connection: ConnectionID) {
        removeConnection(connection)
        finishStoppingIfIdle()
    }

    /// Hands a connection over to the event loop of its export. The result is false when the server is stopping: then the
    /// connection is closed, and the export is still to be closed.
    func move(_ arrival: MigratingConnection<Directory.Disk>, to loop: any EventLoop) -> EventLoopFuture<Bool>.Isolated
    {
        let parts = parts
        return loop.submit { parts.part(on: loop)?.state.value.adopt(arrival) ?? arrival.refuse() }
            .hop(to: self.loop).assumeIsolated()
            .map { [self] isAdopted in
                if isAdopted { moved.insert(arrival.connection) }
                return isAdopted
            }
    }

    func recentChanges(of disk: Directory.Disk) -> RecentChanges {
        let changes = recentChanges[ObjectIdentifier(disk)] ?? RecentChanges()
        recentChanges[ObjectIdentifier(disk)] = changes
        return changes
    }

    /// Closes an export that a connection had opened.
    func close(_ disk: Directory.Disk) {
        if recentChanges[ObjectIdentifier(disk)]?.isUnused == true { recentChanges[ObjectIdentifier(disk)] = nil }
        closingExports += 1
        let directory = parts.directory
        loop.makeFutureWithTask { await directory.close(disk) }.assumeIsolated().whenComplete { [self] _ in
            closingExports -= 1
            finishStoppingIfIdle()
        }
    }

    /// Adds a listener, and the file that was created for it. `address` is nil if another process has opened the socket.
    func add(_ listener: any Channel, _ file: UnixSocketFile.BoundFile?, at address: ListenAddress?) -> Bool {
        guard !isStopping else { return false }
        listeners.append((listener, file, address))
        return true
    }

    /// Stops accepting, and lets the connections finish. The future succeeds when all exports are closed, or at the
    /// latest after `bound`, when the remaining connections have been cut off.
    func stop(within bound: TimeAmount) -> EventLoopFuture<Void> {
        if let whenStopped { return whenStopped.futureResult }
        isStopping = true
        let promise = loop.makePromise(of: Void.self)
        whenStopped = promise
        for listener in listeners {
            // Remove the file first: once the socket is closed, the file may belong to the next server.
            listener.file?.remove()
            listener.channel.close(promise: nil)
        }
        listeners = []
        for handler in orderedConnections { handler.stop() }
        let cutOff = loop.assumeIsolated().scheduleTask(in: bound) { [self] in
            for handler in orderedConnections { handler.closeImmediately() }
            finishStopping()
        }
        promise.futureResult.assumeIsolated().whenComplete { _ in cutOff.cancel() }
        finishStoppingIfIdle()
        return promise.futureResult
    }

    private func finishStoppingIfIdle() {
        if isStopping, connections.isEmpty, closingExports == 0 { finishStopping() }
    }

    private func finishStopping() {
        guard !isStopped else { return }
        isStopped = true
        whenStopped?.succeed()
    }

    // MARK: Handover

    /// Stops accepting. Returns duplicates of the sockets that this server has opened, where new clients now queue.
    func detachListeners() -> [HandedState.Listener] {
        defer { listeners = [] }
        return listeners.compactMap { channel, file, address in
            defer { channel.close(promise: nil) }
            guard let address, file?.exists != false,
                let copy = ServerChannels.duplicateSocket(of: channel)
            else { return nil }
            return HandedState.Listener(descriptor: copy, address: address.description)
        }
    }

    func detachConnections(repeating unanswered: (Directory.Disk) -> [UnansweredChange]?) -> [Detachment<
        Directory.Disk
    >] { orderedConnections.compactMap { $0.detach(repeating: unanswered) } }

    func adopt(_ handshake: HandedState.Connection<PausedNegotiation>) {
        parts.resources.served.wrappingAdd(1, ordering: .relaxed)
        serve(handshake.socket.descriptor, with: ConnectionHandler(handshake, as: nextConnection(), server: self))
    }

    /// Serves a connection of the predecessor on the loop of its export. The result is as for `move`.
    func adopt(_ handed: HandedState.Connection<PausedTransmission>, of disk: Directory.Disk) -> EventLoopFuture<Bool> {
        let (socket, parts, target) = (handed.socket, parts, disk.loop ?? loop)
        let arrival = MigratingConnection(
            connection: nextConnection(), socket: socket.descriptor, origin: socket.origin, disk: disk,
            negotiated: handed.progress.negotiated, input: ByteBuffer(), encryption: nil,
            handed: (handed.progress, socket.unread, socket.unsent))
        parts.resources.served.wrappingAdd(1, ordering: .relaxed)
        return target.submit { parts.part(on: target)?.state.value.adopt(arrival) ?? arrival.refuse() }
    }
}

/// Why an accepted connection is closed at once.
private struct RejectionReason: Error {}
