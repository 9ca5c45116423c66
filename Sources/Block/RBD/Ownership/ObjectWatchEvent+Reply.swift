import RADOS
import Wire

extension ObjectWatchEvent {
    /// The reply of a client that watches an image's header but does not own the image.
    public var nonOwnerReply: Bytes {
        guard case .notification(_, _, let payload) = self, case .lockRequested? = CephNotice(payload) else {
            return .empty
        }
        return ImageNaming.imageNotOwned
    }
}

// Former names, which programs may still use.
extension ObjectWatchEvent {
    @available(*, deprecated, renamed: "nonOwnerReply")
    public var answerOfBystander: Bytes { nonOwnerReply }
}
