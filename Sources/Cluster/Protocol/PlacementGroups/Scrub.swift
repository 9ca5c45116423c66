import Storage
import Wire

/// Checksums over an object's attributes and over its omap. Every change of the object updates them in its info, so
/// that each copy can check its metadata by itself.
public struct MetadataDigests: Hashable, Sendable, WireValue {
    /// The digest of the attributes, excluding the object info.
    public var attributes: UInt32
    /// The digest of the omap.
    public var omap: UInt32

    /// The digests of an object without attributes and omap.
    public static let empty = MetadataDigests(attributes: 0, omap: 0)

    public init(attributes: UInt32, omap: UInt32) {
        self.attributes = attributes
        self.omap = omap
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        attributes = try reader.readU32()
        omap = try reader.readU32()
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU32(attributes)
        writer.writeU32(omap)
    }
}

/// A scrub map entry: the state of an object in one copy.
public struct ScrubEntry: Hashable, Sendable, WireRecord {
    /// The state of the copy's own object info.
    public enum Info: Hashable, Sendable {
        /// There is no object info: the object was only partly pushed, or has never been written.
        case none
        /// The object info cannot be read.
        case corrupt
        /// The object's version, and the digests of its metadata.
        case known(Version, MetadataDigests)
    }

    public var object: ObjectID
    /// The object's size in bytes.
    public var size: UInt64
    public var info: Info
    /// The digests of the metadata that the copy has.
    public var found: MetadataDigests
    /// The CRC-32C of the object's data; nil if the scrub does not read data.
    public var data: UInt32?
    /// True when the store could not verify the data.
    public var isUnreadable: Bool

    public init(
        object: ObjectID, size: UInt64, info: Info, found: MetadataDigests, data: UInt32? = nil,
        isUnreadable: Bool = false
    ) {
        self.object = object
        self.size = size
        self.info = info
        self.found = found
        self.data = data
        self.isUnreadable = isUnreadable
    }

    /// The version in the copy's info; nil if it has none.
    public var version: Version? {
        if case .known(let version, _) = info { version } else { nil }
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        object = try fields.next(\.object)
        size = try fields.next(\.size)
        info = try fields.next(\.info)
        found = try fields.next(\.found)
        data = try fields.next(\.data)
        isUnreadable = try fields.next(\.isUnreadable)
    }
}

extension ScrubEntry.Info: WireValue {
    public init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 0: self = .none
        case 1: self = .corrupt
        case 2: self = .known(try Version(from: &reader), try MetadataDigests(from: &reader))
        case let other: throw WireError("unknown kind of object info \(other)")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .none: writer.writeU8(0)
        case .corrupt: writer.writeU8(1)
        case .known(let version, let digests):
            writer.writeU8(2)
            version.encode(into: &writer)
            digests.encode(into: &writer)
        }
    }
}

/// The objects that a scrub compares in one step.
public enum ScrubWindow: Hashable, Sendable {
    /// The objects after `after` up to and including `through`, in storage order; nil stands for an end of the PG.
    case range(after: ObjectID?, through: ObjectID?)
    /// One object.
    case object(ObjectID)

    /// True when the window contains the object, or another version of it: a write to the head may change its clones.
    public func touches(_ object: ObjectID) -> Bool {
        switch self {
        case .range: contains(object.last)
        case .object(let one): one.hash == object.hash && one.pool == object.pool && one.name == object.name
        }
    }

    /// True when the window contains the object.
    public func contains(_ object: ObjectID) -> Bool {
        switch self {
        case .range(let after, let through):
            (after.map { object > $0 } ?? true) && (through.map { object <= $0 } ?? true)
        case .object(let one): object == one
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 0:
            let after = try reader.readOptional { r throws(WireError) in try ObjectID(from: &r) }
            let through = try reader.readOptional { r throws(WireError) in try ObjectID(from: &r) }
            self = .range(after: after, through: through)
        case 1: self = .object(try ObjectID(from: &reader))
        case let other: throw WireError("unknown kind of scrub window \(other)")
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .range(let after, let through):
            writer.writeU8(0)
            writer.writeOptional(after) { $1.encode(into: &$0) }
            writer.writeOptional(through) { $1.encode(into: &$0) }
        case .object(let object):
            writer.writeU8(1)
            object.encode(into: &writer)
        }
    }
}

extension ObjectID {
    /// The position after the object and all its snapshots. A window that ends here has all of them or none.
    public var last: ObjectID { ObjectID(pool: pool, hash: hash, name: name, snap: SnapID(UInt64.max)) }
}

