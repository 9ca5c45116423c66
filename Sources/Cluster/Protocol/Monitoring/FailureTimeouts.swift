/// When an OSD is marked down: the times for OSDs and monitors, in milliseconds of their monotonic clocks. OSDs use the
/// first ones to watch each other, the monitors decide by the others.
public struct FailureTimeouts: Hashable, Sendable {
    /// Between two heartbeats of OSDs that share groups.
    public var heartbeat: UInt64 = 1000
    /// How long the answer to a heartbeat lets the asking OSD serve reads: less than `silence`, more than a few
    /// heartbeats.
    public var lease: UInt64 = 5000
    /// A peer that answers no heartbeat for this long is reported.
    public var silence: UInt64 = 6000

    /// A report counts for this long, unless it is repeated.
    public var accusation: UInt64 = 10_000
    /// An OSD that sends nothing to the monitor for this long is marked down.
    public var grace: UInt64 = 20_000
    /// So is an OSD whose session with the monitor broke, if it is not back after this time.
    public var reconnect: UInt64 = 1000
    /// If one OSD has reported another for this long, and too few others do, one of the two is marked down. This is
    /// more than `grace`, after which OSDs are marked down that are silent to the monitor too.
    public var estrangement: UInt64 = 25_000
    /// A monitor whose tick was late by this much was held up, perhaps together with the OSDs. That it heard nothing
    /// then says nothing about them.
    public var heldUp: UInt64 = 2000

    /// The times of production.
    public init() {}
}
