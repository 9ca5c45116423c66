/// The formats that a cluster stores and sends. Every program reads all levels up to its own, but writes only formats
/// of the cluster's level. So a downgrade is possible until the level rises. The monitors raise it; see `OSDMap.level`.
///
/// Messages to a single peer may instead use the level that the peer reads, which it announces in the handshake.
public struct FormatLevel: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The level's number, from 1.
    public let rawValue: UInt8

    /// The level with this number.
    public init(rawValue: UInt8) { self.rawValue = max(1, rawValue) }

    /// The formats of release 0.1. Its programs announce no level in the handshake.
    public static let first = FormatLevel(rawValue: 1)
    /// Adds former names of images, kept for clients that have them open, and listings of objects that exist at any
    /// snapshot.
    public static let second = FormatLevel(rawValue: 2)
    /// Adds images without `exclusive-lock`, with `deep-flatten`, or that librbd imports; addresses in the blocklist;
    /// keys of type `aes256k`; settings of Ceph's clients, and their global_ids in tickets; faults and repairs of
    /// disks; schedules that keep months or years, and the pools that have schedules.
    public static let third = FormatLevel(rawValue: 3)
    /// Adds format 6 of the OSDs' stores, and journals on another device.
    public static let fourth = FormatLevel(rawValue: 4)
    /// Adds reads from replicas, and the flat form of overwrites.
    public static let fifth = FormatLevel(rawValue: 5)
    /// Encrypted disks and their keys; the health of disks; the balancer and automatic `pg_num`; the history of usage.
    public static let sixth = FormatLevel(rawValue: 6)
    /// Adds erasure-coded pools.
    public static let seventh = FormatLevel(rawValue: 7)
    /// Adds backups and the mirror.
    public static let eighth = FormatLevel(rawValue: 8)
    /// Adds versions, locks, tags, encryption and settings of buckets, restricted keys, and Swift.
    public static let ninth = FormatLevel(rawValue: 9)
    /// Adds file systems, and the grants for them in keys.
    public static let tenth = FormatLevel(rawValue: 10)
    /// The newest level that this program reads.
    public static let newest = tenth

    /// The first release that reads the level, for messages.
    public var release: String { "nacre 0.\(rawValue)" }

    /// The level's number.
    public var description: String { "\(rawValue)" }

    /// Compares by number.
    public static func < (one: FormatLevel, other: FormatLevel) -> Bool { one.rawValue < other.rawValue }
}