/// The messages between members during a scrub.
public enum ScrubMessage: Sendable {
    /// Primary → member: requests a scrub reservation. Answered when the PG gets it. Repeating the request is
    /// harmless.
    case reserve
    /// Member → primary: the reservation is granted.
    case reserved
    /// Primary → member: the scrub is over, so release the reservation.
    case release
    /// Primary → member: send me your scrub map for this window. Answered by `examined` with the same serial.
    case examine(serial: UInt32, ScrubWindow, isDeep: Bool)
    /// Member → primary: the scrub map of the window up to `through`; nil for all of it.
    case examined(serial: UInt32, [ScrubEntry], through: ObjectID?)
    /// Primary → member: your copy of this object is bad, so count it as missing.
    case spoiled(MissingObject)
    /// The PG's scrub record and inconsistent objects. A receiver that has a newer record replies with that.
    case state(ScrubRecord, [InconsistentObject])
    /// Primary → member or stray: read blocks of your copy. Needs `ClusterFeature.lostBlocks`.
    case readBlocks(BlockRead)
    /// The answer to `readBlocks`; nil if the read has failed.
    case blocks(serial: UInt32, Bytes?)

    private enum Tag: UInt8 {
        case reserve = 1, reserved, release, examine, examined, spoiled, state, readBlocks, blocks
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let raw = try reader.readU8()
        guard let tag = Tag(rawValue: raw) else { throw WireError("unknown scrub message \(raw)") }
        switch tag {
        case .reserve: self = .reserve
        case .reserved: self = .reserved
        case .release: self = .release
        case .examine:
            let serial = try reader.readU32()
            self = .examine(serial: serial, try ScrubWindow(from: &reader), isDeep: try reader.readBool())
        case .examined:
            let serial = try reader.readU32()
            let entries = try reader.readArray(atMost: ScrubLimits.entries) { r throws(WireError) in
                try ScrubEntry(from: &r)
            }
            let through = try reader.readOptional { r throws(WireError) in try ObjectID(from: &r) }
            self = .examined(serial: serial, entries, through: through)
        case .spoiled: self = .spoiled(try MissingObject(from: &reader))
        case .state:
            let record = try ScrubRecord(from: &reader)
            self = .state(
                record,
                try reader.readArray(atMost: ScrubLimits.inconsistent) { r throws(WireError) in
                    try InconsistentObject(from: &r)
                })
        case .readBlocks: self = .readBlocks(try BlockRead(from: &reader))
        case .blocks:
            let serial = try reader.readU32()
            self = .blocks(
                serial: serial,
                try reader.readOptional { r throws(WireError) in try r.readBytes(atMost: ScrubLimits.readSize) })
        }
    }

    func encode(into writer: inout ByteWriter) {
        func tag(_ tag: Tag, _ writer: inout ByteWriter) { writer.writeU8(tag.rawValue) }
        switch self {
        case .reserve: tag(.reserve, &writer)
        case .reserved: tag(.reserved, &writer)
        case .release: tag(.release, &writer)
        case .examine(let serial, let window, let isDeep):
            tag(.examine, &writer)
            writer.writeU32(serial)
            window.encode(into: &writer)
            writer.writeBool(isDeep)
        case .examined(let serial, let entries, let through):
            tag(.examined, &writer)
            writer.writeU32(serial)
            writer.writeArray(entries) { $1.encode(into: &$0) }
            writer.writeOptional(through) { $1.encode(into: &$0) }
        case .spoiled(let missing):
            tag(.spoiled, &writer)
            missing.encode(into: &writer)
        case .state(let record, let inconsistent):
            tag(.state, &writer)
            record.encode(into: &writer)
            writer.writeArray(inconsistent) { $1.encode(into: &$0) }
        case .readBlocks(let read):
            tag(.readBlocks, &writer)
            read.encode(into: &writer)
        case .blocks(let serial, let data):
            tag(.blocks, &writer)
            writer.writeU32(serial)
            writer.writeOptional(data) { $0.writeBytes($1) }
        }
    }
}

/// The limits of scrub.
public enum ScrubLimits {
    /// The maximum number of objects in one scrub map. The primary puts fewer into a window, since another member may
    /// have objects that the primary lacks.
    public static let entries = 256
    /// The number of the primary's objects in a window. Writes to them wait while they are compared.
    public static let objects = 32
    /// The maximum bytes that a deep scrub reads in one window, besides its first object. Writes wait while these are
    /// read.
    public static let bytes: UInt64 = 8 << 20
    /// Bytes that are read at a time.
    public static let readSize = 1 << 20
    /// Omap entries that are read in one turn of the OSD's loop.
    public static let omapEntries = 1024
    /// Windows that a member examines at a time, and objects that are inspected for reads at a time.
    public static let windows = 4
    /// The maximum number of inconsistent objects that a PG lists. Further ones are only counted.
    public static let inconsistent = 256
    /// Objects of a PG that are counted in one turn of the OSD's loop.
    public static let counted = 1024
    /// Replaces `counted` for objects that have clones.
    public static let countedVersions = 64
    /// The maximum number of inconsistent objects in one reply to an administrator.
    public static let listing = 128
    /// The maximum number of copies of an object that are reported.
    public static let shards = 32
}
