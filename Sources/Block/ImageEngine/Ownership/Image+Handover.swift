import Protocol
import RADOS
import Wire

/// Giving an image up to clients of Ceph's that want to change it.
///
/// They ask its owner, wait for the answer, and then try to take the image. Not only a virtual machine that has moved
/// asks, but also `rbd rm` and `rbd trash mv`. So the image is not taken from a client that still uses it. The answer
/// waits for a moment, in which the client may leave: a virtual machine that has moved does.
extension Image {
    /// A client of Ceph's wants to change the image. True if the image has to be kept from it, unless the image is
    /// closed soon: then `refuse` must be called after `ImageLimits.handoverMilliseconds`.
    public func isKept(notification: UInt64) -> Bool {
        let ownership = follower.ownership
        let isOurs = snapshot == nil && (ownership.mayBeNamed || ownership.state == .free)
        if !isOurs { acknowledge(notification, ImageNaming.imageNotOwned) }
        return isOurs
    }

    /// A client of Ceph's asks the owner of the image to carry out a command. True if that is this opening; otherwise
    /// the client is told that it is not.
    func isAskedForCommand(notification: UInt64) -> Bool {
        let isOwner = snapshot == nil && follower.ownership.state == .owner && !follower.watch.isClosing
        if !isOwner, isKept(notification: notification) { acknowledge(notification, .empty) }
        return isOwner
    }

    public func refuse(notification: UInt64) {
        guard !follower.watch.isClosing, isKept(notification: notification) else { return }
        acknowledge(notification, ImageNaming.headerChanged)
    }
}
