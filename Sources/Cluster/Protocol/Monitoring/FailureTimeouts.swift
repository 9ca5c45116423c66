/// The timeouts for marking an OSD down, in milliseconds of monotonic clocks. OSDs use the first ones to watch each
/// other, and monitors use the others.
public struct FailureTimeouts: Hashable, Sendable {
    /// The interval between heartbeats of OSDs that share PGs.
    public var heartbeat: UInt64 = 1000
    /// How long a heartbeat reply lets the requesting OSD serve reads: less than `heartbeatTimeout`, more than a
    /// few heartbeats. No release and no setting grants more than this default, so an OSD that starts knows when the
    /// leases of its earlier incarnation have ended.
    public var lease: UInt64 = 5000
    /// A peer that answers no heartbeat for this long is reported.
    public var heartbeatTimeout: UInt64 = 6000
    /// A peer whose host acknowledges no packet for this long is reported at every tick.
    public var deadHost: UInt64 = 1000

    /// A failure report counts for this long, unless it is repeated.
    public var reportLifetime: UInt64 = 10_000
    /// A report of a dead host counts once it has been repeated for this long. Meanwhile, the reporter has tried to
    /// connect again. So reports that an outage of the whole network has left behind do not count.
    public var deadHostConfirmation: UInt64 = 350
    /// Like `reportLifetime`, for a report of a dead host.
    public var deadHostReportLifetime: UInt64 = 1000
    /// Like `reportLifetime`, for a refused connection. Sessions try again within 2 s.
    package var refusalLifetime: UInt64 = 3000
    /// The longest time between two messages from a running OSD to the monitor.
    package var longestReportInterval: UInt64 = 1300
    /// An OSD that sends nothing to the monitor for this long is marked down.
    public var grace: UInt64 = 20_000
    /// An OSD whose session with the monitor broke is marked down unless it reconnects within this time. That is
    /// enough to find another monitor, even if some packets are lost.
    public var reconnect: UInt64 = 3000
    /// If one OSD has missed the heartbeats of another for this long, without other evidence, one of the two is marked
    /// down. This exceeds `grace`, so an OSD that is also silent to the monitor is marked down first.
    public var partitionTimeout: UInt64 = 25_000
    /// A daemon whose tick was this late was stalled, perhaps together with its peers. Their silence during that time
    /// is no evidence of failure.
    public var heldUp: UInt64 = 2000

    /// After how many seconds a silent connection is closed, until the cluster supports the setting for that.
    package static let formerDeadHostSeconds: UInt64 = 20

    /// The values for a cluster that does not support the quick detection of dead hosts.
    public init() {}

    /// These timeouts in a cluster that detects dead hosts quickly. `seconds` is `DaemonOption.deadHostTimeout`.
    public func detectingDeadHosts(after seconds: UInt64) -> FailureTimeouts {
        var times = self
        times.deadHost = deadHost * seconds
        times.heartbeat = min(heartbeat, times.deadHost / 2)
        times.lease = min(lease, times.deadHost * 2)
        times.heartbeatTimeout += times.deadHost - deadHost
        times.reconnect += times.deadHost - deadHost
        return times
    }
}
