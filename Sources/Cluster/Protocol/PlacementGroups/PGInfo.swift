import Storage
import Wire

/// How far a copy is backfilled: completely, or up to some object in storage order.
public enum BackfillPosition: Hashable, Sendable, WireValue {
    /// No object is known to be valid: existing data is compared with a complete copy.
    case nothing
    /// Objects up to this one match the log, except for missing ones. Later objects are not valid yet.
    case upTo(ObjectID)
    /// The whole copy.
    case complete

    /// True when the object is in the valid part of the copy.
    public func covers(_ object: ObjectID) -> Bool {
        switch self {
        case .nothing: false
        case .upTo(let last): object <= last
        case .complete: true
        }
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 0: self = .nothing
        case 1: self = .complete
        case 2: self = .upTo(try ObjectID(from: &reader))
        case let other: throw WireError("unknown backfill position \(other)")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .nothing: writer.writeU8(0)
        case .complete: writer.writeU8(1)
        case .upTo(let object):
            writer.writeU8(2)
            object.encode(into: &writer)
        }
    }
}

/// What a member knows of its copy of a placement group, kept durably with the PG and compared in peering.
public struct PGInfo: Hashable, Sendable, WireValue {
    public var group: PGID
    /// Version of the newest entry in the log.
    public var lastUpdate: Version
    /// Version of the newest operation that is no longer in the log; the log holds what is after it.
    public var logTail: Version
    /// How far backfill has filled the copy.
    public var lastBackfill: BackfillPosition
    /// The epoch of the newest activation that this member has stored.
    public var lastEpochStarted: Epoch
    /// The newest activation that **all** members of an acting set are known to have stored.
    public var historyLastEpochStarted: Epoch
    /// The newest interval in which the PG was clean: older intervals hold no further data.
    public var historyLastEpochClean: Epoch
    /// The number of objects that this copy lacks at the version recorded in its log.
    public var missingCount: UInt32
    /// The copy covers the hash range that its PG had in this epoch: later splits and merges have not been applied to
    /// it yet.
    public var cutAt: Epoch

    /// A member that has nothing yet.
    public init(group: PGID, cutAt: Epoch) {
        self.group = group
        self.cutAt = cutAt
        lastUpdate = .zero
        logTail = .zero
        lastBackfill = .complete
        lastEpochStarted = .none
        historyLastEpochStarted = .none
        historyLastEpochClean = .none
        missingCount = 0
    }

    /// False while the copy is being filled by backfill: it then has only some of the objects.
    public var isComplete: Bool {
        get { lastBackfill == .complete }
        set { lastBackfill = newValue ? .complete : .nothing }
    }

    /// True for a member that has never held any of the PG's data.
    public var isEmpty: Bool { lastUpdate == .zero && isComplete && lastEpochStarted == .none }

    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("group info", supported: 4) { r, _ throws(WireError) in
            var info = PGInfo(group: try PGID(from: &r), cutAt: Epoch(try r.readU32()))
            info.lastUpdate = try Version(from: &r)
            info.logTail = try Version(from: &r)
            info.lastBackfill = try BackfillPosition(from: &r)
            info.lastEpochStarted = Epoch(try r.readU32())
            info.historyLastEpochStarted = Epoch(try r.readU32())
            info.missingCount = try r.readU32()
            info.historyLastEpochClean = Epoch(try r.readU32())
            guard info.logTail <= info.lastUpdate else {
                throw WireError("PG \(info.group): log tail \(info.logTail) after last update \(info.lastUpdate)")
            }
            return info
        }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.versioned(4, compatible: 4) { w in
            group.encode(into: &w)
            w.writeU32(cutAt.rawValue)
            lastUpdate.encode(into: &w)
            logTail.encode(into: &w)
            lastBackfill.encode(into: &w)
            w.writeU32(lastEpochStarted.rawValue)
            w.writeU32(historyLastEpochStarted.rawValue)
            w.writeU32(missingCount)
            w.writeU32(historyLastEpochClean.rawValue)
        }
    }
}

/// An object that a copy lacks: which version it should have, and which it has (zero for none).
public struct MissingObject: Hashable, Sendable, WireRecord {
    public var object: ObjectID
    public var need: Version
    public var have: Version

    public init(object: ObjectID, need: Version, have: Version) {
        self.object = object
        self.need = need
        self.have = have
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        object = try fields.next(\.object)
        need = try fields.next(\.need)
        have = try fields.next(\.have)
    }
}

/// The record of a client request that is no longer in the log. It keeps a late resend from being applied again.
public struct RecordedRequest: Hashable, Sendable {
    public var request: RequestID
    /// The version the request made.
    public var version: Version
    /// The errno that the client received; 0 for success.
    public var errno: Int32

    public init(request: RequestID, version: Version, errno: Int32) {
        self.request = request
        self.version = version
        self.errno = errno
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        version = try Version(from: &reader)
        errno = try reader.readI32()
    }

    public func encode(into writer: inout ByteWriter) {
        request.encode(into: &writer)
        version.encode(into: &writer)
        writer.writeI32(errno)
    }
}
