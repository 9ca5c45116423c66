import NIOCore
import Sockets

/// The entry points of the data path, compiled for one type of export.
///
/// SwiftNIO calls a handler through a witness table, which leads to the unspecialized methods of a generic class. Every
/// request would then go through witnesses of `Export`. These functions are created with the server, where the type is
/// known, and are called once per event, not once per request.
struct DataPath<Disk: Export>: Sendable {
    let receive: @Sendable (Transmission, ByteBuffer, Disk) -> Void
    let receiveMore: @Sendable (Transmission, DirectSocket, Disk) -> Void
    let resume: @Sendable (Transmission, Disk, _ isSocketFull: Bool) -> Void

    @inline(__always)
    init() {
        receive = { transmission, bytes, disk in transmission.receive(bytes, for: disk) }
        receiveMore = { transmission, socket, disk in
            transmission.receive(from: { socket.receive(into: $0) }, for: disk)
        }
        resume = { transmission, disk, isSocketFull in transmission.resume(for: disk, isSocketFull: isSocketFull) }
    }
}
