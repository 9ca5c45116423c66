import Glibc
import NIOCore
import SecureTransport
import Sockets
import Wire

/// One connection: turns bytes into events of `Negotiation` and `Transmission`, and their results into bytes. It
/// decides nothing itself.
///
/// Each read is requested explicitly (`autoRead` is off), so that a state machine without space slows down the client
/// through TCP.
final class ConnectionHandler<Directory: ExportDirectory>: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Phase {
        case negotiating
        /// The export belongs to another event loop. When the last replies are sent, the channel is closed, and the
        /// duplicate of its socket goes there.
        case leaving(NegotiatedOptions, socket: CInt?)
        /// The socket came from another event loop, and has no channel here yet.
        case arriving(NegotiatedOptions)
        case transmitting(Transmission, Directory.Disk)
        /// The socket goes to the server's successor. The export stays open until the server stops.
        case detached
        /// The last bytes are being sent.
        case closing
        /// The channel is gone; operations may still be pending with the export.
        case closed
    }

    let connection: ConnectionID
    private let server: ServerState<Directory>
    private var phase = Phase.negotiating
    private var negotiation: Negotiation
    private var input = ByteBuffer()
    private var output = ByteBuffer()
    /// The export that the connection has opened.
    private var disk: Directory.Disk?
    private var origin: ConnectionOrigin
    private var peer: String { origin.peer }
    /// The client's stream has ended, and its last requests are still to be executed.
    private var isHalfClosed = false
    /// False if the server's predecessor has greeted the client.
    private var needsGreeting = true
    /// What the predecessor has left of the transmission, until it continues.
    private var handed: (progress: PausedTransmission, unread: ByteChain, unsent: Bytes)?
    private var context: ChannelHandlerContext?
    private var socket: DirectSocket?
    /// Once the client uses TLS, all its input and output passes through this.
    private var encryption: ClientEncryption?
    private var timer: Scheduled<Void>?
    /// The next liveness check, if one is due, and the delay before the one after it.
    private var livenessCheck: Scheduled<Void>?
    private var checkDelay = PeerLiveness.firstCheckDelay
    private var isInTurn = false
    /// Set while the export knows of this connection.
    private var client: ExportClient?
    /// True if the client is refused, and only receives an error with the reason.
    let isRefused: Bool

    init(connection: ConnectionID, from origin: ConnectionOrigin, server: ServerState<Directory>, refusal: OpenFailure?)
    {
        (self.connection, self.origin) = (connection, origin)
        self.server = server
        isRefused = refusal != nil
        negotiation = Negotiation(refusal: refusal, encryption: server.encryption?.policy ?? .off)
    }

    /// Continues a connection that was negotiated on another event loop.
    init(_ arrival: MigratingConnection<Directory.Disk>, server: ServerState<Directory>) {
        (connection, origin, disk) = (arrival.connection, arrival.origin, arrival.disk)
        (input, encryption, handed) = (arrival.input, arrival.encryption, arrival.handed)
        self.server = server
        isRefused = false
        negotiation = Negotiation(refusal: nil, encryption: .off)
        phase = .arriving(arrival.negotiated)
    }

    /// Continues a handshake that the server's predecessor has begun.
    convenience init(
        _ handshake: HandedState.Connection<PausedNegotiation>, as connection: ConnectionID,
        server: ServerState<Directory>
    ) {
        self.init(connection: connection, from: handshake.socket.origin, server: server, refusal: nil)
        negotiation.proceed(from: handshake.progress)
        input = handshake.socket.unread.joined.withUnsafeBytes { ByteBuffer(bytes: $0) }
        output = handshake.socket.unsent.withUnsafeBytes { ByteBuffer(bytes: $0) }
        needsGreeting = false
    }

    // MARK: Events of the channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        socket = DirectSocket(below: context)
        if context.channel.isActive { begin(context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        begin(context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if encryption != nil {
            guard let opened = open(bytes, context) else { return }
            bytes = opened
        }
        switch phase {
        case .negotiating, .leaving, .arriving: input.writeBuffer(&bytes)
        case .transmitting(let transmission, let disk):
            server.dataPath.receive(transmission, bytes, disk)
            if let socket, encryption == nil { server.dataPath.receiveMore(transmission, socket, disk) }
        case .detached, .closing, .closed: break
        }
    }

    /// Reads pending requests directly from the socket, bypassing the channel. Returns false if the channel must handle
    /// the event: at the end of the stream, after an error, during negotiation, or while the connection waits for
    /// memory.
    private func readDirectly() -> Bool {
        guard case .transmitting(let transmission, let disk) = phase, transmission.wantsBytes, let socket else {
            return false
        }
        let limit = socket.receivedBytes + Limits.receivedPerTurn
        for n in 0..<Limits.receivesPerTurn {
            server.received.clear(minimumCapacity: Limits.receiveBytes.greatest)
            let count = server.received.writeWithUnsafeMutableBytes(minimumWritableBytes: Limits.receiveBytes.greatest)
            {
                socket.receive(into: $0)
            }
            if count == 0, n == 0 { return false }
            guard count > 0 else { break }
            if encryption == nil {
                server.dataPath.receive(transmission, server.received, disk)
                server.dataPath.receiveMore(transmission, socket, disk)
            } else {
                guard let context, let plaintext = open(server.received, context), context.channel.isActive else {
                    return true
                }
                server.dataPath.receive(transmission, plaintext, disk)
            }
            guard count >= Limits.receiveBytes.greatest, socket.receivedBytes < limit, transmission.wantsBytes else {
                break
            }
        }
        runTurn()
        return true
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        runTurn()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        runTurn()
    }

    /// A client may send its last requests and NBD_CMD_DISC, and then shut its socket down for writing.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed = event else { return }
        guard case .transmitting(let transmission, _) = phase, transmission.awaitsDisconnect else {
            return context.close(promise: nil)
        }
        isHalfClosed = true
        runTurn()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        server.report(.ended(connection, reason: "\(error)"))
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        socket?.stopReading()
        timer?.cancel()
        livenessCheck?.cancel()
        if case .leaving(let negotiated, let socket?) = phase { return handOverSocket(negotiated, socket) }
        server.markAbandoned(of: self)
        switch phase {
        case .leaving, .arriving: finishClosing()
        case .transmitting(let transmission, let disk):
            if transmission.hasDelayedChange {
                server.report(.droppedLateChange(peer: peer, export: disk.description.name))
            }
            transmission.connectionClosed(for: disk)
            if transmission.isFinished { finishClosing() }
        case .negotiating, .closing:
            // If an export is still being opened, the callback of `queryDirectory` releases it later.
            if !negotiation.isWaitingForExport { finishClosing() } else { phase = .closed }
        case .detached, .closed:
            break
        }
    }

    // MARK: Events of the server

    /// Finishes what is in flight, then closes.
    func stop() {
        switch phase {
        case .negotiating:
            negotiation.stop()
            if !negotiation.isWaitingForExport { close() }
        case .transmitting(let transmission, _):
            transmission.stop()
            runTurn()
        case .leaving: closeImmediately()
        case .detached: finishClosing()
        case .arriving, .closing, .closed:
            break
        }
    }

    /// Closes without waiting.
    func closeImmediately() {
        context?.close(promise: nil)
    }

    // MARK: Turns

    /// Continues the state machine of the present phase after one or several events: sends, continues, reads or closes.
    private func runTurn() {
        guard !isInTurn else { return }
        isInTurn = true
        defer { isInTurn = false }
        switch phase {
        case .negotiating: negotiate()
        case .transmitting(let transmission, let disk): transmit(transmission, disk)
        case .leaving, .arriving, .detached, .closing, .closed: break
        }
    }

    private func begin(_ context: ChannelHandlerContext) {
        socket?.whenReadable { [unowned self] in readDirectly() }
        if case .arriving(let negotiated) = phase {
            isInTurn = true
            defer { isInTurn = false }
            return beginTransmission(negotiated)
        }
        origin.peer = PeerName.of(context.channel)
        server.report(.connected(connection, peer: peer))
        startTimer(seconds: Limits.handshakeSeconds)
        guard needsGreeting else { return runTurn() }
        negotiation.begin(&output)
        send()
        context.read()
    }

    private func negotiate() {
        // A client that does not read its replies gets no further ones.
        guard let context, !negotiation.isWaitingForExport, context.channel.isWritable else { return }
        perform(negotiation.receive(&input, &output))
    }

    private func perform(_ action: Negotiation.Action) {
        send()
        guard let context else {
            // The connection closed while replies were being sent, and deferred its cleanup to the directory's
            // callback. That callback will never run, so clean up here.
            if negotiation.isWaitingForExport { finishClosing() }
            return
        }
        switch action {
        case .wait:
            input.discardReadBytes()
            // QEMU sends an option in two pieces, and the second only after an acknowledgement of the first. Linux
            // delays that by 40 ms, unless this option is set again each time. A unix socket has no such option.
            try? context.channel.syncOptions?.setOption(.tcpOption(.init(rawValue: TCP_QUICKACK)), value: 1)
            context.read()
        case .open(let name): open(name)
        case .describe(let name): describeExport(name)
        case .list: listExports()
        case .beginEncryption: beginEncryption(context)
        case .beginTransmission(let negotiated): beginTransmission(negotiated)
        case .close(let end):
            server.report(.ended(connection, reason: "\(end)"))
            close()
        }
    }

    private func beginTransmission(_ negotiated: NegotiatedOptions) {
        guard let disk, let context else { preconditionFailure("no export is open") }
        let loop = context.eventLoop
        guard disk.loop == nil || disk.loop === loop else { return moveToExportLoop(negotiated, context) }
        timer?.cancel()
        server.report(.opened(connection, export: disk.description.name, peer: peer))
        let channel = context.channel
        let client = ExportClient(
            name: peer, handoverObstacle: encryption == nil ? nil : "TLS",
            isSilent: { PeerLiveness.isSilent(on: channel) }, disconnect: { channel.close(promise: nil) })
        self.client = client
        try? channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        disk.joined(by: client)
        // Created once: the closure and its captures serve every turn of the connection.
        let handler = NIOLoopBound(self, eventLoop: loop)
        let turn: @Sendable () -> Void = { handler.value.runRequestedTurn() }
        let task = DirectTask { handler.value.runRequestedTurn() }
        let transmission = Transmission(
            connection: connection, export: disk, negotiated: negotiated, budget: server.parts.resources.budget,
            recent: server.recentChanges(of: disk), seesEnd: channel.localAddress?.protocol == .unix
        ) { if !task.schedule() { loop.execute(turn) } }
        phase = .transmitting(transmission, disk)
        let rest = input
        input = ByteBuffer()
        if case (let progress, var unread, let unsent)? = handed.take() {
            unread.append(rest)
            guard proceed(transmission, from: progress, unread, unsent, disk) else { return closeImmediately() }
        } else if rest.readableBytes > 0 {
            server.dataPath.receive(transmission, rest, disk)
        }
        transmit(transmission, disk)
    }

    /// Moves the connection to its export's event loop, before any request is submitted to the export.
    private func moveToExportLoop(_ negotiated: NegotiatedOptions, _ context: ChannelHandlerContext) {
        phase = .leaving(negotiated, socket: nil)
        let sent = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: sent)
        sent.futureResult.assumeIsolated().whenSuccess { [self] in
            guard let context = self.context else { return }
            let copy = ServerChannels.duplicateSocket(of: context.channel)
            if copy == nil {
                server.report(.ended(connection, reason: "the process is out of file descriptors for connections"))
            }
            phase = .leaving(negotiated, socket: copy)
            context.close(promise: nil)
        }
    }

    private func handOverSocket(_ negotiated: NegotiatedOptions, _ socket: CInt) {
        guard let disk, let loop = disk.loop else { preconditionFailure("no other event loop") }
        let arrival = MigratingConnection(
            connection: connection, socket: socket, origin: origin, disk: disk, negotiated: negotiated, input: input,
            encryption: encryption)
        encryption = nil
        server.move(arrival, to: loop).whenComplete { [self] result in
            // The export's event loop will close the export.
            if case .success(true) = result { self.disk = nil }
            finishClosing()
        }
    }

    /// The socket could not be used on this event loop.
    func handleFailedAdoption() {
        switch phase {
        case .arriving, .negotiating: finishClosing()
        case .leaving, .transmitting, .detached, .closing, .closed: break
        }
    }

    /// Handles a reply from the export that arrived outside a channel event.
    private func runRequestedTurn() {
        guard case .transmitting(let transmission, let disk) = phase else { return }
        if context != nil { return runTurn() }
        server.dataPath.resume(transmission, disk, true)
        if transmission.isFinished { finishClosing() }
    }

    private func transmit(_ transmission: Transmission, _ disk: Directory.Disk) {
        guard let context, let socket else { return }
        repeat {
            while let payload = transmission.nextReplies() {
                send(payload, by: socket, on: context)
                guard self.context != nil else { return }
            }
            if transmission.needsLivenessCheck || transmission.hasStaleConfirmation,
                let count = PeerLiveness.unacknowledgedBytes(on: context.channel, mayBeHalfClosed: isHalfClosed)
            {
                transmission.clientReceived(allBut: count)
            }
            server.dataPath.resume(transmission, disk, !context.channel.isWritable)
        } while !transmission.replies.isEmpty
        for byte in transmission.takeProbe() where self.context != nil {
            send(Payload(Bytes([byte])), by: socket, on: context)
        }
        guard self.context != nil else { return }
        transmission.endTurn()
        switch transmission.end {
        case nil:
            if transmission.needsLivenessCheck { return scheduleLivenessCheck(of: transmission, context) }
            checkDelay = PeerLiveness.firstCheckDelay
            if transmission.wantsBytes { isHalfClosed ? context.close(promise: nil) : context.read() }
        case .violation(let reason):
            server.report(.closed(peer: peer, reason: reason))
            server.report(.ended(connection, reason: reason))
            context.close(promise: nil)
        case .disconnected, .stopped, .lost:
            if transmission.isFinished { close() }
        }
    }

    /// No event tells when the client has received its replies, so the shell polls.
    private func scheduleLivenessCheck(of transmission: Transmission, _ context: ChannelHandlerContext) {
        guard livenessCheck == nil else { return }
        livenessCheck = context.eventLoop.assumeIsolated().scheduleTask(in: checkDelay) { [self] in
            livenessCheck = nil
            transmission.recent.tick(at: .now())
            runTurn()
        }
        checkDelay = min(checkDelay + checkDelay, PeerLiveness.maxCheckDelay)
    }

    // MARK: Handover

    /// Pauses the connection for the server's successor. Nil if it is detached already, or ends with this server.
    func detach(repeating unanswered: (Directory.Disk) -> [UnansweredChange]?) -> Detachment<Directory.Disk>? {
        guard encryption == nil else { return nil }
        switch phase {
        case .negotiating:
            guard case (let progress, var unread)? = negotiation.paused else { return nil }
            unread.writeImmutableBuffer(input)
            return detachSocket(ByteChain(unread)).map { .handshake(.init($0, progress)) }
        case .transmitting(let transmission, let disk):
            guard transmission.end == nil else { return nil }
            guard let (progress, unread) = transmission.pause(repeating: unanswered(disk)) else {
                return .notYet(peer: peer)
            }
            phase = .detached
            // An export with operations in flight cannot be closed. The successor ends them.
            if transmission.outstanding > 0 { self.disk = nil }
            return detachSocket(unread).map { .transmission(.init($0, progress), disk) }
        case .leaving, .arriving: return .notYet(peer: peer)
        case .detached, .closing, .closed: return nil
        }
    }

    /// Closes the channel, and returns a duplicate of its socket.
    private func detachSocket(_ unread: ByteChain) -> HandedState.Socket? {
        guard let context, let socket else { return nil }
        defer { context.close(promise: nil) }
        var unsent = socket.unsentBytes(on: context)
        unsent.writeImmutableBuffer(output)
        let count = unread.count + unsent.readableBytes
        guard server.parts.detachedBytes.wrappingAdd(count, ordering: .relaxed).newValue <= Limits.handedBytes,
            let copy = ServerChannels.duplicateSocket(of: context.channel)
        else {
            server.parts.detachedBytes.wrappingSubtract(count, ordering: .relaxed)
            server.parts.reportFailedHandover(of: peer, "the server is short of memory or file descriptors")
            return nil
        }
        return HandedState.Socket(
            descriptor: copy, origin: origin, unread: unread,
            unsent: unsent.withUnsafeReadableBytes { Bytes(copying: $0) })
    }

    /// Continues a transmission of the server's predecessor. False if the connection must be closed.
    private func proceed(
        _ transmission: Transmission, from paused: PausedTransmission, _ unread: ByteChain, _ unsent: Bytes,
        _ disk: Directory.Disk
    ) -> Bool {
        guard let context, let socket else { return false }
        var unread = unread
        unread.append { $0.writeRaw(atMost: Limits.receiveBytes.least, socket.receive) }
        guard
            let first = transmission.proceed(from: paused, unread: unread, unsent: unsent, for: disk)
        else {
            server.parts.reportFailedHandover(of: peer, "one request has waited through too many handovers")
            return false
        }
        guard paused.negotiated.contexts.allSatisfy(disk.description.contexts.contains) else {
            server.parts.reportFailedHandover(of: peer, "a metadata context that it has selected no longer exists")
            return false
        }
        if !first.isEmpty { socket.send(Payload(first), on: context) }
        return true
    }

    // MARK: Exports

    private func open(_ name: String) {
        guard let loop = context?.eventLoop else { return }
        let directory = server.parts.directory
        let (peer, refusal) = (peer, refusal(of: name))
        origin.export = name
        queryDirectory { () async throws(OpenFailure) in
            if let refusal { throw refusal }
            let disk = try await directory.open(name, for: peer)
            let description = try? await (disk.loop ?? loop).submit { disk.description }.get()
            guard let description else {
                await directory.close(disk)
                throw OpenFailure(.shutdown, "the server is stopping")
            }
            return (disk, description)
        } reply: { handler, opened in
            handler.disk = opened.0
            return handler.negotiation.opened(opened.1, &handler.output)
        }
    }

    private func describeExport(_ name: String) {
        let directory = server.parts.directory
        let refusal = refusal(of: name)
        queryDirectory { () async throws(OpenFailure) in
            if let refusal { throw refusal }
            return try await directory.describe(name)
        } reply: { handler, description in
            handler.negotiation.replyWithInfo(description, &handler.output)
        }
    }

    private func listExports() {
        let directory = server.parts.directory
        let (access, user) = (server.parts.options.access, encryption?.user)
        queryDirectory { () async throws(OpenFailure) in
            let names = try await directory.list()
            return access?.visibleNames(names, to: user) ?? names
        } reply: { handler, names in
            handler.negotiation.replyWithList(names, &handler.output)
        }
    }

    private func refusal(of name: String) -> OpenFailure? {
        server.parts.options.access?.refusal(of: name, to: encryption?.user, isEncrypted: encryption != nil)
    }

    /// Asks the directory, which may take time, and passes its answer to the negotiation on the event loop.
    private func queryDirectory<Reply: Sendable>(
        _ query: @escaping @Sendable () async throws(OpenFailure) -> Reply,
        reply: @escaping (ConnectionHandler, Reply) -> Negotiation.Action
    ) {
        guard let loop = context?.eventLoop else { return }
        let asked = loop.makeFutureWithTask { () async -> Result<Reply, OpenFailure> in
            do throws(OpenFailure) { return .success(try await query()) } catch { return .failure(error) }
        }
        asked.assumeIsolated().whenSuccess { [self] result in
            var action: Negotiation.Action
            switch result {
            case .success(let value): action = reply(self, value)
            case .failure(let failure): action = negotiation.refused(failure, &output)
            }
            guard context != nil else { return finishClosing() }
            if server.isStopping, action.keepsConnection {
                action = .close(.refused("the server is stopping"))
                output.clear()
            }
            if action == .wait { return runTurn() }
            isInTurn = true
            perform(action)
            isInTurn = false
        }
    }

    private func releaseExport() {
        guard let disk else { return }
        self.disk = nil
        if let client = client.take() { disk.left(by: client) }
        server.close(disk)
    }

    // MARK: The end

    private func startTimer(seconds: Int) {
        timer = context?.eventLoop.assumeIsolated().scheduleTask(in: .seconds(Int64(seconds))) { [self] in
            guard case .negotiating = phase else { return closeImmediately() }
            let action = negotiation.handleTimeout()
            if action == .wait { return startTimer(seconds: seconds) }
            perform(action)
        }
    }

    /// Closes when everything written has been sent; a client that does not read it is cut off after a while.
    private func close() {
        guard let context else { return }
        let last = phase
        if case .transmitting(let transmission, let disk) = last { transmission.endWriting(to: disk) }
        phase = .closing
        timer?.cancel()
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: .seconds(Int64(Limits.lingerSeconds))) { [self] in
            closeImmediately()
        }
        encryption?.endStream()
        sendEncrypted(context)
        let sent = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: sent)
        sent.futureResult.assumeIsolated().whenComplete { [self] _ in
            // Until now, the replies to a client that disconnected without reading them were in memory.
            if case .transmitting(let transmission, _) = last { transmission.releaseReplyBudget() }
            closeImmediately()
        }
    }

    /// Cleans up once nothing is pending on this connection.
    private func finishClosing() {
        phase = .closed
        releaseExport()
        server.connectionDidEnd(connection)
    }

    private func send() {
        guard output.readableBytes > 0, let context, let socket else { return }
        let replies = output.withUnsafeReadableBytes { Bytes(copying: $0) }
        output.clear()
        send(Payload(replies), by: socket, on: context)
    }

    // MARK: TLS

    /// From now on both directions use TLS, including what the client has already sent.
    private func beginEncryption(_ context: ChannelHandlerContext) {
        guard let options = server.encryption else { preconditionFailure("TLS is not offered") }
        do throws(TLSError) { encryption = try ClientEncryption(options) } catch { return fail(error, context) }
        let rest = input
        input = ByteBuffer()
        if rest.readableBytes > 0 {
            guard let plaintext = open(rest, context) else { return }
            input = plaintext
        }
        context.read()
    }

    /// Decrypts bytes from the client's socket; nil when the connection has ended.
    private func open(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) -> ByteBuffer? {
        guard let encryption else { return bytes }
        do throws(TLSError) {
            let plaintext = try encryption.decrypt(bytes)
            sendEncrypted(context)
            if encryption.isEnded, plaintext.readableBytes == 0 {
                encryption.endStream()
                sendEncrypted(context)
                context.close(promise: nil)
            }
            return plaintext
        } catch {
            sendEncrypted(context)
            fail(error, context)
            return nil
        }
    }

    private func fail(_ error: TLSError, _ context: ChannelHandlerContext) {
        server.report(
            error.reason == .unproven
                ? .turnedAway(peer: PeerName.of(context.channel), reason: "TLS: \(error)")
                : .ended(connection, reason: "TLS: \(error)"))
        context.close(promise: nil)
    }

    private func send(_ payload: Payload, by socket: DirectSocket, on context: ChannelHandlerContext) {
        guard let encryption else { return socket.send(payload, on: context) }
        encryption.encrypt(payload)
        sendEncrypted(context)
    }

    private func sendEncrypted(_ context: ChannelHandlerContext) {
        guard let socket, let encryption else { return }
        // Sending can reenter this handler. Nothing else must be encrypted until this output has been sent.
        let wasInTurn = isInTurn
        isInTurn = true
        encryption.takeOutput { socket.send($0, on: context) }
        isInTurn = wasInTurn
    }
}
