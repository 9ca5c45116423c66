import NIOCore
import NIOHTTP1
import S3
import Wire

/// A client connection. Requests come from SwiftNIO's decoder and are answered in order. The connection and its tasks
/// are confined to its event loop.
final class S3Connection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = ByteBuffer

    /// A request that is being answered.
    private final class Exchange {
        let stream: RequestStream
        /// The client waits for `100 Continue` before it sends the body.
        var expectsContinue: Bool
        let isLast: Bool
        /// An HTTP/1.0 client needs an explicit `keep-alive` header.
        let isHTTP10: Bool
        /// The memory lease for reading the body ahead of the task that consumes it.
        var buffer: MemoryBudget.Lease?

        init(_ stream: RequestStream, _ head: HTTPRequestHead, _ fields: HeaderFields) {
            self.stream = stream
            expectsContinue = fields["expect"]?.lowercased() == "100-continue" && head.version != .http1_0
            (isLast, isHTTP10) = (!head.isKeepAlive || fields["upgrade"] != nil, head.version == .http1_0)
        }

        /// The number of reads that may be queued. Each is copied once more.
        var reads: Int { max(1, (buffer?.size ?? 0) / (2 * GatewayLimits.readBytes)) }
    }

    private let server: GatewayState
    private var context: ChannelHandlerContext?
    private let responseWriter: ResponseWriter
    private var exchange: Exchange?
    private var pipelinedParts: [HTTPServerRequestPart] = []
    /// Why the decoder failed. It is sent to the client once all earlier requests are answered.
    private var refusal: S3Error?
    /// The last response has been sent or queued, and further input is ignored.
    private var isClosing = false
    private var writableWaiter: CheckedContinuation<Void, Never>?
    /// The client has half-closed the connection. It still gets its responses.
    private var isInputClosed = false
    private var timeout = ClientTimeout()
    private var receivedBytes = 0
    private lazy var peer = context?.remoteAddress?.ipAddress ?? ""
    /// The sent bytes that the client had acknowledged at the last check.
    private var acknowledgedBytes = 0
    private let lease: MemoryBudget.Lease
    /// The request's memory lease, held from its first byte to the end of its response.
    private var requestLease: MemoryBudget.Lease?

    init(_ server: GatewayState, _ responseWriter: ResponseWriter, _ lease: MemoryBudget.Lease) {
        (self.server, self.responseWriter, self.lease) = (server, responseWriter, lease)
    }

    /// Accounts for received bytes. Returns false if they must not be decoded.
    func admitBytes(_ count: Int) -> Bool {
        guard !isClosing else { return false }
        receivedBytes += count
        if requestLease == nil { requestLease = server.service.memory.admit(GatewayLimits.requestMemory) }
        guard requestLease == nil else { return true }
        server.logRefusedClient()
        refusal = MemoryBudget.slowDown
        refuseMalformedRequest()
        return false
    }

    // MARK: Events of the channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        responseWriter.attachSocket(below: context)
        if context.channel.isActive { context.read() }
    }

    func channelActive(context: ChannelHandlerContext) { context.read() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosing else { return }
        let part = unwrapInboundIn(data)
        guard pipelinedParts.isEmpty, exchange == nil || exchange?.stream.isEnded == false else {
            return pipelinedParts.append(part)
        }
        handle(part)
    }

    func channelReadComplete(context: ChannelHandlerContext) { readMoreIfNeeded() }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable else { return }
        resumeSending()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return }
        isInputClosed = true
        if isClosing { closeWhenSent() } else { endInput() }
    }

    /// Handles the end of input, once the last received request has started.
    private func endInput() {
        guard isInputClosed, pipelinedParts.isEmpty else { return }
        guard let exchange else { return closeGracefully() }
        exchange.stream.fail(S3Error(.incompleteBody, "The connection was closed"))
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        exchange?.stream.fail(S3Error(.incompleteBody, "The connection was closed"))
        resumeSending()
        server.connectionDidClose(self)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a failure, the decoder reports an error for all further input.
        if error is ByteToMessageDecoderError { return }
        guard let error = error as? HTTPParserError else { return context.close(promise: nil) }
        refusal =
            error == .headerOverflow
            ? S3Error(.requestHeaderSectionTooLarge, "Your request header section exceeds the maximum allowed size.")
            : S3Error(.invalidRequest, "The request is not valid HTTP/1.1: \(error)")
        refuseMalformedRequest()
    }

    /// Answers a request that could not be decoded. This includes bytes beyond the announced length of a body, which
    /// are read as another request.
    private func refuseMalformedRequest() {
        guard let refusal, pipelinedParts.isEmpty, !isClosing else { return }
        if let exchange { return exchange.stream.fail(refusal) }
        send(S3Response(refusal, resource: "", requestID: "", isHead: false), connection: "close")
        closeGracefully()
    }

    private func resumeSending() {
        let waiting = writableWaiter
        writableWaiter = nil
        waiting?.resume()
    }

    // MARK: Requests

    private func handle(_ part: HTTPServerRequestPart) {
        switch part {
        case .head(let head): beginRequest(head)
        case .body(let buffer): exchange?.stream.received(buffer)
        case .end: exchange?.stream.end()
        }
    }

    private func beginRequest(_ head: HTTPRequestHead) {
        var fields = HeaderFields()
        for (name, value) in head.headers { fields.add(name, value) }
        var request = S3Request(method: head.method.rawValue, target: head.uri, fields: fields)
        (request.isEncrypted, request.peer) = (responseWriter.session != nil, peer)
        request.tlsVersion = responseWriter.session.map { String($0.version.trimmingPrefix("TLS ")) }
        let stream = RequestStream { [weak self] in self?.readMoreIfNeeded() }
        let exchange = Exchange(stream, head, fields)
        self.exchange = exchange
        timeout.restart()
        let service = server.service
        let length = fields["transfer-encoding"] == nil ? fields["content-length"].flatMap { Int($0) } ?? 0 : .max
        if length > GatewayLimits.readBytes {
            exchange.buffer = service.memory.buffer(
                upTo: 2 * min(length, GatewayLimits.readsAhead * GatewayLimits.readBytes))
            setMaxReads(exchange.reads)
        }
        Task(executorPreference: server.executor) { [request] in
            await self.handle(await service.handle(request, stream), to: exchange)
        }
    }

    /// The channel keeps a buffer for each read in one event loop iteration.
    private func setMaxReads(_ count: Int) {
        try? context?.channel.syncOptions?.setOption(.maxMessagesPerRead, value: UInt(count))
    }

    /// Reads more input if it is needed.
    private func readMoreIfNeeded() {
        guard let context else { return }
        if let exchange {
            guard !exchange.stream.isEnded, exchange.stream.unread < exchange.reads * GatewayLimits.readBytes / 2 else {
                return
            }
            if exchange.expectsContinue {
                // Wait until a task needs the body, so that a refused client need not send it.
                guard exchange.stream.isAwaited else { return }
                sendContinue(for: exchange)
            }
        }
        context.read()
    }

    private func sendContinue(for exchange: Exchange) {
        exchange.expectsContinue = false
        send(Payload(Bytes("HTTP/1.1 100 Continue\r\n\r\n")))
    }

    // MARK: Responses

    private func handle(_ response: S3Response, to exchange: Exchange) async {
        let closes = exchange.isLast || !exchange.stream.isEnded || server.isStopping
        if exchange.buffer.take() != nil { setMaxReads(1) }
        // The body was empty. Without this, botocore misreads the next response on the connection, and hangs.
        if exchange.expectsContinue, !closes { sendContinue(for: exchange) }
        send(response, connection: closes ? "close" : exchange.isHTTP10 ? "keep-alive" : nil)
        var isWhole = true
        switch response.content {
        case .stream(let count, let source): isWhole = await send(count, of: source)
        case .bytes(let bytes): await flush(holding: bytes.count)
        case .head: await flush()
        }
        guard let context else { return }
        guard isWhole else { return context.close(promise: nil) }
        self.exchange = nil
        timeout.restart()
        if closes { return closeGracefully() }
        if pipelinedParts.isEmpty { requestLease = nil }
        let parts = pipelinedParts
        pipelinedParts = []
        for (index, part) in parts.enumerated() {
            guard self.exchange?.stream.isEnded != true else {
                pipelinedParts = Array(parts[index...])
                break
            }
            handle(part)
        }
        refuseMalformedRequest()
        endInput()
        readMoreIfNeeded()
    }

    private func send(_ response: S3Response, connection: String?) {
        let head = Bytes(ResponseHead.text(response, connection: connection, date: server.date))
        guard case .bytes(let content) = response.content, !content.isEmpty else { return send(Payload(head)) }
        var writer = ByteWriter(ofPayload: head.count + min(content.count, Payload.shortestRun))
        writer.writeRaw(head)
        writer.writeRaw(content)
        send(writer.finishPayload())
    }

    /// Sends content at the client's pace. Returns false if it could not be read to its end; the client notices that
    /// from the length.
    private func send(_ count: UInt64, of source: any ContentSource) async -> Bool {
        var left = count
        while left > 0, context != nil {
            do throws(S3Error) {
                guard let part = try await source.next(), part.count <= left else { return false }
                left -= UInt64(part.count)
                send(Payload(part))
            } catch {
                server.report("an answer was cut off: \(error)")
                server.service.reportFailure(error)
                return false
            }
            await flush()
        }
        return left == 0
    }

    private func send(_ payload: Payload) {
        if let context { responseWriter.send(payload, on: context) }
    }

    /// Returns when all data is written to the socket, or the client is gone. `holding` is the number of bytes that the
    /// caller keeps meanwhile without a lease.
    private func flush(holding count: Int = 0) async {
        guard let context, !context.channel.isWritable else { return }
        // Twice the size, because the channel has a copy.
        let lease = server.service.memory.take(2 * count)
        defer { withExtendedLifetime(lease) {} }
        await withCheckedContinuation { writableWaiter = $0 }
    }

    /// Closes the connection once all is sent. Input is still read for a while, or the client could lose the response.
    private func closeGracefully() {
        guard let context, !isClosing else { return }
        (isClosing, pipelinedParts, requestLease) = (true, [], nil)
        responseWriter.endTLSSession(on: context)
        closeWhenSent()
    }

    private func closeWhenSent() {
        guard let context else { return }
        let sent = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: sent)
        sent.futureResult.assumeIsolated().whenComplete { [self] _ in
            guard let context = self.context else { return }
            guard !isInputClosed else { return context.close(promise: nil) }
            context.close(mode: .output, promise: nil)
            context.read()
        }
    }

    // MARK: Events of the server

    /// Closes an idle connection when the gateway stops. Others close after their response.
    func stop() { if exchange == nil { closeGracefully() } }

    func closeImmediately() { context?.close(promise: nil) }

    /// Ends the request or the connection if the client has timed out.
    func checkTimeout(_ now: NIODeadline, isUnderPressure: Bool) {
        guard let context else { return }
        if acknowledgedBytes < responseWriter.sentBytes {
            acknowledgedBytes = responseWriter.sentBytes - responseWriter.unacknowledgedBytes(on: context)
        }
        let (isSending, isReceiving) = (
            acknowledgedBytes < responseWriter.sentBytes, exchange?.stream.isAwaited == true
        )
        let phase: ClientTimeout.Phase =
            if isSending || isReceiving { .transferring } else if isClosing { .closing } else if exchange != nil {
                .working
            } else { .idle }
        guard
            timeout.hasTimedOut(
                in: phase, transferred: receivedBytes + acknowledgedBytes, isUnderPressure: isUnderPressure, at: now)
        else { return }
        guard isReceiving, !isSending else {
            if isSending { server.report("an answer was cut off: its client has stopped receiving") }
            return closeImmediately()
        }
        exchange?.stream.fail(
            S3Error(
                .requestTimeout,
                "Your socket connection to the server was not read from or written to within the timeout period."))
    }
}
