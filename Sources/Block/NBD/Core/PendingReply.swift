import Wire

/// Submits requests to an export, and receives the replies on the export's event loop. It is an NBD connection, or
/// another front end to the same disks.
package protocol Requester: AnyObject {
    /// The connection's id, as passed to `Export.connectionLost`.
    var connection: ConnectionID { get }
    /// The client has gone without a disconnect request.
    var isAbandoned: Bool { get }

    /// The request ended without data: successfully, unless there is a failure.
    func complete(_ reply: PendingReply, failure: IOFailure?)
    /// A read succeeded.
    func complete(_ reply: PendingReply, data: Bytes)
    /// A read succeeded, in parts.
    func complete(_ reply: PendingReply, parts: [ReadPart])
    /// A read succeeded, and all of it is zero.
    func completeWithZeroes(_ reply: PendingReply)
}

/// The handle that completes one request. Call exactly one of its methods exactly once, on the export's event loop,
/// during the operation or later. After the connection has gone, a reply is harmless and still required, because only
/// then can the export be closed.
///
/// The handle is three words long, and storing it costs one retain.
public struct PendingReply {
    let requester: any Requester
    package let slot: UInt32
    /// Distinguishes a duplicate reply to this request from the reply to the slot's next request.
    package let generation: UInt32

    package init(requester: any Requester, slot: UInt32, generation: UInt32) {
        (self.requester, self.slot, self.generation) = (requester, slot, generation)
    }

    /// The connection that sent the request. `Export.connectionLost` receives the same id.
    public var connection: ConnectionID { requester.connection }

    /// False if the client has gone without a disconnect request. The client may have resent this request elsewhere,
    /// followed by newer ones. So a write that has not started yet must not be started.
    public var isAwaited: Bool { !requester.isAbandoned }

    /// The operation succeeded. Not for a read, which must be answered with data.
    public func complete() {
        requester.complete(self, failure: nil)
    }

    /// A read succeeded; `data` has exactly the requested length. Long data is kept in memory until the client has
    /// received it.
    public func complete(with data: Bytes) {
        requester.complete(self, data: data)
    }

    /// A read succeeded and everything there is zero.
    public func completeWithZeroes() {
        requester.completeWithZeroes(self)
    }

    /// A read succeeded; the parts are consecutive, none is empty, and together they have the requested length.
    public func complete(with parts: [ReadPart]) {
        requester.complete(self, parts: parts)
    }

    /// The operation failed; it may have been partly executed.
    public func fail(_ failure: IOFailure) {
        requester.complete(self, failure: failure)
    }
}

/// The handle that reports one context's status for a range. Like a `PendingReply`, it must be completed exactly once.
public struct StatusReply {
    let reply: PendingReply
    let transmission: Transmission
    /// The context's number on the wire.
    let context: UInt32

    /// Reports the context's status: at least one extent, each of at least one byte.
    public func complete(with extents: [StatusExtent]) {
        transmission.complete(self, .success(extents))
    }

    /// The status could not be determined.
    public func fail(_ failure: IOFailure) {
        transmission.complete(self, .failure(failure))
    }
}
