import Protocol
import RADOS
import Wire

/// Handing an image over to Ceph clients that want to write to it.
///
/// A Ceph client asks the owner, waits for the reply, and then tries to take the image. Such requests come from
/// migrated virtual machines, but also from `rbd rm` and `rbd trash mv`. So the image is not taken from a client that
/// still uses it. The reply is delayed briefly, so that the client can disconnect, as a migrated virtual machine does.
extension Image {
    /// Handles a Ceph client's request to write. True if the request must be refused unless the image is closed soon.
    /// Then `refuse` must be called after `ImageLimits.handoverMilliseconds`.
    public func isKept(notification: UInt64) -> Bool {
        let ownership = tracker.ownership
        let isOwn = snapshot == nil && (ownership.mayBeRecordedOwner || ownership.state == .free)
        if !isOwn { acknowledge(notification, ImageNaming.imageNotOwned) }
        return isOwn
    }

    /// Handles a Ceph client's request that the owner carry out a command. True if this session is the owner.
    /// Otherwise, this replies that it is not.
    func acceptsDelegatedCommand(notification: UInt64) -> Bool {
        let isOwner = snapshot == nil && tracker.ownership.state == .owner && !tracker.watch.isClosing
        if !isOwner, isKept(notification: notification) { acknowledge(notification, .empty) }
        return isOwner
    }

    public func refuse(notification: UInt64) {
        guard !tracker.watch.isClosing, isKept(notification: notification) else { return }
        acknowledge(notification, ImageNaming.headerChanged)
    }
}
