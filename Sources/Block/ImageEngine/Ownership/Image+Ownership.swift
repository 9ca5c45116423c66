import Protocol
import RADOS
import Storage
import Wire

/// Events about the owner of an image, for the user of an open image.
public enum OwnershipEvent: Hashable, Sendable {
    /// This session has taken over the image from another client, whose own clients may still be connected.
    case taken(from: ImageOwner)
    /// Another client has taken over the image, or a command has taken it away (nil). Changes fail from now on.
    case lost(to: ImageOwner?)
    /// The takeover was refused, so writes fail. The value is the current owner.
    case refused(by: ImageOwner)
    /// This session is blocklisted, because it was unresponsive for so long that it counted as dead.
    case shutOut
    /// The image was moved to a pool or namespace that this client is not allowed to access. The value is the reason.
    /// All operations fail from now on.
    case barred(String)
}

/// How changes of an image wait until they are allowed. The rule itself is `Ownership`.
extension Image {
    /// True while no other client changes the image: from when all clients have acknowledged our takeover until we are
    /// notified of another takeover.
    public var isOnlyWriter: Bool { tracker.ownership.isOnlyWriter && tracker.hasExclusiveLock }

    /// True once another client has taken over the image.
    public var isDisplaced: Bool { tracker.ownership.state == .lost && !isShutOut }

    /// True from the start of a takeover until it fails, or the image is lost.
    package var isTakingOrOwning: Bool { tracker.ownership.mayBeRecordedOwner }

    /// True once this client instance is blocklisted.
    public var isShutOut: Bool { tracker.watch.isBlocklisted }

    /// From now on, the first change takes over the image for `ownEntry`. Must be called before any operation.
    package func requireOwnership(as ownEntry: ImageOwner, attachment: UInt64? = nil) {
        assert(outstanding == 0 && parked.isEmpty, "the rule of ownership changes after an operation")
        guard snapshot == nil else { return }
        var ownership = Ownership(ownEntry, attachment: attachment)
        ownership.apply(hasLock: tracker.hasExclusiveLock)
        changeOwnership { $0.setOwnership(by: ownership) }
    }

    /// Makes this session one of the paths of an attachment's holder. Must be called before any operation.
    package func becomePath(of attachment: UInt64, _ header: ImageHeader) {
        tracker.setPath(PathTracker(attachment: attachment, client: cookie, header))
    }

    /// Assumes that no other client changes the image, without a takeover.
    package func assumeSoleWriter() {
        changeOwnership { $0.setOwnership(by: Ownership($0.ownership.ownEntry, isFree: true, isSoleWriter: true)) }
    }

    /// Changes who may change the image.
    func changeOwnership<Result>(_ change: (inout HeaderTracker) -> Result) -> Result {
        let wasOnlyWriter = isOnlyWriter
        defer {
            // The cached object state is not valid after a change of ownership.
            if isOnlyWriter != wasOnlyWriter {
                layering?.invalidateOwnBlockCache()
                absentObjects.forget()
            }
        }
        return change(&tracker)
    }

    /// Parks a change until this client owns the image. Fails the change if the client is not allowed to take the image
    /// over.
    func waitForOwnership(_ change: Parked) {
        guard snapshot == nil else { return change.fail(Errno.invalid) }
        guard change.offset <= size, change.length <= size - change.offset else { return change.fail(change.beyondEnd) }
        guard change.length > 0 else { return change.reply.finish(.done) }
        if let errno = tracker.pathRefusal(now: change.since) { return change.fail(errno) }
        switch tracker.requestChange() {
        case .waits(let begins):
            parked.add(change, for: .ownership)
            if begins { objects.takeOver() }
        case .fails:
            lastRefusal = objects.now
            change.fail(isShutOut ? Errno.blocklisted : Errno.notPermitted)
            // Check the header again. The owner may have closed the image, and closing sends no notification.
            if case .refused = tracker.ownership.state, !tracker.watch.isRenewing { keepWatch() }
        }
    }

    /// Handles the end of the takeover that `ImageObjects.takeOver` began.
    package func takeoverEnded(_ end: Takeover.End) {
        // The new image will be taken over again.
        guard tracker.handover == nil else { return }
        switch end {
        case .taken:
            tracker.takeoverSucceeded()
            renew()
        case .refused(let owner):
            tracker.takeoverFailed(owner)
            failWaitingChanges(Errno.notPermitted)
            objects.ownership(.refused(by: owner))
        case .barred(let owner):
            tracker.takeoverForbidden()
            handleOwnerChange(.lost(to: owner))
        case .superseded:
            tracker.takeoverForbidden()
            failWaitingChanges(Errno.notPermitted)
        case .failed(Errno.blocklisted): handleBlocklisting()
        case .failed(let errno):
            if errno == Errno.notPermitted { lastKeyRefusal = objects.now }
            if end == .interrupted { tracker.takeoverWasInterrupted(now: objects.now) }
            tracker.takeoverFailed(nil)
            failWaitingChanges(errno)
        }
    }

