import NIOCore
import SecureTransport

/// The inbound side of a connection: reports received bytes, and decrypts them for the later handlers.
final class InboundHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let responseWriter: ResponseWriter
    /// Called with the number of received bytes. Returning false discards them.
    private let admits: (Int) -> Bool

    init(_ responseWriter: ResponseWriter, admits: @escaping (Int) -> Bool) {
        (self.responseWriter, self.admits) = (responseWriter, admits)
    }

    func handlerAdded(context: ChannelHandlerContext) { responseWriter.attachSocket(below: context) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        guard let session = responseWriter.session else { return pass(bytes, on: context) }
        var plaintext = ByteBuffer()
        let result = bytes.withUnsafeReadableBytes { bytes in
            Result { () throws(TLSError) in try session.receive(bytes) { plaintext.writeBytes($0) } }
        }
        responseWriter.sendEncrypted(on: context)
        pass(plaintext, on: context)
        if case .failure = result { return context.close(promise: nil) }
        if session.isEnded { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
    }

    private func pass(_ bytes: ByteBuffer, on context: ChannelHandlerContext) {
        if bytes.readableBytes > 0, admits(bytes.readableBytes) { context.fireChannelRead(wrapInboundOut(bytes)) }
    }
}
