import Protocol
import RADOS
import Wire

/// How clients that have an image open continue after it was moved. The image is held just before that
/// (`Image+Hold.swift`), so no change is in progress. Waiting requests, and all new ones, are done by the new image.
extension Image {
    /// Handles a header that says that another image has replaced this one.
    func depart(to place: ImagePlace) {
        guard follower.departure == nil else { return }
        follower.depart(to: place, waiting: takeWaiting())
        leaveBehind()
        if outstanding == 0 { objects.moved(to: place) }
    }

    /// Queues an operation for the new image.
    func keep(_ kind: Kind, _ offset: UInt64, _ length: UInt64, _ reply: Reply, beyondEnd: Int32) {
        if let errno = follower.departure?.errno, errno != 0 { return reply.finish(.failed(errno: errno)) }
        follower.keep(
            HeldChange(
                kind: kind, offset: offset, length: length, reply: reply, beyondEnd: beyondEnd, since: objects.now))
    }

    /// Continues for the previous image, which is closed. `owner` is the owner according to the new header.
    package func goOn(for old: Image, owner: ImageOwner?) {
        let news = changeOwnership { $0.succeed(old.follower, owner: owner) }
        let waiting = old.follower.takeDeparted()
        if let news { heard(news) }
        for request in waiting {
            guard !request.kind.isChange || request.reply.isAwaited else {
                request.reply.finish(.failed(errno: Errno.notPermitted))
                continue
            }
            if case .map(let question, let isOne) = request.kind {
                ask(question, offset: request.offset, length: request.length, isOne: isOne, reply: request.reply)
                continue
            }
            late(gateway: objects.now &- request.since) {
                begin(request.kind, request.offset, request.length, request.reply, beyondEnd: request.beyondEnd)
            }
        }
    }

    /// The new image cannot be opened any more.
    package func failDeparture(_ errno: Int32) {
        let waiting = follower.takeDeparted()
        follower.failDeparture(errno)
        for request in waiting { request.reply.finish(.failed(errno: errno)) }
    }
}

extension ImageObjects {
    /// Only for images that are moved while they are in use.
    public func moved(to place: ImagePlace) { preconditionFailure("an image that cannot follow was moved") }
}
