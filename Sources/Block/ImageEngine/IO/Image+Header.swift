import Protocol
import RADOS
import Wire

/// A client that resizes or snapshots an image notifies all clients that have it open, and waits for their
/// acknowledgements. An open image then reads its header, applies it to new requests, and acknowledges once all earlier
/// requests have completed.
extension Image {
    /// Handles a notification that the header has changed.
    public func headerChanged(notification number: UInt64) {
        guard tracker.recordChangeNotice(notification: number) else { return }
        isRemoved ? replyToNotices() : renew()
    }

    /// Applies the current header.
    func apply(_ header: ImageHeader) {
        tracker.markReadApplied()
        // This also applies when a snapshot is read, because the new image has it, too.
        if let move = header.move, move.isOld, move.state == .moved {
            tracker.addFormerSnapshots(header.snapshots.map(\.id))
            handOver(to: move.other)
            return replyToNotices()
        }
        guard !isRemovedOrRolledBack(header) else { return markRemoved() }
        tracker.apply(isBeingMoved: header.move != nil, lostRanges: header.lostRanges)
        tracker.applyPaths(in: header, now: objects.now)
        if snapshot == nil {
            let event = changeOwnership { $0.applyOwner(in: header) }
            let context = header.context
            let showsOther = applyParent(header)
            let hasOtherRole = permit.apply(header)
            if context != scope.context || header.size.rawValue < size || showsOther || event?.isLoss ?? false
                || hasOtherRole
            {
                startNewGeneration()
            }
            let before = scope
            scope.context = context
            if header.size.rawValue != size {
                size = header.size.rawValue
                // The client that shrank the image has marked the last block as owned.
                layering?.invalidateOwnBlockCache()
                objects.sizeChanged(to: header.size)
            }
            // Apply the hold before resuming the changes that waited for the takeover.
            apply(hold: header.hold, before: before)
            if hasOtherRole { resumeAfterVote() }
            handleOwnerChange(event)
        } else if applyParent(header) {
            startNewGeneration()
        }
        objects.headerApplied()
        replyToNotices()
    }

    /// True when the image, or the snapshot that is read, does not exist any more.
    private func isRemovedOrRolledBack(_ header: ImageHeader) -> Bool {
        if header.isBeingRemoved { return true }
        if let snapshot { return !header.snapshots.contains { $0.id == snapshot.id && !$0.isBeingRemoved } }
        // A rollback starts only when there are no watches, so this client's watch must have expired. Further writes
        // would be lost, or would damage the rolled-back image.
        return header.rollingBack != nil || header.lastRollback != lastRollback
    }

    /// Starts a new generation. Requests in progress still use the old header state.
    func startNewGeneration() {
        tracker.startNewGeneration(outstanding)
    }

    /// Records the end of a request from an earlier generation.
    func outdatedRequestEnded() {
        tracker.outdatedRequestEnded()
        replyToNotices()
        continueHandover()
    }

    func replyToNotices() {
        for number in tracker.takeNotices() { acknowledge(number, ImageNaming.headerChanged) }
    }

    func acknowledge(_ notification: UInt64, _ payload: Bytes) {
        submit(.acknowledge, [.acknowledge(notification: notification, cookie: cookie, payload: payload)])
    }
}
