import RADOS
import Wire

extension ObjectWatchEvent {
    /// What somebody answers who watches the header of an image, and keeps the image from nobody.
    public var answerOfBystander: Bytes {
        guard case .notification(_, _, let payload) = self, case .lockRequested? = CephNotice(payload) else {
            return .empty
        }
        return ImageNaming.imageNotOwned
    }
}
