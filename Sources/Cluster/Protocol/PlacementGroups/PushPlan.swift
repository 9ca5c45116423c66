import Storage
import Wire

/// A version of the pushed object that the receiver has.
public struct PushBase: Hashable, Sendable {
    public var snap: SnapID
    public var version: Version

    public init(snap: SnapID, version: Version) { (self.snap, self.version) = (snap, version) }

    init(from reader: inout ByteReader) throws(WireError) {
        self.init(snap: SnapID(try reader.readU64()), version: try Version(from: &reader))
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU64(snap.rawValue)
        version.encode(into: &writer)
    }
}

/// The permissions that the primary grants to the receiver of a push.
public struct PushPermissions: OptionSet, Sendable {
    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Clients cannot use the object without this copy, so it may take the store's reserve.
    public static let reserve = PushPermissions(rawValue: 1)
    /// A deep scrub has read the other versions, so they may be the base for a damaged one.
    public static let repairFromBase = PushPermissions(rawValue: 2)
}

/// The primary's information about the receiver of a push. The sender builds its plan from these options.
public struct PushOptions: Sendable {
    /// Clones that the receiver has: the older ones, nearest first, and then the newer ones.
    public var clones: [PushBase] = []
    /// An outdated copy that the receiver has, and the ranges in which the log says that the pushed version differs.
    public var outdated: (base: PushBase, changed: [Range<UInt64>])?
    public var rights: PushPermissions

    public init(rights: PushPermissions) { self.rights = rights }

    init(from reader: inout ByteReader) throws(WireError) {
        rights = PushPermissions(rawValue: try reader.readU8())
        clones = try reader.readArray(atMost: PGLimits.baseCandidates) { r throws(WireError) in try PushBase(from: &r) }
        outdated = try reader.readOptional { r throws(WireError) in
            (base: try PushBase(from: &r), changed: try r.readObjectRanges())
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU8(rights.rawValue)
        writer.writeArray(clones) { $1.encode(into: &$0) }
        writer.writeOptional(outdated) { w, outdated in
            outdated.base.encode(into: &w)
            w.writeObjectRanges(outdated.changed)
        }
    }
}

/// The description of a whole push, sent with its first part.
public struct PushPlan: Sendable {
    /// The version from which the receiver takes the blocks that are not sent; nil if those blocks are holes.
    public var base: PushBase?
    /// The units that get data.
    public var units: [Range<UInt64>]
    public var rights: PushPermissions

    public init(base: PushBase?, units: [Range<UInt64>], rights: PushPermissions) {
        (self.base, self.units, self.rights) = (base, units, rights)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        base = try reader.readOptional { r throws(WireError) in try PushBase(from: &r) }
        units = try reader.readObjectRanges()
        rights = PushPermissions(rawValue: try reader.readU8())
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeOptional(base) { $1.encode(into: &$0) }
        writer.writeObjectRanges(units)
        writer.writeU8(rights.rawValue)
    }
}

extension ByteReader {
    mutating func readObjectRange() throws(WireError) -> Range<UInt64> {
        let (offset, length) = (UInt64(try readU32()), UInt64(try readU32()))
        try StorageLimits.check(offset: offset, length: length)
        return offset..<offset + length
    }

    /// Ranges of an object, in ascending order.
    mutating func readObjectRanges() throws(WireError) -> [Range<UInt64>] {
        let ranges = try readArray(atMost: PGLimits.objectRanges) { r throws(WireError) in try r.readObjectRange() }
        guard zip(ranges, ranges.dropFirst()).allSatisfy({ $0.upperBound <= $1.lowerBound }) else {
            throw WireError("ranges of an object are out of order")
        }
        return ranges
    }
}

extension ByteWriter {
    mutating func writeObjectRange(_ range: Range<UInt64>) {
        writeU32(UInt32(range.lowerBound))
        writeU32(UInt32(range.count))
    }

    mutating func writeObjectRanges(_ ranges: [Range<UInt64>]) { writeArray(ranges) { $0.writeObjectRange($1) } }
}
