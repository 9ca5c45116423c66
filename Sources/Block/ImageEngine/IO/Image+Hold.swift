import RADOS
import Wire

/// Holding an image: see `ImageHold`.
extension Image {
    /// Applies the hold from the header. The header also has a new snapshot, so `startNewGeneration` has already been
    /// called. `before` is the scope without that snapshot.
    func apply(hold: Bytes?, before: SnapshotScope? = nil) {
        guard tracker.apply(hold: hold, before: before) else { return }
        if let hold { objects.held(by: hold) }
        // Dispatch even if a new hold directly replaces the old hold. The requests that the old hold delayed started
        // before the new hold, so they must proceed.
        dispatchQueuedRequests()
    }

    /// Ends a hold, even if the header still has it. Must be called `ImageLimits.holdMilliseconds` after
    /// `ImageObjects.held`, because the holder may have died. True when this holder held the image until now.
    @discardableResult
    public func endHold(by holder: Bytes) -> Bool {
        guard tracker.endHold(by: holder) else { return false }
        dispatchQueuedRequests()
        return true
    }

    /// The snapshot scope of a change. A change that continues during a hold might complete before other images know of
    /// the hold. The snapshot then includes later changes to those images, so it must include this change too.
    func scopeOfChange(_ request: Int) -> SnapshotScope {
        guard tracker.hold.holder != nil, let before = tracker.hold.before,
            !tracker.hold.delays(requests[request].generation)
        else { return scope }
        return before
    }

    /// Whether a request has to wait for the end of a hold.
    func isHeld(_ request: Int) -> Bool {
        guard tracker.hold.holder != nil, requests[request].next == requests[request].firstObject else { return false }
        guard requests[request].kind.isChange || isBeingMoved else { return false }
        return tracker.hold.delays(requests[request].generation)
    }
}
