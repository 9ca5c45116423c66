/// The limits of a cluster map.
public enum MapLimits {
    /// The maximum size in bytes of a pool's name.
    public static let name = 255
    /// The maximum number of copies of an object.
    public static let poolSize: UInt8 = 10
    /// The maximum number of placement groups of a pool.
    public static let pgsPerPool: UInt32 = 65536
    /// The maximum number of pools of a cluster.
    public static let pools = 4096
    /// The maximum number of OSDs of a cluster.
    public static let osds = 16384
    /// The maximum number of PGs of a cluster that one kind of exception (`PGExceptions`) may name.
    public static let exceptions = 1 << 20
    /// The maximum number of intervals of removed snapshots in a pool.
    public static let removedSnapRanges = 32768
    /// The limit on a pool's existing snapshots plus the intervals of removed ones that are being trimmed. Any snapshot
    /// that remains can separate two intervals of removed ones.
    public static let snapshots = removedSnapRanges - 1
    /// The maximum number of client instances that are blocklisted.
    public static let blocklist = 65536
    /// The maximum number of addresses and ranges that are blocklisted.
    public static let blockedAddresses = 16384
    /// The maximum number of voting monitors.
    public static let monitors = 7
    /// The maximum size in bytes of a monitor's name.
    public static let monitorName = 64
    /// The maximum size in bytes of an encoded map.
    public static let encodedSize = 64 << 20
}
