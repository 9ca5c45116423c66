import Glibc
import NBD
import NIOCore
import NIOPosix
import Synchronization

/// Serves one export to virtual machines of this host, one at a time, through memory that they share ("vhost-user").
///
/// Requests go directly between the guest's driver and the event loop of the export, bypassing QEMU. Only the front
/// end's messages about its queues use the socket. A separate thread handles them, because they come with files.
public final class VirtioBlockServer: Sendable {
    private struct Use {
        var socket: CInt = -1
        var frontEnd: NIOLoopBound<FrontEnd>?
        /// Fulfilled when the export is closed.
        var closed: EventLoopPromise<Void>?
        var connection = ConnectionID(0)
        var isStopping = false
    }

    private let path: String
    private let listener: CInt
    private let file: UnixSocketFile.BoundFile
    /// For exports without an event loop of their own.
    private let loop: any EventLoop
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let use = Mutex(Use())

    /// Listens at `path` for machines that use the export of that name, within the memory budget that all disks share.
    /// `report` receives log lines about the machines' errors. `serial` is the disk's serial number in guests; by
    /// default, the end of the export's name.
    public init<Directory: ExportDirectory>(
        path: String, export: String, serial: String? = nil, of directory: Directory,
        sharing budget: ByteBudget,
        on loop: any EventLoop,
        report: @escaping @Sendable (String) -> Void
    ) throws(ListenFailure) {
        let socketFile = UnixSocketFile(path: path)
        try socketFile.prepare()
        (self.path, self.loop) = (path, loop)
        listener = try socketFile.listen()
        file = UnixSocketFile.BoundFile(path)
        thread.start()
        // Created here, where the compiler knows the type of the disk.
        let access: @Sendable (Directory.Disk) -> DiskAccess = { DiskAccess($0, serial: serial) }
        thread.submit { [self] _ in
            var (connections, complaint) = (0 as UInt64, "")
            while true {
                let socket = accept(listener, nil, nil)
                guard socket >= 0 else {
                    // `stop` ends the thread by shutting the listener down.
                    if errno == EINVAL || errno == EBADF { return }
                    report("\(path) cannot accept a virtual machine now: \(String(cString: strerror(errno)))")
                    sleep(1)
                    continue
                }
                connections += 1
                do {
                    try serve(
                        FrontEndSocket(socket), ConnectionID(connections), export, of: directory, access, budget, report
                    )
                    complaint = ""
                } catch {
                    // The machine tries again every second.
                    if complaint != "\(error)" { report("\(path): \(error)") }
                    complaint = "\(error)"
                }
                close(socket)
            }
        }
    }

    private func serve<Directory: ExportDirectory>(
        _ socket: FrontEndSocket, _ connection: ConnectionID, _ export: String, of directory: Directory,
        _ access: @escaping @Sendable (Directory.Disk) -> DiskAccess, _ budget: ByteBudget,
        _ report: @escaping @Sendable (String) -> Void
    ) throws {
        let peer = PeerName.of(socket.descriptor)
        let path = path
        let disk = try loop.makeFutureWithTask { try await directory.open(export, for: peer) }.wait()
        let loop = disk.loop ?? loop
        let (frontEnd, client) = try loop.submit { [self] in
            let client = ExportClient(name: peer, tracksSize: true, disconnect: { [self] in disconnect(connection) })
            disk.joined(by: client)
            disk.writerJoined()
            let frontEnd = FrontEnd(connection, access(disk), budget, on: loop) {
                report("\(path), \(peer): \($0)")
            }
            return (NIOLoopBound(frontEnd, eventLoop: loop), NIOLoopBound(client, eventLoop: loop))
        }.wait()
        let closed = loop.makePromise(of: Void.self)
        use.withLock {
            ($0.frontEnd, $0.closed, $0.socket, $0.connection) = (frontEnd, closed, socket.descriptor, connection)
        }
        while !use.withLock({ $0.isStopping }), let message = socket.receive() {
            let answered = loop.makePromise(of: FrontEndMessage?.self)
            loop.execute { frontEnd.value.receive(message) { answered.succeed($0) } }
            guard let reply = try answered.futureResult.wait() else { continue }
            socket.send(reply)
            for file in reply.files { close(file) }
        }
        use.withLock { ($0.frontEnd, $0.socket) = (nil, -1) }
        // Another machine may connect before all requests of this one have completed.
        loop.execute {
            frontEnd.value.handleDisconnect {
                disk.writerLeft()
                disk.left(by: client.value)
                loop.makeFutureWithTask { await directory.close(disk) }.cascade(to: closed)
            }
        }
    }

    /// Ends a connection, unless a later one has replaced it.
    private func disconnect(_ connection: ConnectionID) {
        use.withLock { if $0.socket >= 0, $0.connection == connection { _ = shutdown($0.socket, Int32(SHUT_RDWR)) } }
    }

    /// Takes no more requests, completes those that were taken, and disconnects the machine, which then waits for the
    /// next server. Returns after `bound` at the latest.
    public func stop(within bound: Duration) async {
        file.remove()
        shutdown(listener, Int32(SHUT_RDWR))
        let last = use.withLock { use in
            use.isStopping = true
            return use
        }
        if let closed = last.closed {
            let loop = closed.futureResult.eventLoop
            let cutOff = loop.scheduleTask(in: TimeAmount(bound)) { closed.succeed() }
            let stopped = loop.makePromise(of: Void.self)
            closed.futureResult.cascade(to: stopped)
            if let frontEnd = last.frontEnd { loop.execute { frontEnd.value.stopQueues { stopped.succeed() } } }
            try? await stopped.futureResult.get()
            use.withLock { if $0.socket >= 0 { _ = shutdown($0.socket, Int32(SHUT_RDWR)) } }
            try? await closed.futureResult.get()
            cutOff.cancel()
        }
        thread.shutdownGracefully { _ in }
        close(listener)
    }
}