    /// Begins the requests that have waited for a takeover. They fail if the current state does not allow them.
    func resumeAfterTakeover() { resume(parked.take(.ownership), failingAbandonedWith: Errno.notPermitted) }

    /// Fails the changes that wait for a takeover, and begins the reads behind them.
    private func failWaitingChanges(_ errno: Int32) {
        for request in parked.take(.ownership) {
            guard request.kind.isChange else {
                begin(request.kind, request.offset, request.length, request.reply, beyondEnd: request.beyondEnd)
                continue
            }
            if errno == Errno.notPermitted || errno == Errno.blocklisted { lastRefusal = objects.now }
            request.fail(errno)
        }
    }

    /// Handles a change of owner in the header. Requests that were started before are already counted.
    func handleOwnerChange(_ event: Ownership.Change?) {
        switch event {
        case nil: break
        case .isOwn, .switchedPath: resumeAfterTakeover()
        case .lost(let owner):
            failWaitingChanges(Errno.notPermitted)
            objects.ownership(.lost(to: owner))
        }
    }

    /// Handles the blocklisting of this client instance.
    func handleBlocklisting() {
        guard !beginReopening(), changeOwnership({ $0.markBlocklisted() }) else { return }
        failWaitingChanges(Errno.blocklisted)
        objects.ownership(.shutOut)
    }

    /// Gives the image up as closing would, for a session whose remaining users have only read.
    func releaseOwnership(recording handleRecord: OpenHandleRecord) {
        let ownEntry = tracker.ownership.ownEntry
        guard tracker.ownership.state == .owner, !ownEntry.isShared, tracker.handover == nil, !tracker.watch.isClosing,
            !liveRequests.contains(where: \.kind.isChange), !parked.awaitsVote
        else { return }
        changeOwnership { $0.releaseOwnership() }
        submit(
            .release,
            [
                .tryWhenFull, .assertExists, .compareOmap(key: ImageNaming.owner, expected: ownEntry.encoded),
                .removeOmap(keys: [ImageNaming.owner]),
                .setOmap(entries: [KeyValue(ImageNaming.openHandleKey(cookie), handleRecord.encoded)]),
            ])
    }

    // MARK: Closing

    /// The operations that end this session in the header. If its client has disconnected cleanly, the image has no
    /// owner any more. If the connection was lost, the client may come back, and only the time is recorded. A client that
    /// was dropped leaves the image free, but counts as displaced by the next owner.
    var closeSteps: [ObjectOperation] {
        let (ownEntry, leftAt) = (tracker.ownership.ownEntry, tracker.watch.leftAt)
        let plain = [.tryWhenFull] + SessionRegistry.unwatchSteps(cookie: cookie, atSnapshot: snapshot != nil)
        // Another client may be taking the image over right now. If so, it has taken it from a client that is leaving.
        let ownership = tracker.ownership
        let mayOwn = ownership.mayBeRecordedOwner || tracker.path?.isActive == true
        let first = mayOwn && !ownEntry.isShared ? 0 : ownership.wasRefused ? 1 : 2
        switch max(first, tracker.watch.refusals) {
        case 0:
            let isOwn = ObjectOperation.compareOmap(key: ImageNaming.owner, expected: ownEntry.encoded)
            var left = ownEntry
            left.leftAt = leftAt
            let free = ObjectOperation.removeOmap(keys: [ImageNaming.owner])
            guard leftAt != 0 else { return [isOwn] + plain + [free] }
            guard tracker.watch.wasDropped else {
                return [isOwn] + plain + [.setOmap(entries: [KeyValue(ImageNaming.owner, left.encoded)])]
            }
            let mark = KeyValue(ImageNaming.displacedKey(ownEntry.seat), ImageNaming.number(leftAt))
            return [isOwn] + plain + [free, .setOmap(entries: [mark])]
        case 1 where !ownEntry.seat.isEmpty:
            let key = ImageNaming.displacedKey(ownEntry.seat)
            if leftAt == 0 { return plain + [.removeOmap(keys: [key])] }
            let isConnected = ObjectOperation.compareOmap(key: key, expected: ImageNaming.number(0))
            return [isConnected] + plain + [.setOmap(entries: [KeyValue(key, ImageNaming.number(leftAt))])]
        default: return plain
        }
    }
}

extension ImageObjects {
    /// The default traps. Only images that require a takeover need an implementation.
    public func takeOver() { preconditionFailure("an image that needs no ownership is taken over") }
    /// The default lists nothing, so that every discard is sent.
    public func listObjects(_ listing: UInt64) {}
    /// The default ignores these events.
    public func ownership(_ event: OwnershipEvent) {}
}
