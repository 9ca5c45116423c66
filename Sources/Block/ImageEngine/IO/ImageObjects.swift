import Protocol
import RADOS
import Wire

/// The interface through which the `Image` state machine performs I/O on the cluster. Confined to the client's event
/// loop.
public protocol ImageObjects: AnyObject {
    /// Submits a compound request on an object of the image's pool. Ends in `Image.received` with the token, perhaps
    /// before this returns. Requests on one object are done in the order in which they were submitted. Requests on the
    /// header are urgent: they do not wait in the queue with others.
    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool)
    /// Submits a compound request on an object of the ancestor `ImageInfo.layers[layer]`.
    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64)
    /// False while requests to the image's pool are queued for capacity.
    var hasRoom: Bool { get }
    /// A monotonic clock, in nanoseconds.
    var now: UInt64 { get }
    /// Called when the image has been resized.
    func sizeChanged(to size: ByteCount)
    /// Called when the header was read and applied, before notifications are acknowledged.
    func headerApplied()
    /// The image was removed: everything on it fails from now on.
    func imageRemoved()
    /// Called when the watch was removed, or its removal failed. Nothing more is submitted.
    func closed()
    /// The first change is waiting, so the image must be taken over (`TakeoverShell`). Ends in `Image.takeoverEnded`.
    func takeOver()
    /// Reports a change of owner that matters to the user of this image.
    func ownership(_ event: OwnershipEvent)
    /// Called when a migration has replaced this image and no request is in flight. The receiver must close this image,
    /// open the new one, and call `Image.resume(for:header:)` on it.
    func moved(to place: ImagePlace)
    /// Like `moved`, but called when this client instance is blocklisted. The receiver must open the same image as a
    /// new client instance, if that is allowed.
    func reopen()
    /// Starts listing the existing data objects. The result, if any, arrives through `Image.handleObjectListing` after
    /// this call has returned.
    func listObjects(_ listing: UInt64)
    /// Called when a hold begins, during which the image starts no changes. The receiver must call `Image.endHold`
    /// after `ImageLimits.holdMilliseconds`.
    func held(by holder: Bytes)
    /// Asks whether this site is still the primary of a mirrored image. The result arrives through `Image.voted`, after
    /// this call has returned. Returns false if there are no voters to ask, in which case changes fail.
    func askVoters() -> Bool
}

extension ImageObjects {
    public var now: UInt64 { 0 }
    public func headerApplied() {}
    public func held(by holder: Bytes) {}
    public func askVoters() -> Bool { false }
}

/// The result of an operation on an image.
public enum ImageOutcome: Hashable, Sendable {
    /// A change was done: it is on every OSD of the acting set.
    case done
    /// The requested bytes.
    case data(Bytes)
    /// The requested bytes, in consecutive parts.
    case parts([ImagePart])
    /// All requested bytes are zero.
    case zeroes
    /// The result of an extent query, from the start of the range. It may end before the range does.
    case extents([ImageExtent])
    /// The operation failed. A change may have been partly applied.
    case failed(errno: Int32)
}

/// A part of the result of a read.
public enum ImagePart: Hashable, Sendable {
    case data(Bytes)
    /// This many zeros, which are not stored.
    case zeroes(Int)

    /// The part's size in bytes.
    public var count: Int {
        switch self {
        case .data(let data): data.count
        case .zeroes(let count): count
        }
    }
}

/// The kinds of extent queries.
public enum ImageQuery: Hashable, Sendable {
    /// Whether anything is stored there. Other parts read as zeros.
    case hasData
    /// Like `hasData`, with the depth: 1 for the image's own data, 2 for its parent's. Blocks that a clone owns count
    /// even if they are all zeros.
    case depth
    /// Whether a range may have changed since a snapshot. A range that does not match is certainly unchanged.
    case hasChanged(since: SnapID)
}

/// A range of an image, and whether it matches a query.
public struct ImageExtent: Hashable, Sendable {
    public var length: UInt64
    /// 0 if the range does not match. Otherwise 1, or the depth of the data if the query asked for it.
    public var depth: UInt32
    public var matches: Bool { depth > 0 }

    public init(length: UInt64, depth: UInt32) {
        self.length = length
        self.depth = depth
    }

    public init(length: UInt64, isSo matches: Bool) { self.init(length: length, depth: matches ? 1 : 0) }
}

/// Receives the outcome of an operation, exactly once.
public protocol ImageReply: SendableMetatype {
    /// Called on the client's event loop, perhaps before the operation's method has returned.
    func finish(_ outcome: ImageOutcome)
    /// False when the client has gone, and may have sent the same request again elsewhere. If the change is still
    /// waiting for the image to be taken over, it then fails without being started.
    var isAwaited: Bool { get }
}

extension ImageReply {
    public var isAwaited: Bool { true }
}
