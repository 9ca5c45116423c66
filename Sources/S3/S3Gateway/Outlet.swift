import NIOCore
import SecureTransport
import Sockets
import Wire

/// What a connection sends: all of it goes this way, encrypted or not, so that the order stays. Confined to the event loop.
final class Outlet {
    /// Nil for a connection that is not encrypted.
    let session: TLSSession?
    private var socket: DirectSocket?
    /// Bytes that were sent, before encryption.
    private(set) var sentBytes = 0

    init(_ session: TLSSession?) { self.session = session }

    /// To be called by each handler of the connection that sends.
    func begin(below context: ChannelHandlerContext) {
        if socket == nil { socket = DirectSocket(below: context) }
    }

    /// Bytes that were sent and that the client has not acknowledged.
    func unacknowledgedBytes(on context: ChannelHandlerContext) -> Int { socket?.unacknowledgedBytes(on: context) ?? 0 }

    func send(_ payload: Payload, on context: ChannelHandlerContext) {
        sentBytes += payload.count
        guard let session else {
            socket?.send(payload, on: context)
            return
        }
        payload.withPieces { session.send($0) }
        sendEncrypted(on: context)
    }

    /// Says that nothing follows.
    func end(on context: ChannelHandlerContext) {
        guard let session else { return }
        session.end()
        sendEncrypted(on: context)
    }

    /// Sends what TLS itself has to say.
    func sendEncrypted(on context: ChannelHandlerContext) {
        session?.takeOutput { socket?.send($0, on: context) }
    }
}
