import NIOCore
import SecureTransport

/// What a connection receives: announces it, and decrypts it for the handlers behind.
final class Inlet: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let outlet: Outlet
    /// Is told how many bytes have come. False discards them.
    private let admits: (Int) -> Bool

    init(_ outlet: Outlet, admits: @escaping (Int) -> Bool) { (self.outlet, self.admits) = (outlet, admits) }

    func handlerAdded(context: ChannelHandlerContext) { outlet.begin(below: context) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        guard let session = outlet.session else { return pass(bytes, on: context) }
        var said = ByteBuffer()
        let result = bytes.withUnsafeReadableBytes { bytes in
            Result { () throws(TLSError) in try session.receive(bytes) { said.writeBytes($0) } }
        }
        outlet.sendEncrypted(on: context)
        pass(said, on: context)
        if case .failure = result { return context.close(promise: nil) }
        if session.isEnded { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
    }

    private func pass(_ bytes: ByteBuffer, on context: ChannelHandlerContext) {
        if bytes.readableBytes > 0, admits(bytes.readableBytes) { context.fireChannelRead(wrapInboundOut(bytes)) }
    }
}
