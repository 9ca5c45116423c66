import Storage
import Wire

/// An object whose required version, according to the PG's log, is on no reachable OSD.
public struct UnfoundObject: Hashable, Sendable, WireRecord {
    public var object: ObjectID
    /// The version that is needed.
    public var need: Version
    /// The newest older version that a member has, or zero for none. If it is the needed version, the primary has it
    /// and cannot read it.
    public var have: Version
    /// The OSD that has this version: the primary, unless only another member does.
    public var holder: OSDID
    /// OSDs that may still have the object, and cannot be asked now.
    public var holders: [OSDID]
    /// The unreadable blocks of a partly readable object. `UnfoundListing` encodes them.
    package var unreadable: [BlockSpan] = []

    public init(object: ObjectID, need: Version, have: Version, holder: OSDID, holders: [OSDID]) {
        self.object = object
        self.need = need
        self.have = have
        self.holder = holder
        self.holders = holders
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        object = try fields.next(\.object)
        need = try fields.next(\.need)
        have = try fields.next(\.have)
        holder = try fields.next(\.holder)
        holders = try fields.next(\.holders, read: OSDID.readOSDs) { OSDID.encode($1, into: &$0) }
    }
}

/// One page of the list of a PG's unfound objects.
public struct UnfoundListing: Hashable, Sendable, WireRecord {
    /// The objects, in storage order.
    public var objects: [UnfoundObject]
    /// True when there are more after the last.
    public var hasMore: Bool

    public init(objects: [UnfoundObject], hasMore: Bool) {
        self.objects = objects
        self.hasMore = hasMore
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        objects = try fields.next(\.objects, atMost: UnfoundLimits.listing)
        hasMore = try fields.next(\.hasMore)
        // Only clusters with `ClusterFeature.lostBlocks` know such blocks.
        let hasBlocks = objects.contains { !$0.unreadable.isEmpty }
        for index in objects.indices where fields.continues(if: { _ in hasBlocks }) {
            objects[index].unreadable = try fields.next(\.objects[index].unreadable, atMost: PGLimits.objectRanges)
        }
        try fields.expectEnd()
    }
}

/// What happens to unfound objects that are given up. A partly readable object only loses its unreadable blocks.
public enum UnfoundDecision: UInt8, Hashable, Sendable {
    /// The objects revert to the older versions that the primary has. Objects that were created since are removed. If
    /// neither is possible, or another OSD has a newer version than the primary, objects stay unfound.
    case revert = 1
    /// The objects are removed.
    case delete = 2
}

/// A primary's reply to the command to give up unfound objects.
public enum UnfoundReply: Hashable, Sendable {
    /// Every member has stored the decision. The objects that result may be on the primary's disk only, until recovery
    /// has sent them to the others.
    case done(UnfoundCounts)
    /// Nothing was changed: these OSDs may still have some of the objects, and cannot be asked now.
    case awaits([OSDID])
    /// Nothing was changed: the PG does not serve, and waits for these OSDs.
    case idle(PGStatistics.State, waitingFor: [OSDID])

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        switch try reader.readU8() {
        case 1:
            self = .done(
                UnfoundCounts(
                    removed: try reader.readU32(), reverted: try reader.readU32(), kept: try reader.readU32(),
                    left: try reader.readU32()))
        case 2: self = .awaits(try OSDID.readOSDs(from: &reader))
        case 3:
            let state = PGStatistics.State(rawValue: try reader.readU32())
            self = .idle(state, waitingFor: try OSDID.readOSDs(from: &reader))
        case let other: throw WireError("unknown answer about unfound objects \(other)")
        }
        try reader.expectEnd()
    }

    public var encoded: Bytes {
        .encoding(capacity: 160) { writer in
            switch self {
            case .done(let counts):
                writer.writeU8(1)
                for count in [counts.removed, counts.reverted, counts.kept, counts.left] { writer.writeU32(count) }
            case .awaits(let osds):
                writer.writeU8(2)
                OSDID.encode(osds, into: &writer)
            case .idle(let state, let osds):
                writer.writeU8(3)
                writer.writeU32(state.rawValue)
                OSDID.encode(osds, into: &writer)
            }
        }
    }
}

/// What has happened to unfound objects.
public struct UnfoundCounts: Hashable, Sendable {
    /// Objects that were removed.
    public var removed: UInt32
    /// Objects that were reverted to an older version, or have kept their readable blocks.
    public var reverted: UInt32
    /// Objects that stay unfound, because the primary does not have the newest older version of them.
    public var kept: UInt32
    /// Objects that are in use, or did not fit into this step. Repeat the command for them.
    public var left: UInt32

    public init(removed: UInt32 = 0, reverted: UInt32 = 0, kept: UInt32 = 0, left: UInt32 = 0) {
        self.removed = removed
        self.reverted = reverted
        self.kept = kept
        self.left = left
    }
}

/// The limits of messages about unfound objects.
public enum UnfoundLimits {
    /// The maximum number of objects in one reply to an administrator.
    public static let listing = 128
    /// Objects that are given up in one step. Each takes a few log entries, which must fit into the log with those of
    /// clients.
    public static let batchSize = 128
    /// The maximum number of OSDs that are named in a message.
    public static let holders = 64
    /// A reply ends after the object that brings its total of unreadable ranges above this limit.
    package static let listedSpans = 4096
}

extension OSDID {
    fileprivate static func readOSDs(from reader: inout ByteReader) throws(WireError) -> [OSDID] {
        try reader.readArray(atMost: UnfoundLimits.holders) { r throws(WireError) in OSDID(try r.readI32()) }
    }

    fileprivate static func encode(_ osds: [OSDID], into writer: inout ByteWriter) {
        writer.writeArray(osds.prefix(UnfoundLimits.holders)) { $0.writeI32($1.rawValue) }
    }
}
