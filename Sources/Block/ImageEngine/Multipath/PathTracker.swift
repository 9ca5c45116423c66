import Protocol

/// What a session knows as one of a host's paths to an image, and when it may begin a `PathTakeover`. No I/O.
///
/// After another path has taken over, this one backs off. So a host that uses its paths in turn has time to learn
/// which of them writes. Times are nanoseconds on the clock `ImageObjects.now`.
package struct PathTracker {
    /// EREMCHG: the change has not started, and the host should send it again, preferably on another path.
    package static let retryErrno: Int32 = 78

    /// False once the removal of the attachment has begun.
    package private(set) var isAttached = true
    private(set) var options = ImageAttachment.Options()
    private let attachment: UInt64
    private let client: UInt64
    /// The client instance of the host's active path, as the header last named it.
    private(set) var activeClient: UInt64?
    /// No takeover begins before this time. It only grows, until the host has no active path.
    private var backoffEnd: UInt64 = 0
    private var takeoverStart: UInt64 = 0

    init(attachment: UInt64, client: UInt64, _ header: ImageHeader) {
        (self.attachment, self.client, activeClient) = (attachment, client, header.activePaths[attachment])
        apply(header, now: 0)
    }

    /// True if the header names this session as the active path.
    var isActive: Bool { activeClient == client }

    mutating func apply(_ header: ImageHeader, now: UInt64) {
        isAttached = header.attachments[attachment]?.isBeingRemoved == false
        options = header.attachments[attachment]?.options ?? options
        guard activeClient != header.activePaths[attachment] else { return }
        activeClient = header.activePaths[attachment]
        if activeClient == nil { backoffEnd = 0 } else if !isActive { backOff(for: 0, now: now) }
    }

    /// Nil if a takeover may begin now. Otherwise, the errno of the change that needs one.
    mutating func beginTakeover(now: UInt64) -> Int32? {
        guard isAttached else { return Errno.notPermitted }
        guard now >= backoffEnd else { return Self.retryErrno }
        takeoverStart = now
        return nil
    }

    /// Backs off for longer than this attempt has taken, so that the other path can finish. Otherwise, paths could
    /// interrupt each other for as long as the cluster is slow.
    mutating func takeoverWasInterrupted(now: UInt64) { backOff(for: 2 * (now - takeoverStart), now: now) }

    private mutating func backOff(for time: UInt64, now: UInt64) {
        let limits = ImageLimits.pathBackoffNanoseconds
        backoffEnd = max(backoffEnd, now + min(max(time, limits.lowerBound), limits.upperBound))
    }
}
