import NIOCore
import SecureTransport
import Sockets
import Wire

/// The outbound side of a connection. All data passes through it, encrypted or not, to keep the order. Confined to the
/// event loop.
final class ResponseWriter {
    /// Nil for a connection that is not encrypted.
    let session: TLSSession?
    private var socket: DirectSocket?
    /// Bytes that were sent, before encryption.
    private(set) var sentBytes = 0

    init(_ session: TLSSession?) { self.session = session }

    /// Every handler of the connection that sends data must call this first.
    func attachSocket(below context: ChannelHandlerContext) {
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

    /// Ends the TLS session, if there is one.
    func endTLSSession(on context: ChannelHandlerContext) {
        guard let session else { return }
        session.end()
        sendEncrypted(on: context)
    }

    /// Sends the TLS session's pending output.
    func sendEncrypted(on context: ChannelHandlerContext) {
        session?.takeOutput { socket?.send($0, on: context) }
    }
}
