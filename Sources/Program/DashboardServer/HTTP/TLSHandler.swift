import NIOCore
import SecureTransport

/// Encrypts a connection for the later handlers. If the client does not begin with TLS, its bytes pass unchanged, so that
/// it can be told the right address.
final class TLSHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let handshakeRecord: UInt8 = 22

    private let session: TLSSession
    private var firstByte: UInt8?
    private var unansweredBytes = 0

    init(_ context: TLSContext) throws(TLSError) {
        session = try TLSSession(acceptor: context, choose: { $0.firstIndex(of: "http/1.1") })
    }

    var isEncrypted: Bool { firstByte == Self.handshakeRecord }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        unansweredBytes += bytes.readableBytes
        guard unansweredBytes <= WebLimits.unansweredBytes else { return context.close(promise: nil) }
        firstByte = firstByte ?? bytes.readableBytesView.first
        guard isEncrypted else { return context.fireChannelRead(data) }
        let plaintext = try? session.decrypt(bytes)
        context.writeAndFlush(wrapOutboundOut(session.takeOutput()), promise: nil)
        guard let plaintext, !session.isEnded else { return context.close(promise: nil) }
        if plaintext.readableBytes > 0 { context.fireChannelRead(wrapInboundOut(plaintext)) }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        unansweredBytes = 0
        guard isEncrypted else { return context.write(data, promise: promise) }
        if session.isOpen { unwrapOutboundIn(data).withUnsafeReadableBytes { session.send($0) } }
        context.write(wrapOutboundOut(session.takeOutput()), promise: promise)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        session.end()
        context.writeAndFlush(wrapOutboundOut(session.takeOutput()), promise: nil)
        context.close(mode: mode, promise: promise)
    }
}

extension TLSSession {
    func decrypt(_ bytes: ByteBuffer) throws -> ByteBuffer {
        var plaintext = ByteBuffer()
        try bytes.withUnsafeReadableBytes { try receive($0) { plaintext.writeBytes($0) } }
        return plaintext
    }

    func takeOutput() -> ByteBuffer {
        var output = ByteBuffer()
        takeOutput { output.writeBytes($0) }
        return output
    }
}
