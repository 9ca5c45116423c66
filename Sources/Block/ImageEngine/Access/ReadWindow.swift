/// How far a reader may read ahead over a link of unknown speed. No I/O.
///
/// Other requests to the same OSDs wait behind these reads. So the window grows while reads end soon, and shrinks when they
/// queue up. The link stays busy, and its queue stays below a second.
package struct ReadWindow {
    package private(set) var bytes: UInt64
    private let limit: UInt64
    /// The lowest read latency so far, in seconds. It is capped, because other traffic may have inflated it.
    private var baseDelay = 1.0

    private static let smallest: UInt64 = 128 << 10
    /// The target range for the queueing delay, in seconds.
    private static let (shortQueue, longQueue) = (0.3, 0.6)

    /// With a rate limit, the window is at most half a second of data, so that readahead does not exceed the limit.
    package init(bytesPerSecond: UInt64) {
        limit = max(Self.smallest, min(ImageReader.bytesAhead, bytesPerSecond == 0 ? .max : bytesPerSecond / 2))
        bytes = min(limit, 2 * Self.smallest)
    }

    /// The size of one read: whole blocks, and small enough that several reads fit in the window.
    package var requestBytes: UInt64 { (bytes / 4) & ~4095 }

    /// Records a completed read of `count` bytes. The window at most doubles or halves per round trip.
    package mutating func ended(_ count: UInt64, after seconds: Double) {
        baseDelay = min(baseDelay, max(0, seconds))
        if seconds < baseDelay + Self.shortQueue {
            bytes = min(limit, bytes + count)
        } else if seconds > baseDelay + Self.longQueue {
            bytes = max(Self.smallest, bytes - min(bytes, count / 2))
        }
    }
}
