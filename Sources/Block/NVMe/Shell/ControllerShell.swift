import NBD
import NIOCore
import Sockets

/// Gives a controller its time, its turns and its directory. `@unchecked Sendable`, because all variables are confined to
/// `loop`.
final class ControllerShell: ControllerEnvironment, @unchecked Sendable {
    /// How the Connect command of an I/O queue names its controller.
    struct Key: Hashable {
        let subsystem: String
        let host: String
        let id: UInt16
    }

    let key: Key
    let credential: HostCredential?
    let loop: any EventLoop
    private let server: NVMeServer
    private let peer: String
    private let port: NVMePort
    private let admission: Admission?
    /// Nil once it has ended, and its export is closed.
    private var controller: NVMeController?
    private var timer: RepeatedTask?
    private var isExportOpen: Bool

    /// Answers the Connect command of an admin queue, and returns whether it has succeeded.
    static func start(
        _ request: ConnectRequest, _ admission: Admission?, for connection: HostConnection, on channel: any Channel,
        of server: NVMeServer
    ) -> Bool {
        let shell = ControllerShell(request, admission, connection, channel, server)
        guard !connection.queue.isEnded, server.register(shell) else {
            server.discard(admission)
            connection.queue.refuse(request.slot, ConnectRefusal(.controllerBusy))
            return false
        }
        server.countWork(1)
        if let name = admission?.export.description.name {
            server.report(.opened(connection.id, export: name, peer: "\(connection.peer) (\(request.host))"))
        }
        shell.timer = shell.loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            shell.controller?.tick()
        }
        shell.controller = NVMeController(
            request, on: connection.queue, id: shell.key.id, serving: admission, connection: connection.id,
            isEncrypted: connection.credential != nil, environment: shell)
        shell.controller?.start(peer: connection.peer) { PeerLiveness.isSilent(on: channel) }
        return true
    }

    private init(
        _ request: ConnectRequest, _ admission: Admission?, _ connection: HostConnection, _ channel: any Channel,
        _ server: NVMeServer
    ) {
        let id = admission?.controllerID ?? UInt16(connection.id.rawValue % UInt64(NVMeLimits.controllerID) + 1)
        key = Key(subsystem: request.subsystem, host: request.host, id: id)
        (credential, peer, loop) = (connection.credential, connection.peer, channel.eventLoop)
        (self.server, self.admission, isExportOpen) = (server, admission, admission != nil)
        let local = channel.localAddress
        port = NVMePort(
            address: PeerName.unmapped(local?.ipAddress ?? ""),
            number: connection.listedPort ?? UInt16(local?.port ?? 0))
    }

    /// Answers the Connect command of an I/O queue, and returns whether it has succeeded.
    func add(_ queue: QueuePair, _ request: ConnectRequest) -> Bool {
        if let controller { return controller.add(queue, request) }
        queue.refuse(request.slot, .unknownController)
        return false
    }

    /// May be called on any thread.
    func disconnect(because reason: String) { loop.execute { self.controller?.disconnect(because: reason) } }

    func requestTurn() {
        loop.execute { self.controller?.resume() }
        DirectTask.eventLoopHasTask()
    }

    func discover() {
        server.ask(on: loop) { [self] () async throws(OpenFailure) in
            try await server.directory.entries(for: key.host, at: port, known: [])
        } reply: { [self] result in
            if case .failure(let failure) = result { server.report(.turnedAway(peer: peer, reason: "\(failure)")) }
            controller?.discovered(try? result.get())
        }
    }

    func pollDiscovery(known: Set<String>) {
        server.ask(on: loop) { [self] () async throws(OpenFailure) in
            try await server.directory.entries(for: key.host, at: port, known: known)
        } reply: { [self] in
            controller?.polled(try? $0.get())
        }
    }

    func countUsage(slot: Int) {
        server.ask(on: loop) { [admission] in
            await admission?.usedBytes?()
        } reply: { [self] in
            controller?.counted(try? $0.get(), slot: slot)
        }
    }

    func closeExport() {
        loop.makeFutureWithTask { await self.admission?.close() }.whenComplete { [self] _ in
            isExportOpen = false
            controller?.exportDidClose()
            finishIfDone()
        }
    }

    func controllerDidEnd(reason: String?) {
        if let reason { server.report(.turnedAway(peer: peer, reason: reason)) }
        server.unregister(self)
        timer.take()?.cancel()
        finishIfDone()
    }

    private func finishIfDone() {
        guard timer == nil, !isExportOpen else { return }
        controller = nil
        server.countWork(-1)
    }
}
