import Protocol
import RADOS
import Wire

/// How clients that have an image open continue after it was moved. The image is held just before that
/// (`Image+Hold.swift`), so no change is in progress. Waiting requests, and all new ones, are done by the new image.
extension Image {
    /// Handles a header that says that another image has replaced this one.
    func handOver(to place: ImagePlace) {
        guard tracker.handover == nil else { return }
        tracker.beginHandover(to: place)
        parkForHandover(takeUnstartedRequests())
        startNewGeneration()
        continueHandover()
    }

    /// Asks for the image that replaces this one, once no request is in flight.
    func continueHandover() {
        guard let handover = tracker.handover, outstanding == 0 else { return }
        if let place = handover.to { objects.moved(to: place) } else { objects.reopen() }
    }

    /// Takes over from the replaced image, which is closed. `header` is that of this image.
    package func resume(for old: Image, header: ImageHeader) {
        let event = changeOwnership { $0.inheritState(old.tracker, header: header) }
        let durable = old.parked.take(.acknowledgement)
        let waiting = (old.parked.take(.handover) + old.parked.take(.vote)).sorted { $0.since < $1.since }
        handleOwnerChange(event)
        durable.forEach(acknowledgeIfPermitted)
        for request in waiting {
            if case .map(let query, let isOne) = request.kind {
                ask(query, offset: request.offset, length: request.length, isOne: isOne, reply: request.reply)
            } else if request.kind.isRead || request.reply.isAwaited {
                resume(request)
            } else {
                request.fail(Errno.notPermitted)
            }
        }
    }

    /// Fails the handover, because the new image cannot be opened.
    package func failHandover(_ errno: Int32) {
        tracker.failHandover(errno)
        for request in parked.take(.handover) { request.fail(errno) }
    }
}

extension ImageObjects {
    /// The default traps. Only images that are migrated while in use need an implementation.
    public func moved(to place: ImagePlace) { preconditionFailure("an image that cannot follow was moved") }
}
