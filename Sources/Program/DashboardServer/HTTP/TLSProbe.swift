import ClusterMap
import NIOCore
import NIOPosix
import SecureTransport

/// A TLS handshake that tells whether a server presents a certificate.
package final class TLSProbe: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private static let timeout = TimeAmount.seconds(3)

    private let session: TLSSession
    private let result: EventLoopPromise<Bool>

    package static func finds(_ certificate: Certificate, at endpoint: Endpoint) async -> Bool {
        let connecting = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(timeout)
            .connect(host: endpoint.host, port: Int(endpoint.port))
        guard let channel = try? await connecting.get() else { return false }
        let loop = channel.eventLoop, result = loop.makePromise(of: Bool.self)
        let timer = loop.scheduleTask(in: timeout) { result.succeed(false) }
        defer {
            timer.cancel()
            channel.close(promise: nil)
        }
        loop.submit { try channel.pipeline.syncOperations.addHandler(TLSProbe(certificate, result)) }
            .cascadeFailure(to: result)
        return (try? await result.futureResult.get()) ?? false
    }

    private init(_ certificate: Certificate, _ result: EventLoopPromise<Bool>) throws {
        session = try TLSSession(initiator: .client(pinning: certificate))
        self.result = result
    }

    package func handlerAdded(context: ChannelHandlerContext) { sendOutput(context) }

    package func channelInactive(context: ChannelHandlerContext) { result.succeed(false) }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard (try? session.decrypt(unwrapInboundIn(data))) != nil else { return result.succeed(false) }
        sendOutput(context)
        if session.isOpen { result.succeed(true) }
    }

    private func sendOutput(_ context: ChannelHandlerContext) {
        context.writeAndFlush(wrapOutboundOut(session.takeOutput()), promise: nil)
    }
}
