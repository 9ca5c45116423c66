/// How long a peer takes to answer heartbeats.
struct PingDelay {
    /// A moving average in milliseconds, in which the latest reply has weight 1/8. It starts at 0, because the first
    /// reply may have waited for a retransmission after the peer's outage.
    private(set) var average = 0.0
    /// A peer becomes slow when the average reaches the limit, and stays slow until it is below half of that. So an
    /// average near the limit does not raise and clear the warning over and over.
    private(set) var isSlow = false
    /// One heartbeat a second counts, so that the weight of a stall does not depend on the heartbeat interval.
    private var nextSample: UInt64

    /// Heartbeats from before `start` do not count: they may have waited for the end of this OSD's own outage.
    init(since start: UInt64) { nextSample = start }

    mutating func add(milliseconds: UInt64, sentAt: UInt64) {
        guard sentAt >= nextSample else { return }
        nextSample = sentAt + 1000
        average += (Double(milliseconds) - average) / 8
        isSlow = average >= (isSlow ? OSDLimits.slowPingMilliseconds / 2 : OSDLimits.slowPingMilliseconds)
    }
}
