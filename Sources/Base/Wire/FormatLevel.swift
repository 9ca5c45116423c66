/// The formats that a cluster stores and sends. Every program reads all levels up to its own, but writes only formats
/// of the cluster's level. So a downgrade is possible until the level rises. The monitors raise it; see `OSDMap.level`.
///
/// Messages to a single peer may instead use the level that the peer reads, which it announces in the handshake.
/// `ClusterFeature` lists what each level adds.
public struct FormatLevel: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The level's number, from 1.
    public let rawValue: UInt8

    /// The level with this number.
    public init(rawValue: UInt8) { self.rawValue = max(1, rawValue) }

    /// The formats of release 0.1. Its programs announce no level in the handshake.
    public static let oldest = FormatLevel(rawValue: 1)
    /// The newest level that this program reads.
    public static let newest = FormatLevel(rawValue: 12)

    /// The first release that reads the level, for messages.
    public var release: String { "nacre 0.\(rawValue)" }

    /// The level's number.
    public var description: String { "\(rawValue)" }

    /// Compares by number.
    public static func < (one: FormatLevel, other: FormatLevel) -> Bool { one.rawValue < other.rawValue }
}

extension FormatLevel {
    /// Level 1.
    @available(*, deprecated, renamed: "oldest")
    public static let first = FormatLevel(rawValue: 1)
    /// Level 2.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 2)")
    public static let second = FormatLevel(rawValue: 2)
    /// Level 3.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 3)")
    public static let third = FormatLevel(rawValue: 3)
    /// Level 4.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 4)")
    public static let fourth = FormatLevel(rawValue: 4)
    /// Level 5.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 5)")
    public static let fifth = FormatLevel(rawValue: 5)
    /// Level 6.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 6)")
    public static let sixth = FormatLevel(rawValue: 6)
    /// Level 7.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 7)")
    public static let seventh = FormatLevel(rawValue: 7)
    /// Level 8.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 8)")
    public static let eighth = FormatLevel(rawValue: 8)
    /// Level 9.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 9)")
    public static let ninth = FormatLevel(rawValue: 9)
    /// Level 10.
    @available(*, deprecated, message: "use FormatLevel(rawValue: 10)")
    public static let tenth = FormatLevel(rawValue: 10)
}
