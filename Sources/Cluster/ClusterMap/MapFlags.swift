import Wire

/// What an administrator has paused in the whole cluster. Names and bits are those of Ceph.
public struct MapFlags: OptionSet, Hashable, Sendable {
    /// The bits, as on the wire.
    public let rawValue: UInt32

    /// The flags with these bits; bits without a name are kept.
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// Clients' reads wait.
    public static let pauseReads = MapFlags(rawValue: 1 << 2)
    /// Clients' writes wait.
    public static let pauseWrites = MapFlags(rawValue: 1 << 3)
    /// OSDs that start stay down.
    public static let noUp = MapFlags(rawValue: 1 << 5)
    /// No OSD is marked down, unless it reports that it is stopping.
    public static let noDown = MapFlags(rawValue: 1 << 6)
    /// OSDs that are down for a long time stay in.
    public static let noOut = MapFlags(rawValue: 1 << 7)
    /// New OSDs, and those that were marked out because they were down, stay out.
    public static let noIn = MapFlags(rawValue: 1 << 8)
    /// No copy is backfilled.
    public static let noBackfill = MapFlags(rawValue: 1 << 9)
    /// Missing objects are not recovered, except those that clients request.
    public static let noRecover = MapFlags(rawValue: 1 << 10)
    /// No PG is scrubbed on schedule.
    public static let noScrub = MapFlags(rawValue: 1 << 11)
    /// No PG is scrubbed deeply on schedule.
    public static let noDeepScrub = MapFlags(rawValue: 1 << 12)
    /// No pool's `pg_num` changes automatically. Ceph has another bit for this.
    package static let noAutoscale = MapFlags(rawValue: 1 << 13)
    /// No backfill for a PG that has all its copies elsewhere.
    public static let noRebalance = MapFlags(rawValue: 1 << 14)

    /// The cluster's format level. Bits 24 to 30 hold its number minus one, so programs that do not know levels
    /// preserve it.
    public var level: FormatLevel {
        get { FormatLevel(rawValue: UInt8(rawValue >> 24 & 0x7f) + 1) }
        set { self = MapFlags(rawValue: rawValue & ~(0x7f << 24) | UInt32(newValue.rawValue - 1) << 24) }
    }

    /// The monitors no longer change the failure domain: it was chosen explicitly, or the copies are already on
    /// different hosts. Administrators do not set this flag, so it has no name.
    public static let domainIsChosen = MapFlags(rawValue: 1 << 31)

    /// The balancer, automatic `pg_num` and automatic repair are on unless they were switched off. Only a new cluster
    /// gets this flag, so that an upgrade moves no data. It has no name.
    package static let automaticByDefault = MapFlags(rawValue: 1 << 23)

    /// Stretch mode is on: see `Rooms`. It has no name.
    package static let stretched = MapFlags(rawValue: 1 << 22)

    /// Both reads and writes wait.
    public static let pause: MapFlags = [.pauseReads, .pauseWrites]

    private static let names: [(MapFlags, String)] = [
        (.pauseReads, "pauserd"), (.pauseWrites, "pausewr"), (.noUp, "noup"), (.noDown, "nodown"), (.noOut, "noout"),
        (.noIn, "noin"), (.noBackfill, "nobackfill"), (.noRebalance, "norebalance"), (.noRecover, "norecover"),
        (.noScrub, "noscrub"), (.noDeepScrub, "nodeep-scrub"), (.noAutoscale, "noautoscale"),
    ]

    /// The names of the flags that are set.
    public var words: [String] { Self.names.filter { contains($0.0) }.map(\.1) }

    /// The names that an administrator can set: each flag, and `pause`.
    public static let settable: [(word: String, flags: MapFlags)] =
        [("pause", .pause)] + names.dropFirst(2).map { ($0.1, $0.0) }
}

/// How much a pool may hold, and whether it has reached that.
public struct PoolQuota: Hashable, Sendable, WireRecord {
    /// The maximum bytes in the pool's objects, not counting replicas; 0 for no limit.
    public var bytes: UInt64 = 0
    /// The maximum number of objects; 0 for no limit.
    public var objects: UInt64 = 0
    /// True when the monitors have seen the pool reach its quota. Requests that need space are then no longer accepted.
    public var isReached = false

    /// No limits.
    public init() {}

    public init(fields: inout Fields<Self>) throws(WireError) {
        bytes = try fields.next(\.bytes)
        objects = try fields.next(\.objects)
        isReached = try fields.next(\.isReached)
    }
}
