/// The longest-waiting request of an image. Waits for the image's rate limits do not count.
package struct ImageWait: Sendable {
    package enum Cause: Sendable {
        /// The takeover of the image, or its reopening.
        case owner
        /// The other site of the mirror, or the witness.
        case vote
        /// The request has started.
        case other
    }

    package var nanoseconds: UInt64
    package var cause: Cause
}

extension Image {
    var longestWait: ImageWait? {
        let now = objects.now
        let starts: [(UInt64?, ImageWait.Cause)] = [
            (parked.first(.ownership)?.since, .owner), (parked.first(.vote)?.since, .vote),
            (parked.first(.acknowledgement)?.since, .vote),
            (liveRequests.map(\.start).min(), .other),
        ]
        return starts.compactMap { start, cause in start.map { ImageWait(nanoseconds: now &- $0, cause: cause) } }
            .max { $0.nanoseconds < $1.nanoseconds }
    }
}
