import ImageFormat
import Protocol
import Wire

/// Translates the notifications that an image's users send through its header. Ceph's clients and Nacre's use different
/// encodings, and each receives its own.
package enum ImageNotices {
    /// Translates a notification for a Ceph client. Most of Nacre's notifications ask for a refresh of the header.
    package static func translatedForCeph(_ payload: Bytes) -> Bytes {
        switch payload {
        case ImageNaming.headerChanged, ImageNaming.statisticsWanted, ImageNaming.slowRequestsWanted:
            CephNotice.headerChange
        case ImageNaming.imageWanted: CephNotice.lockRequest
        case ImageNaming.imageFree: CephNotice.lockRelease
        default: ClientRequest(payload) == nil ? payload : CephNotice.headerChange
        }
    }

    /// True for a request that only the image's owner carries out or answers.
    package static func isRequestToOwner(_ payload: Bytes) -> Bool {
        switch CephNotice(payload) {
        case .operation, .lockRequested, nil: true
        case .lockAcquired, .lockReleased, .headerUpdated, .progress, .complete, .quiesce, .unquiesce: false
        }
    }

    /// True for a request, in either encoding, that makes the owner release or change the image, or that ends connections.
    package static func changesImage(_ payload: Bytes) -> Bool {
        if let request = ClientRequest(payload) { return request != .list }
        return payload == ImageNaming.imageWanted || [.operation, .lockRequested].contains(CephNotice(payload))
    }

    /// The answer of the Nacre client that accepted a command; see `DelegatedCommand`.
    package static func acceptingAnswer(among answers: some Sequence<Bytes>) -> Bytes? {
        answers.first { CephNotice.errno(ofAnswer: $0) != nil }
    }

    /// The answer for a Ceph client, derived from the answers of the Nacre clients that have the image open. They have
    /// refreshed the header, and have not accepted a command. Nil means no answer: a client that wants the image then
    /// tries to take it at once.
    package static func answer(to payload: Bytes, from answers: some Sequence<Bytes>) -> Bytes? {
        switch CephNotice(payload) {
        case .lockAcquired, .lockReleased, .headerUpdated, .progress, .complete, .unquiesce: nil
        case .quiesce: CephNotice.answer(errno: 0)
        case .lockRequested:
            // An empty answer comes from a running command. The client is notified when the command ends; see
            // `ImageNaming.imageFree`. Gateways of earlier releases answer as if they kept the image, whether they own
            // it or not.
            if answers.contains(.empty) {
                CephNotice.answer(errno: 0)
            } else {
                answers.contains(ImageNaming.headerChanged) ? CephNotice.answer(errno: Errno.readOnly) : nil
            }
        case .operation, nil: answers.contains(ImageNaming.headerChanged) ? CephNotice.answer(errno: Errno.busy) : nil
        }
    }
}
