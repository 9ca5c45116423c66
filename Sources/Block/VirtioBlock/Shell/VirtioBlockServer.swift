import Glibc
import NBD
import NIOCore
import NIOPosix
import Tasks

/// Serves one export to virtual machines of this host, one at a time, through memory that they share ("vhost-user").
///
/// Requests go directly between the guest's driver and the event loop of the export, bypassing QEMU. Only the front
/// end's messages about its queues use the socket. A separate thread handles them, because they come with files.
public final class VirtioBlockServer: Sendable {
    private let path: String
    private let listener: UnixListener
    /// For exports without an event loop of their own.
    private let loop: any EventLoop
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let connections: MachineConnections

    /// Listens at `path` for machines that use the export of that name, within the memory budget that all disks share.
    /// `report` receives log lines about the machines' errors. `serial` is the disk's serial number in guests; by
    /// default, the end of the export's name. With an `owner`, only that user, root and this process's user may connect.
    public init<Directory: ExportDirectory>(
        path: String, export: String, serial: String? = nil, owner: UInt32? = nil, of directory: Directory,
        sharing budget: ByteBudget, on loop: any EventLoop,
        report: @escaping @Sendable (String) -> Void
    ) throws(ListenFailure) {
        listener = try UnixListener(path: path, owner: owner)
        (self.path, self.loop) = (path, loop)
        connections = MachineConnections { report("\(path): \($0)") }
        thread.start()
        // Created here, where the compiler knows the type of the disk.
        let access: @Sendable (Directory.Disk) -> DiskAccess = { DiskAccess($0, serial: serial) }
        start(report) { [self] socket, connection in
            try serve(socket, connection, export, of: directory, access, budget, report)
        }
    }

    private func start(
        _ report: @escaping @Sendable (String) -> Void,
        serve: @escaping @Sendable (FrontEndSocket, ConnectionID) throws -> Void
    ) {
        listener.start(report: report) { [connections, thread] socket in
            guard let connection = connections.admit(socket) else { return }
            thread.submit { _ in
                defer { connections.remove(connection) }
                do { try serve(FrontEndSocket(socket), connection) } catch { connections.reportOnce("\(error)") }
            }
        }
    }

    private func serve<Directory: ExportDirectory>(
        _ socket: FrontEndSocket, _ connection: ConnectionID, _ export: String, of directory: Directory,
        _ access: @escaping @Sendable (Directory.Disk) -> DiskAccess, _ budget: ByteBudget,
        _ report: @escaping @Sendable (String) -> Void
    ) throws {
        let peer = PeerName.of(socket.descriptor)
        let (path, connections) = (path, connections)
        var opened: Directory.Disk?
        try retryWhileUnavailable(for: connection) {
            opened = try self.loop.makeFutureWithTask { try await directory.open(export, for: peer) }.wait()
        }
        guard let disk = opened else { return }
        let loop = disk.loop ?? loop
        let (frontEnd, client) = try loop.submit {
            let client = ExportClient(
                name: peer, tracksSize: true, handoverObstacle: "vhost-user",
                disconnect: { connections.disconnect(connection) })
            disk.joined(by: client)
            disk.writerJoined()
            let frontEnd = FrontEnd(connection, access(disk), budget, on: loop) {
                report("\(path), \(peer): \($0)")
            }
            return (NIOLoopBound(frontEnd, eventLoop: loop), NIOLoopBound(client, eventLoop: loop))
        }.wait()
        connections.attach(frontEnd, to: connection)
        while !connections.isStopping, let message = socket.receive() {
            let answered = loop.makePromise(of: FrontEndMessage?.self)
            loop.execute { frontEnd.value.receive(message) { answered.succeed($0) } }
            guard let reply = try answered.futureResult.wait() else { continue }
            socket.send(reply)
            for file in reply.files { close(file) }
        }
        connections.detachFrontEnd(of: connection)
        // Another machine may connect before all requests of this one have completed.
        loop.execute {
            frontEnd.value.handleDisconnect {
                disk.writerLeft()
                disk.left(by: client.value)
                Task {
                    await directory.close(disk)
                    connections.frontEndFinished()
                }
            }
        }
    }

    /// QEMU gives a disk up if a reconnection is closed during the handshake. So a temporary failure must not close it.
    private func retryWhileUnavailable(for connection: ConnectionID, _ open: () throws -> Void) throws {
        while connections.isAlive(connection) {
            do { return try open() } catch let failure as OpenFailure where failure.kind == .unavailable {
                connections.reportOnce(failure.description)
                sleep(1)
            }
        }
    }

    /// Removes the socket, so that further machines wait for the next server.
    public func stopListening() { listener.stop() }

    /// The machine that is connected.
    public var client: String? { connections.client }

    /// Returns the machine that is connected. If there is none, new ones are refused until `resume`.
    public func pauseIfIdle() -> String? { connections.pauseIfIdle() }

    /// Admits machines again.
    public func resume() { connections.resume() }

    /// Takes no more requests, completes those that were taken, and disconnects the machine, which then waits for the
    /// next server. Returns false if the export is still open after `bound`.
    @discardableResult
    public func stop(within bound: Duration) async -> Bool {
        listener.stop()
        connections.drain()
        let poller = Poller(every: .milliseconds(5), timeout: bound)
        while connections.hasFrontEnds, await poller.next() {}
        connections.disconnectAll()
        thread.shutdownGracefully { _ in }
        return !connections.hasFrontEnds
    }
}
