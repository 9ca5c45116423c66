import Protocol
import RADOS
import Wire

/// A request that has begun. Its reply is kept apart, because copying a generic value is slow.
struct ImageRequest {
    var kind: ImageRequestKind
    var offset: UInt64
    var length: UInt64
    var firstObject: UInt64
    var lastObject: UInt64
    /// The next object for which a part must be submitted; greater than `lastObject` when all are submitted.
    var next: UInt64
    var partsInFlight = 0
    var errno: Int32 = 0
    /// The header generation in which the request started.
    var generation: UInt32
    /// The start time, on the clock `ImageObjects.now`.
    var start: UInt64
    /// The results of the parts of a read or query; nil for objects that do not exist.
    var parts: [Bytes?] = []
    /// The size of the objects' replies to a query, in bytes.
    var extentBytes = 0
    /// Parts are being submitted. Replies that arrive in the meantime do not end the request.
    var isSubmitting = false

    /// The range of a change that has not begun.
    var unstartedChange: Range<UInt64>? { next == firstObject && kind.isChange ? offset..<offset + length : nil }
    var isSubmitted: Bool { next > lastObject }
    var isClearing: Bool { kind.isClearing }
    /// True for a query about extents.
    var isMap: Bool { if case .map = kind { true } else { false } }
}

extension ParkedRequest {
    init(_ request: ImageRequest, reply: Reply) {
        self.init(
            kind: request.kind, offset: request.offset, length: request.length, reply: reply, beyondEnd: Errno.invalid,
            since: request.start)
    }
}
