/// A request of an `Image` that waits outside the data path.
struct ParkedRequest<Reply: ImageReply> {
    let kind: ImageRequestKind
    let offset: UInt64
    let length: UInt64
    let reply: Reply
    /// The errno if the range ends beyond the image.
    let beyondEnd: Int32
    /// When it began to wait, on the clock `ImageObjects.now`.
    var since: UInt64

    func fail(_ errno: Int32) { reply.finish(.failed(errno: errno)) }
}

/// The requests of an open image that wait for an event. Those that wait for the same event keep their order.
///
/// It makes no decisions: `Ownership`, `WritePermit` and `Handover` say when a request must wait.
struct ParkedRequests<Reply: ImageReply> {
    typealias Request = ParkedRequest<Reply>

    /// What a request waits for.
    enum Reason {
        /// The takeover of the image.
        case ownership
        /// A vote of the mirror, to begin.
        case vote
        /// A vote of the mirror, to be acknowledged. The change is durable already.
        case acknowledgement
        /// The image that replaces this one, after a migration or a blocklisting.
        case handover
    }

    private var entries: [(reason: Reason, request: Request)] = []

    var isEmpty: Bool { entries.isEmpty }
    var awaitsVote: Bool { contains(.vote) || contains(.acknowledgement) }

    func contains(_ reason: Reason) -> Bool { entries.contains { $0.reason == reason } }
    func first(_ reason: Reason) -> Request? { entries.first { $0.reason == reason }?.request }
    func all(_ reason: Reason) -> [Request] { entries.filter { $0.reason == reason }.map(\.request) }

    /// True if a request on a part of this range has yet to begin.
    func overlaps(_ offset: UInt64, _ length: UInt64) -> Bool {
        entries.contains { reason, other in
            reason != .acknowledgement && other.offset < offset &+ length && offset < other.offset &+ other.length
        }
    }

    mutating func add(_ request: Request, for reason: Reason) { entries.append((reason, request)) }

    /// Removes and returns the requests that wait for this reason.
    mutating func take(_ reason: Reason) -> [Request] {
        defer { entries.removeAll { $0.reason == reason } }
        return all(reason)
    }

    /// Like `take`, for the requests whose client has gone. The one that has begun a takeover stays, because the image
    /// must not be closed during its takeover.
    mutating func takeAbandoned(_ reason: Reason) -> [Request] {
        var abandoned: [Request] = []
        for (index, request) in take(reason).enumerated() {
            let stays = request.reply.isAwaited || reason == .ownership && index == 0
            if stays { add(request, for: reason) } else { abandoned.append(request) }
        }
        return abandoned
    }
}
