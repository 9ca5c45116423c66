import Protocol
import RADOS
import Storage
import Wire

/// Reopens an image after a command has blocklisted its session for being unresponsive.
///
/// The requests in flight are refused, and wait with all new ones. Then a new client instance opens the image, and
/// executes them in the order of their arrival. So the image's clients notice only a pause.
extension Image {
    /// From now on, a blocklisting leads to `ImageObjects.reopen`.
    package func allowReopening() { mayReopen = snapshot == nil }

    /// Handles the blocklisting of this client instance. False if it is final.
    func beginReopening() -> Bool {
        if tracker.isReopening { return true }
        guard mayReopen, tracker.handover == nil, !tracker.watch.isClosing, tracker.ownership.state != .lost else {
            return false
        }
        tracker.beginHandover(to: nil)
        parkForHandover([])
        startNewGeneration()
        continueHandover()
        return true
    }

    /// Called when the image cannot be reopened as a new client instance. All operations fail from now on.
    package func failReopening() {
        mayReopen = false
        tracker.cancelReopening()
        var waiting = parked.take(.handover)
        // A vote during the reopening may have been the last one. Then `renewPermit` no longer runs to fail these.
        if !permit.isChecked { waiting += parked.take(.vote) + parked.take(.acknowledgement) }
        handleBlocklisting()
        for request in waiting { request.fail(Errno.blocklisted) }
    }
}

extension ImageObjects {
    /// The default traps. Only images that may be reopened need an implementation.
    public func reopen() { preconditionFailure("an image that cannot be reopened was blocklisted") }
}
