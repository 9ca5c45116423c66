import NBD
import NIOCore
import SecureTransport
import Sockets
import Wire

/// One connection on one event loop: moves bytes between the socket and a `QueuePair`, and takes it to its controller.
final class QueueHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private enum Stream {
        /// The first byte will tell whether the host uses TLS.
        case unknown
        case hello(HostHello)
        case plain
        case encrypted(TLSSession)
    }

    /// Where a Connect command leads.
    private enum Destination {
        case newController(Admission?)
        case controller(ControllerShell)
    }

    private let server: NVMeServer
    private let queue: QueuePair
    private let received = ReceiveBuffer.ofThisThread
    private var connection: HostConnection
    private var stream = Stream.unknown
    /// Nil once the channel has closed, or the connection has left it.
    private var context: ChannelHandlerContext?
    private var socket: DirectSocket?
    /// Closes the connection unless it gets a controller.
    private var timer: Scheduled<Void>?
    private var isInTurn = false
    private var hasMoved = false

    init(_ connection: HostConnection, of server: NVMeServer) {
        (self.connection, self.server, queue) = (connection, server, connection.queue)
    }

    // MARK: Events of the channel

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { channelActive(context: context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        let (loop, socket) = (context.eventLoop, DirectSocket(below: context))
        (self.context, self.socket) = (context, socket)
        server.countConnections(1)
        server.track(context.channel)
        socket.whenReadable { [unowned self] in readDirectly() }
        timer = loop.assumeIsolated().scheduleTask(in: .seconds(NVMeLimits.connectSeconds)) { self.close() }
        let handler = NIOLoopBound(self, eventLoop: loop)
        let turn: @Sendable () -> Void = { handler.value.runTurn() }
        let task = DirectTask { self.runTurn() }
        queue.requestTurn = { if !task.schedule() { loop.execute(turn) } }
        context.read()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        unwrapInboundIn(data).withUnsafeReadableBytes { receive($0) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        runTurn()
        self.context?.read()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { runTurn() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        server.report(.ended(connection.id, reason: "\(error)"))
        close()
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard self.context != nil else { return }
        leaveChannel()
        queue.end()
        server.countConnections(-1)
    }

    private func leaveChannel() {
        context = nil
        socket?.stopReading()
        timer?.cancel()
        queue.requestTurn = {}
    }

    private func close() { context?.close(promise: nil) }

    // MARK: Input

    /// Reads from the socket, bypassing the channel. Returns false if the channel must handle the event: at the end of the
    /// stream, or after an error.
    private func readDirectly() -> Bool {
        guard let socket else { return false }
        let (start, buffer) = (socket.receivedBytes, received.memory)
        for _ in 0..<Limits.receivesPerTurn {
            if case .plain = stream, queue.expectsLongData {
                queue.receive { socket.receive(into: $0) }
                if queue.expectsLongData { break }
            } else {
                let count = socket.receive(into: buffer)
                receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
                if count < buffer.count { break }
            }
            guard context != nil, socket.receivedBytes - start < Limits.receivedPerTurn else { break }
        }
        runTurn()
        return socket.receivedBytes > start || context == nil
    }

    private func receive(_ bytes: UnsafeRawBufferPointer) {
        guard context != nil, !bytes.isEmpty else { return }
        switch stream {
        case .plain: queue.receive(bytes)
        case .encrypted(let session):
            do { try session.receive(bytes) { queue.receive($0) } } catch { return fail(error.description, session) }
            sendOutput(of: session)
            if session.isEnded { queue.end() }
        case .hello(let hello):
            do {
                if let identity = try hello.receive(bytes) { findKey(identity, hello) }
            } catch { fail(error.description, hello.probe) }
        case .unknown:
            stream = bytes[0] == HostHello.firstByte ? .hello(HostHello()) : .plain
            receive(bytes)
        }
    }

    // MARK: Turns

    private func runTurn() {
        guard !isInTurn, let context, let socket else { return }
        isInTurn = true
        repeat {
            while self.context != nil, let payload = queue.nextOutput() {
                if case .encrypted(let session) = stream {
                    payload.withPieces { session.send($0) }
                    sendOutput(of: session)
                } else {
                    socket.send(payload, on: context)
                }
            }
        } while self.context != nil && queue.resume(isSocketFull: !context.channel.isWritable)
        isInTurn = false
        if queue.isEnded {
            if let reason = queue.violation { server.report(.turnedAway(peer: connection.peer, reason: reason)) }
            close()
        } else if let request = queue.takeConnectRequest() {
            connect(request, on: context.eventLoop)
        }
    }

    // MARK: TLS

    private func findKey(_ identity: KeyIdentity, _ hello: HostHello) {
        guard let loop = context?.eventLoop else { return }
        server.ask(on: loop) { [server] () async throws(OpenFailure) in
            try await server.directory.keys(of: identity.host)
        } reply: { [self] keys in
            do throws(OpenFailure) {
                let (session, credential) = try hello.accept(identity, keys: keys.get())
                (stream, connection.session, connection.credential) = (.encrypted(session), session, credential)
                sendOutput(of: session)
            } catch { fail(error.description, error.kind == .refused ? hello.probe : nil) }
        }
    }

    private func fail(_ reason: String, _ session: TLSSession?) {
        server.report(.turnedAway(peer: connection.peer, reason: "TLS: \(reason)"))
        if let session { sendOutput(of: session) }
        close()
    }

    private func sendOutput(of session: TLSSession) {
        guard let context, let socket else { return }
        // Sending can reenter this handler. Nothing else must be encrypted until this output has been sent.
        let wasInTurn = exchange(&isInTurn, with: true)
        session.takeOutput { socket.send($0, on: context) }
        isInTurn = wasInTurn
    }

    // MARK: Connect

    private func connect(_ request: ConnectRequest, on loop: any EventLoop) {
        // A connection that was refused on the loop of an export does not return to that of the server.
        guard !hasMoved else { return close() }
        do { try connection.checkHost(request.host) } catch { return refuse(request, error) }
        guard request.queueID == 0 else {
            let key = ControllerShell.Key(subsystem: request.subsystem, host: request.host, id: request.controllerID)
            guard let shell = server.controller(key), (shell.credential == nil) == (connection.credential == nil) else {
                return queue.refuse(request.slot, .unknownController)
            }
            return move(to: shell.loop, request, .controller(shell))
        }
        server.ask(on: loop) { [connection, server] () async throws(OpenFailure) in
            try await connection.admit(request, by: server.directory)
        } discard: { [server] in
            server.discard($0)
        } reply: { [self] result in
            switch result {
            case .success(let admission): move(to: admission?.export.loop ?? loop, request, .newController(admission))
            case .failure(let failure): refuse(request, failure)
            }
        }
    }

    private func refuse(_ request: ConnectRequest, _ failure: OpenFailure) {
        server.report(.turnedAway(peer: connection.peer, reason: failure.description))
        queue.refuse(request.slot, ConnectRefusal(failure))
    }

    /// SwiftNIO cannot move a channel, so a new one on the other loop gets a duplicate of the socket.
    private func move(to loop: any EventLoop, _ request: ConnectRequest, _ destination: Destination) {
        guard let context, context.eventLoop !== loop else { return arrive(request, destination) }
        guard socket?.unsentBytes(on: context).readableBytes == 0,
            let copy = ServerChannels.duplicateSocket(of: context.channel)
        else {
            if case .newController(let admission) = destination { server.discard(admission) }
            return refuse(request, OpenFailure(.unavailable, "the server is short of files, or the host does not read"))
        }
        leaveChannel()
        context.close(promise: nil)
        loop.execute { [connection, server] in
            let next = QueueHandler(connection, of: server)
            (next.stream, next.hasMoved) = (connection.session.map { .encrypted($0) } ?? .plain, true)
            ServerChannels.adopt(copy, on: loop, for: next).assumeIsolated().whenComplete { _ in
                // The handler may not know yet that its channel is active.
                loop.assumeIsolated().execute {
                    next.arrive(request, destination)
                    server.countConnections(-1)
                }
            }
        }
    }

    private func arrive(_ request: ConnectRequest, _ destination: Destination) {
        guard let channel = context?.channel else {
            if case .newController(let admission) = destination { server.discard(admission) }
            return queue.end()
        }
        let isConnected =
            switch destination {
            case .newController(let admission):
                ControllerShell.start(request, admission, for: connection, on: channel, of: server)
            case .controller(let shell): shell.add(queue, request)
            }
        if isConnected { timer?.cancel() }
        runTurn()
    }
}
