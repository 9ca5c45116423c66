import NIOCore
import NIOPosix
import Glibc

/// Serves the exports of a directory to NBD clients over TCP and unix sockets. Without encryption in its options,
/// clients are not authenticated: then bind it only to addresses that `ListenAddress.isLocal` allows, unless the user
/// insists.
///
/// A connection is served on the event loop of its export. The server has a loop of its own for everything else, and for
/// exports without one.
public final class NBDServer<Directory: ExportDirectory>: Sendable {
    let loop: any EventLoop
    let parts: ServerParts<Directory>
    let state: NIOLoopBound<ServerState<Directory>>

    package var resources: ServerResources { parts.resources }

    /// A server that listens nowhere yet.
    public init(directory: Directory, on loop: any EventLoop, options: ServerOptions = ServerOptions()) async {
        Limits.check()
        self.loop = loop
        // Created by the caller that creates the server, because there the compiler knows the type of the exports.
        let parts = ServerParts(directory: directory, dataPath: DataPath<Directory.Disk>(), options: options)
        self.parts = parts
        guard let own = try? await loop.submit({ parts.part(on: loop) }).get() else {
            preconditionFailure("the event loop is shut down")
        }
        state = own.state
    }

    /// Begins to accept connections at `address`, in addition to any others. Returns it with the port that the system
    /// chose.
    ///
    /// A socket file left by a server that has ended is replaced. Throws `ListenFailure` naming the address when it is
    /// in use, not permitted, or not an address of this machine.
    @discardableResult
    public func listen(on address: ListenAddress) async throws(ListenFailure) -> ListenAddress {
        var descriptor = parts.handedListeners.withLock { $0.removeValue(forKey: address.description) }
        // SwiftNIO would remove the file of a socket that it has bound, also when a successor gets the socket.
        if case .unix(let path) = address, descriptor == nil || access(path, F_OK) != 0 {
            if let descriptor { close(descriptor) }
            try UnixSocketFile(path: path).prepare()
            descriptor = try UnixSocketFile(path: path).listen(backlog: Limits.backlog)
        }
        let channel: any Channel
        do {
            switch (address, descriptor) {
            case (_, let descriptor?): channel = try await bootstrap(for: address).withBoundSocket(descriptor).get()
            case (.tcp(let host, let port), nil):
                channel = try await bootstrap(for: address).bind(host: host, port: Int(port)).get()
            case (.unix, nil): preconditionFailure("\(address) is not bound")
            }
        } catch {
            throw ListenFailure(address, error: error)
        }
        var bound = address
        if case .tcp(let host, 0) = address { bound = .tcp(host: host, port: UInt16(channel.localAddress?.port ?? 0)) }
        var file: UnixSocketFile.BoundFile?
        if case .unix(let path) = address { file = UnixSocketFile.BoundFile(path) }
        try await addListener(channel, file, at: address, isOwn: true)
        return bound
    }

    /// Begins to accept connections at a socket that already listens, and returns its address. The process that opened
    /// the socket removes its file.
    @discardableResult
    public func listen(on socket: InheritedSocket) async throws(ListenFailure) -> ListenAddress {
        let channel: any Channel
        do { channel = try await bootstrap(for: socket.address).withBoundSocket(socket.descriptor).get() } catch {
            throw ListenFailure(socket.address, error: error)
        }
        try await addListener(channel, nil, at: socket.address, isOwn: false)
        return socket.address
    }

    private func addListener(
        _ channel: any Channel, _ file: UnixSocketFile.BoundFile?, at address: ListenAddress, isOwn: Bool
    ) async throws(ListenFailure) {
        let state = state
        let isAdded = try? await loop.submit { state.value.add(channel, file, at: isOwn ? address : nil) }.get()
        guard isAdded == true else {
            file?.remove()
            try? await channel.close().get()
            throw ListenFailure(address, "the server is stopping")
        }
    }

    /// Stops accepting, completes the operations in flight, sends their replies, and closes the connections. Clients
    /// have to send unread requests again to the next server. Returns when every export is closed, or after `bound`,
    /// when the remaining connections have been cut off.
    public func stop(within bound: Duration) async {
        // These exports would stay open.
        await waitForResumedExports(within: bound)
        let stopped = parts.stop().map { part in
            part.loop.flatSubmit { part.state.value.stop(within: TimeAmount(bound)) }
        }
        for part in stopped { try? await part.get() }
        parts.removeAllParts()
    }

    /// Waits until the connections of the predecessor are served or closed.
    func waitForResumedExports(within bound: Duration) async {
        let end = ContinuousClock.now + bound
        while parts.resuming.load(ordering: .relaxed) > 0, .now < end {
            try? await Task.sleep(for: Limits.handoverPollInterval)
        }
    }

    /// From now on, new connections see these certificates, and clients authenticate with the new certificates or keys.
    public func use(_ encryption: ServerEncryption) async {
        let state = state
        try? await loop.submit { state.value.encryption = encryption }.get()
    }

    /// False if no client is connected and none can connect, because all of the server's socket files have been removed
    /// or replaced.
    public func hasOrAcceptsClients() async -> Bool {
        let state = state
        return (try? await loop.submit { state.value.isUseful }.get()) ?? false
    }

    private func bootstrap(for address: ListenAddress) -> ServerBootstrap {
        ServerChannels.bootstrap(for: address, on: loop) { [state] in try state.value.accept($0, at: address) }
    }
}

extension ListenFailure {
    package init(_ address: ListenAddress, error: any Error) { self.init(address, Self.describe(error)) }

    private static func describe(_ error: any Error) -> String {
        guard let system = error as? IOError else { return "\(error)" }
        switch system.errnoCode {
        case EADDRINUSE: return "another program listens there: stop it or choose another port"
        case EADDRNOTAVAIL: return "not an address of this machine"
        case EACCES: return "permission denied: choose a port above 1023 or a directory you may write to"
        case ENOENT: return "the directory does not exist"
        default: return String(cString: strerror(system.errnoCode))
        }
    }
}

/// Settings of a server.
public struct ServerOptions: Sendable {
    /// Connections served at a time; one more is refused.
    public var connections: Int
    /// The TLS settings; nil for no TLS.
    public var encryption: ServerEncryption?
    /// Which clients may open which exports; nil when all may open everything.
    public var access: ExportAccess?
    /// Called for events of connections, on their event loops; for logs.
    public var onEvent: (@Sendable (ServerEvent) -> Void)?

    /// Settings with the limits of this build.
    public init(connections: Int = Limits.connections, onEvent: (@Sendable (ServerEvent) -> Void)? = nil) {
        self.connections = connections
        self.onEvent = onEvent
    }
}

/// Events of connections, for logs.
public enum ServerEvent: Hashable, Sendable {
    /// A client has connected.
    case connected(ConnectionID, peer: String)
    /// The client has opened an export.
    case opened(ConnectionID, export: String, peer: String)
    /// The connection is being closed for this reason; not reported when the client simply disconnects.
    case ended(ConnectionID, reason: String)
    /// The client has closed a connection whose unanswered change could have replaced newer data.
    case droppedLateChange(peer: String, export: String)
    /// The server closes the connection of a client that uses an export.
    case closed(peer: String, reason: String)
    /// The client is refused for this reason.
    case turnedAway(peer: String, reason: String)
}
