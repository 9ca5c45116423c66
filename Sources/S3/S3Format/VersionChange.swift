import Wire

/// A change to one existing version. It fails with ECANCELED unless the version is as its sender saw it.
public struct VersionChange: Hashable, Sendable, WireRecord {
    public enum Action: Hashable, Sendable {
        /// Removes the version for good. The next one becomes current, unless it is a delete marker.
        case remove
        /// Adds this delete marker.
        case cover(ObjectEntry)
        /// Replaces the encoded details, and keeps the date and the ETag.
        case describe(Bytes)
        case retain(Retention?)
        case hold(Bool)
    }

    /// The position that the version must have among the object's versions.
    public enum Rank: UInt8, Sendable { case any, newest, older, only }

    public var version: VersionID
    public var action: Action
    /// The encoded entry that the version must have. Without it, removing a missing version succeeds.
    public var expected: Bytes?
    public var rank: Rank
    public var authority: LockAuthority

    public init(
        _ action: Action, _ version: VersionID, expected: Bytes? = nil, rank: Rank = .any,
        authority: LockAuthority = LockAuthority()
    ) {
        (self.action, self.version, self.expected, self.rank) = (action, version, expected, rank)
        self.authority = authority
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        version = try fields.next(\.version)
        expected = try fields.next(\.expected, atMost: S3FormatLimits.entry)
        rank = try fields.next(\.rank) { _ in "an unknown rank of a version" }
        authority = LockAuthority(
            time: try fields.next(\.authority.time), bypassesGovernance: try fields.next(\.authority.bypassesGovernance)
        )
        action = try fields.next(\.action)
    }
}

extension VersionChange.Action: WireValue {
    public init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 0: self = .remove
        case 1: self = .cover(try ObjectEntry(decoding: try reader.readBytes(atMost: S3FormatLimits.entry)))
        case 2: self = .describe(try reader.readBytes(atMost: S3FormatLimits.details))
        case 3: self = .retain(try Retention?(from: &reader))
        case 4: self = .hold(try reader.readBool())
        case let other: throw WireError("unknown change \(other) of a version")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .remove: writer.writeU8(0)
        case .cover(let marker):
            writer.writeU8(1)
            writer.writeBytes(marker.encoded)
        case .describe(let details):
            writer.writeU8(2)
            writer.writeBytes(details)
        case .retain(let retention):
            writer.writeU8(3)
            retention.encode(into: &writer)
        case .hold(let isHeld):
            writer.writeU8(4)
            writer.writeBool(isHeld)
        }
    }
}

/// Why the class refuses a change to the versions of a name. The raw value is the errno.
public enum VersionRefusal: Int32, Sendable {
    /// EPERM: a lock forbids it.
    case locked = 1
    /// EEXIST: the name has a version with this or a higher stamp.
    case notNewest = 17
    /// EMLINK: the name has `S3FormatLimits.versions` versions.
    case tooMany = 31
    /// EOVERFLOW: the name has so many versions that further content must be stored outside the shard.
    case notInline = 75
}

/// The input of the method `lookup`, which reads a version in one request. Its output is an array with the encoded
/// entry, details and inline content, or an empty array.
public struct VersionLookup: Hashable, Sendable, WireRecord {
    public static let method = "lookup"

    public var name: Bytes
    /// Nil for the newest version, which may be a delete marker.
    public var version: VersionID?
    public var wantsContent: Bool

    public init(_ name: Bytes, _ version: VersionID?, wantsContent: Bool) {
        (self.name, self.version, self.wantsContent) = (name, version, wantsContent)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        name = try fields.next(\.name, atMost: S3FormatLimits.name)
        version = try fields.next(\.version)
        wantsContent = try fields.next(\.wantsContent)
    }
}
