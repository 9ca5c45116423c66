import ImageFormat
import Protocol
import Wire

/// What users of an image tell each other by way of its header. Clients of Ceph and ours have words of their own, so
/// each hears its own.
public enum ImageNotices {
    /// What a client of Ceph's is told for a notice. Most of ours say that the header is to be looked at, in one way or
    /// another.
    public static func told(_ payload: Bytes) -> Bytes {
        switch payload {
        case ImageNaming.headerChanged, ImageNaming.statisticsWanted, ImageNaming.slowRequestsWanted:
            CephNotice.headerChange
        case ImageNaming.imageWanted: CephNotice.lockRequest
        case ImageNaming.imageFree: CephNotice.lockRelease
        default: payload
        }
    }

    /// True for what only the owner of the image does, or answers.
    public static func asksOwner(_ payload: Bytes) -> Bool {
        switch CephNotice(payload) {
        case .operation, .lockRequested, nil: true
        case .lockAcquired, .lockReleased, .headerUpdated, .progress, .complete, .quiesce, .unquiesce: false
        }
    }

    /// True for what makes the owner of the image give it up or change it, in the words of either kind of client.
    public static func changesImage(_ payload: Bytes) -> Bool {
        payload == ImageNaming.imageWanted || [.operation, .lockRequested].contains(CephNotice(payload))
    }

    /// The answer of one of ours that has taken on a command, see `DelegatedCommand`.
    public static func agreement(among answers: some Sequence<Bytes>) -> Bytes? {
        answers.first { CephNotice.errno(ofAnswer: $0) != nil }
    }

    /// What a client of Ceph's hears from ours that have the image open, and that have given these answers. They have
    /// looked at the header, and have not taken on a command. Nil for nothing: a client that wants the image
    /// then tries to take it at once.
    public static func answer(to payload: Bytes, from answers: some Sequence<Bytes>) -> Bytes? {
        switch CephNotice(payload) {
        case .lockAcquired, .lockReleased, .headerUpdated, .progress, .complete, .unquiesce: nil
        case .quiesce: CephNotice.answer(errno: 0)
        case .lockRequested:
            // A command says nothing. The client hears of its end, see `ImageNaming.imageFree`. Gateways of earlier
            // releases answer as if they kept the image, whether they own it or not.
            if answers.contains(.empty) {
                CephNotice.answer(errno: 0)
            } else {
                answers.contains(ImageNaming.headerChanged) ? CephNotice.answer(errno: Errno.readOnly) : nil
            }
        case .operation, nil: answers.contains(ImageNaming.headerChanged) ? CephNotice.answer(errno: Errno.busy) : nil
        }
    }
}
