import NIOCore
import NIOHTTP1
import Wire

/// Handles GET and HEAD on one connection. Rejects other methods, and discards request bodies.
final class MetricsHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    /// How long an idle connection remains open.
    static let idleTimeout = TimeAmount.seconds(120)

    private let answer: @Sendable (MetricsRequest) async -> MetricsResponse
    private var head: HTTPRequestHead?

    init(reply: @escaping @Sendable (MetricsRequest) async -> MetricsResponse) { self.answer = reply }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body: break
        case .end: if let head { respond(head, context) }
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent {
            context.close(promise: nil)
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func respond(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        guard head.method == .GET || head.method == .HEAD else {
            return send(MetricsResponse(.methodNotAllowed, "only GET is answered here"), to: head, context)
        }
        let peer = context.remoteAddress?.ipAddress ?? ""
        let request = MetricsRequest(
            path: String(head.uri.prefix { $0 != "?" }),
            isLocal: peer == "::1" || peer.hasPrefix("127.") || peer.hasPrefix("::ffff:127."),
            host: head.headers.first(name: "Host"), authorization: head.headers.first(name: "Authorization"))
        context.eventLoop.makeFutureWithTask { [answer] in await answer(request) }.assumeIsolated().whenSuccess {
            [self] answer in
            send(answer, to: head, context)
        }
    }

    private func send(_ reply: MetricsResponse, to head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        guard context.channel.isActive else { return }
        let text = reply.body
        var response = HTTPResponseHead(version: head.version, status: reply.status)
        response.headers.add(name: "Content-Type", value: reply.type)
        response.headers.add(name: "Content-Length", value: "\(text.count)")
        response.headers.add(name: "X-Content-Type-Options", value: "nosniff")
        response.headers.add(name: "Cache-Control", value: "no-store")
        for (name, value) in reply.headers { response.headers.add(name: name, value: value) }
        if !head.isKeepAlive { response.headers.add(name: "Connection", value: "close") }
        context.write(wrapOutboundOut(.head(response)), promise: nil)
        if head.method != .HEAD {
            let body = text.withUnsafeBytes { context.channel.allocator.buffer(bytes: $0) }
            context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        }
        let sent = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: sent)
        if !head.isKeepAlive { sent.futureResult.assumeIsolated().whenComplete { _ in context.close(promise: nil) } }
    }
}
