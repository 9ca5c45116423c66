import NIOCore

/// Tells whether one NVMe path keeps taking its image back. A host leaves a path only with its controller, so this shows
/// that a second machine uses the same attachment.
package struct TakeoverCount {
    /// A host's first writes may go to two paths at once.
    private static let suspicious = 3
    private static let period = TimeAmount.minutes(10)

    /// The most recent ones, oldest first.
    private var times: [NIODeadline] = []
    private var imageID = ""

    package init() {}

    package func isCompeting(at now: NIODeadline) -> Bool {
        times.count == Self.suspicious && now - times[0] < Self.period
    }

    /// True if this takeover reveals the competition. A migration gives the image another id, and needs a new takeover.
    package mutating func record(of imageID: String, at now: NIODeadline) -> Bool {
        if imageID != self.imageID { (self.imageID, times) = (imageID, []) }
        let wasCompeting = isCompeting(at: now)
        times = times.suffix(Self.suspicious - 1) + [now]
        return !wasCompeting && isCompeting(at: now)
    }
}
