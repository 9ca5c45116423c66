import Wire

/// A change to one existing version. It fails with ECANCELED unless the version is as its sender saw it.
public struct VersionChange: Hashable, Sendable {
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

    init(from reader: inout ByteReader) throws(WireError) {
        version = try VersionID(from: &reader)
        expected = try reader.readOptional { r throws(WireError) in try r.readBytes(atMost: S3FormatLimits.entry) }
        guard let rank = Rank(rawValue: try reader.readU8()) else { throw WireError("an unknown rank of a version") }
        self.rank = rank
        authority = LockAuthority(time: try reader.readU64(), bypassesGovernance: try reader.readBool())
        switch try reader.readU8() {
        case 0: action = .remove
        case 1: action = .cover(try ObjectEntry(decoding: try reader.readBytes(atMost: S3FormatLimits.entry)))
        case 2: action = .describe(try reader.readBytes(atMost: S3FormatLimits.details))
        case 3: action = .retain(try reader.readOptional { r throws(WireError) in try Retention(from: &r) })
        case 4: action = .hold(try reader.readBool())
        case let other: throw WireError("unknown change \(other) of a version")
        }
    }

    func encode(into writer: inout ByteWriter) {
        version.encode(into: &writer)
        writer.writeOptional(expected) { $0.writeBytes($1) }
        writer.writeU8(rank.rawValue)
        writer.writeU64(authority.time)
        writer.writeBool(authority.bypassesGovernance)
        switch action {
        case .remove: writer.writeU8(0)
        case .cover(let marker):
            writer.writeU8(1)
            writer.writeBytes(marker.encoded)
        case .describe(let details):
            writer.writeU8(2)
            writer.writeBytes(details)
        case .retain(let retention):
            writer.writeU8(3)
            writer.writeOptional(retention) { $1.encode(into: &$0) }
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
public struct VersionLookup: Hashable, Sendable {
    public static let method = "lookup"

    public var name: Bytes
    /// Nil for the newest version, which may be a delete marker.
    public var version: VersionID?
    public var wantsContent: Bool

    public init(_ name: Bytes, _ version: VersionID?, wantsContent: Bool) {
        (self.name, self.version, self.wantsContent) = (name, version, wantsContent)
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        name = try reader.readBytes(atMost: S3FormatLimits.name)
        version = try reader.readOptional { r throws(WireError) in try VersionID(from: &r) }
        wantsContent = try reader.readBool()
    }

    public var encoded: Bytes {
        .encoding { writer in
            writer.writeBytes(name)
            writer.writeOptional(version) { $1.encode(into: &$0) }
            writer.writeBool(wantsContent)
        }
    }
}
