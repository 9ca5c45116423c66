import Protocol
import RADOS
import Wire

/// How a Ceph client that owns an image is asked to give it up. It completes the writes that it has started, and then
/// removes itself from the header.
///
/// A state machine without I/O. The caller reads the header before each call of `next`.
struct OwnerRequest {
    enum Step {
        /// Send a request on the header, then call `handleReply`.
        case request(ObjectOperation)
        case pause(milliseconds: Int)
        /// The owner keeps the image.
        case refused
    }

    let owner: ImageOwner
    private var requestsSent = 0
    private var polls = 0
    private var isRefused = false

    init(to owner: ImageOwner) { self.owner = owner }

    /// The next step, while the header still names the owner and its watch has not expired.
    mutating func next() -> Step {
        guard !isRefused else { return .refused }
        if polls > 0 {
            polls -= 1
            return .pause(milliseconds: ImageLimits.noticePauseMilliseconds)
        }
        guard requestsSent < ImageLimits.maxReleaseRequests else { return .refused }
        requestsSent += 1
        return .request(
            .notify(payload: ImageNaming.imageWanted, timeoutMilliseconds: UInt32(ImageLimits.noticeMilliseconds)))
    }

    /// Handles the owner's reply. If there is none, the owner may have just released the image, or is gone.
    mutating func handleReply(_ output: Bytes) throws(WireError) {
        let answers = try NotifyResult(decoding: output).answers.filter { $0.client == owner.client }
        isRefused = answers.contains { CephNotice.errno(ofAnswer: $0.payload) ?? 0 != 0 }
        polls = ImageLimits.ownerPolls
    }
}
