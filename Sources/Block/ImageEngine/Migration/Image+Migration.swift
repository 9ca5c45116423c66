import Protocol
import RADOS
import Wire

/// How clients that have an image open continue after it was moved. The image is held just before that
/// (`Image+Hold.swift`), so no change is in progress. Waiting requests, and all new ones, are done by the new image.
extension Image {
    /// Handles a header that says that another image has replaced this one.
    func handOver(to place: ImagePlace) {
        guard tracker.handover == nil else { return }
        tracker.handOver(to: place, waiting: takeUnstartedRequests())
        startNewGeneration()
        continueHandover()
    }

    /// Asks for the image that replaces this one, once no request is in flight.
    func continueHandover() {
        guard let handover = tracker.handover, outstanding == 0 else { return }
        if let place = handover.to { objects.moved(to: place) } else { objects.reopen() }
    }

    /// Queues an operation for the new image.
    func waitForHandover(_ kind: Kind, _ offset: UInt64, _ length: UInt64, _ reply: Reply, beyondEnd: Int32) {
        if let errno = tracker.handover?.errno, errno != 0 { return reply.finish(.failed(errno: errno)) }
        tracker.waitForHandover(
            HeldChange(
                kind: kind, offset: offset, length: length, reply: reply, beyondEnd: beyondEnd, since: objects.now))
    }

    /// Takes over from the replaced image, which is closed. `header` is that of this image.
    package func resume(for old: Image, header: ImageHeader) {
        let event = changeOwnership { $0.inheritState(old.tracker, header: header) }
        let unvoted = old.permit.takeWaiting()
        let waiting = (old.tracker.takeHandedOver() + unvoted.changes).sorted { $0.since < $1.since }
        if let event { handleOwnerChange(event) }
        for reply in unvoted.replies { acknowledgeIfPermitted(reply) }
        for request in waiting {
            guard !request.kind.isChange || request.reply.isAwaited else {
                request.reply.finish(.failed(errno: Errno.notPermitted))
                continue
            }
            if case .map(let query, let isOne) = request.kind {
                ask(query, offset: request.offset, length: request.length, isOne: isOne, reply: request.reply)
                continue
            }
            late(gateway: objects.now &- request.since) {
                begin(request.kind, request.offset, request.length, request.reply, beyondEnd: request.beyondEnd)
            }
        }
    }

    /// Fails the handover, because the new image cannot be opened.
    package func failHandover(_ errno: Int32) {
        let waiting = tracker.takeHandedOver()
        tracker.failHandover(errno)
        for request in waiting { request.reply.finish(.failed(errno: errno)) }
    }
}

extension ImageObjects {
    /// The default traps. Only images that are migrated while in use need an implementation.
    public func moved(to place: ImagePlace) { preconditionFailure("an image that cannot follow was moved") }
}
