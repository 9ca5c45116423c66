import NIOCore
import Protocol
import RADOS
import Wire

/// How an open image handles requests from Ceph clients to its owner.
extension ImageSession {
    /// Handles a Ceph client's request to write to the image.
    func handleLockRequest(notification: UInt64) {
        guard image.isKept(notification: notification) else { return }
        let time = TimeAmount.milliseconds(ImageLimits.handoverMilliseconds)
        loop.assumeIsolated().scheduleTask(in: time) { [weak self] in self?.image.refuse(notification: notification) }
    }

    /// Handles a Ceph client's request that the owner carry out a command.
    func handleDelegatedCommand(_ payload: Bytes, notification: UInt64) {
        guard image.acceptsDelegatedCommand(notification: notification) else { return }
        guard let command = DelegatedCommand(payload), onCommand != nil else {
            return image.acknowledge(notification, ImageNaming.headerChanged)
        }
        guard image.tracker.ownership.ownEntry.isShared else {
            return acceptCommand(to: command, notification: notification)
        }
        let (store, info, cookie, loop) = (store, info, cookie, loop)
        Task { [weak self] in
            let repliesForAll = (try? await ImageClients(store).repliesForSharedWriters(cookie, of: info)) ?? false
            loop.execute { [weak self] in
                guard let self, closing == nil else { return }
                repliesForAll
                    ? acceptCommand(to: command, notification: notification) : image.acknowledge(notification, .empty)
            }
        }
    }

    private func acceptCommand(to command: DelegatedCommand, notification: UInt64) {
        image.acknowledge(notification, CephNotice.answer(errno: 0))
        onCommand?(command)
    }

    /// Gives the image up, because all users that have changed it have left. The next change takes it over again. Must
    /// be called on the loop.
    package func release() {
        image.releaseOwnership(
            recording: OpenHandleRecord(client: cookie, mayHaveWritten: false, peers: users.listedInHeader))
    }
}
