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
        let waiting = parked.take(.handover)
        handleBlocklisting()
        for request in waiting { request.fail(Errno.blocklisted) }
    }
}

extension ImageObjects {
    /// The default traps. Only images that may be reopened need an implementation.
    public func reopen() { preconditionFailure("an image that cannot be reopened was blocklisted") }
}

extension Images {
    /// The record of a blocklisted session, if it may continue as a new instance.
    package func reopeningRecord(of cookie: UInt64, in info: ImageInfo) async throws(RBDError) -> OpenHandleRecord? {
        let key = ImageNaming.openHandleKey(cookie)
        let records = try await entries(
            of: ImageNaming.header(info.id), prefix: key, "image '\(displayName(info.name))'"
        ) {
            entry throws(WireError) in try OpenHandleRecord(decoding: entry.value)
        }
        return records.first { $0.mayReopen }
    }

    /// Replaces the blocklisted client instance with the new one in the header, and returns the resulting owner. All
    /// requests of the old instance must have completed.
    package func replaceInstance(
        _ old: UInt64, by entry: ImageOwner, in info: ImageInfo
    ) async throws(RBDError) -> ImageOwner? {
        let header = ImageNaming.header(info.id)
        if let owner = info.header.owner, owner.client == old {
            let steps: [ObjectOperation] = [
                .compareOmap(key: ImageNaming.owner, expected: owner.encoded),
                .setOmap(entries: [KeyValue(ImageNaming.owner, entry.encoded)]),
            ]
            // Notify the other sessions, because a session that does not know the current owner is not allowed to take
            // the image over.
            if try await performGuarded(steps, on: header, info.name) { try await notifyHeaderChanged(of: info) }
        }
        guard let now = try await self.header(of: info.id, info.name) else { throw .notFound(displayName(info.name)) }
        _ = try? await performGuarded(
            [.assertExists, .removeOmap(keys: [ImageNaming.openHandleKey(old)])], on: header, info.name)
        return now.owner
    }
}
