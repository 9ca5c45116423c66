import Glibc
import NIOCore
import Wire

/// A connection on its way to the event loop of its export: SwiftNIO cannot move a channel, so a new one gets a
/// duplicate of the socket.
///
/// `@unchecked Sendable`, because the sender does not use `encryption` any more.
struct MigratingConnection<Disk: Export>: @unchecked Sendable {
    let connection: ConnectionID
    let socket: CInt
    let origin: ConnectionOrigin
    let disk: Disk
    let negotiated: NegotiatedOptions
    /// What the client has already sent after the negotiation.
    let input: ByteBuffer
    let encryption: ClientEncryption?
    /// Set if the connection comes from the server's predecessor.
    var handed: (progress: PausedTransmission, unread: ByteChain, unsent: Bytes)?

    /// Closes the connection; returns false.
    func refuse() -> Bool {
        close(socket)
        return false
    }
}
