import NIOCore
import NIOHTTP1
import Wire

/// Collects the requests of one connection, and sends their responses. The pipeline passes on one request at a time.
final class WebConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let peer: String
    private let responder: WebResponder
    private let encryption: TLSHandler
    private var head: HTTPRequestHead?
    /// A body that is too large is cut off one byte after the limit.
    private var body: [UInt8] = []
    private var clientTimeout: Scheduled<Void>?
    /// The response to the latest request.
    private(set) var response: EventLoopFuture<WebResponse>?

    init(peer: String, responder: WebResponder, encryption: TLSHandler) {
        (self.peer, self.responder, self.encryption) = (peer, responder, encryption)
    }

    func channelActive(context: ChannelHandlerContext) { awaitClient(on: context.channel) }

    func channelInactive(context: ChannelHandlerContext) { clientTimeout?.cancel() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): (self.head, body) = (head, [])
        case .body(let part): body += part.readableBytesView.prefix(WebLimits.bodyBytes + 1 - body.count)
        case .end: if let head, context.channel.isActive { respond(to: head, context) }
        }
    }

    private func awaitClient(on channel: any Channel) {
        clientTimeout = channel.eventLoop.scheduleTask(in: TimeAmount(WebLimits.clientTime)) {
            channel.close(promise: nil)
        }
    }

    private func respond(to head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        clientTimeout?.cancel()
        let channel = context.channel
        let request = WebRequest(
            method: head.method.rawValue, target: head.uri, headers: head.headers, body: Bytes(body), peer: peer)
        response = context.eventLoop.makeFutureWithTask { [responder, isEncrypted = encryption.isEncrypted] in
            await responder.respond(to: request, isEncrypted: isEncrypted)
        }
        response?.assumeIsolated().whenSuccess { [self] response in
            if channel.isActive { send(response, to: head, on: channel) }
        }
    }

    private func send(_ response: WebResponse, to request: HTTPRequestHead, on channel: any Channel) {
        awaitClient(on: channel)
        // The decoder reads nothing after a request for another protocol.
        let staysOpen = request.isKeepAlive && request.method != .CONNECT && !request.headers.contains(name: "Upgrade")
        var head = HTTPResponseHead(version: .http1_1, status: HTTPResponseStatus(statusCode: response.status))
        head.headers.add(name: "Content-Type", value: response.type)
        head.headers.add(name: "Content-Length", value: "\(response.body.count)")
        head.headers.add(name: "Connection", value: staysOpen ? "keep-alive" : "close")
        for (name, value) in response.headers { head.headers.add(name: name, value: value) }
        let body = (request.method == .HEAD ? .empty : response.body).withUnsafeBytes { ByteBuffer(bytes: $0) }
        channel.write(OutboundOut.head(head), promise: nil)
        // Ending the response admits the next request. So it waits for the body, and unread responses cannot pile up.
        channel.writeAndFlush(OutboundOut.body(.byteBuffer(body))).whenSuccess {
            guard staysOpen else { return channel.close(promise: nil) }
            channel.writeAndFlush(OutboundOut.end(nil), promise: nil)
        }
    }
}
