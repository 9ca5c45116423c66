import Storage
import Wire

/// An administrator's command to a placement group's primary; see `ObjectOperation.administer`.
public enum PGCommand: Hashable, Sendable {
    /// Compare the copies' objects and metadata, as soon as possible.
    case scrub
    /// Compare the copies' data too.
    case deepScrub
    /// Compare the copies' data too, and replace bad copies from good ones.
    case repair
    /// Report the state of the PG. Output: a `PGReport`.
    case query
    /// List inconsistent objects after `after` in storage order. Output: an `InconsistencyListing`.
    case listInconsistent(after: ObjectID?)
    /// List unfound objects after `after` in storage order. Output: an `UnfoundListing`.
    case listUnfound(after: ObjectID?)
    /// Give up unfound objects, as many as fit into one step. Output: an `UnfoundReply`.
    case giveUpUnfound(UnfoundDecision)

    init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 1: self = .scrub
        case 2: self = .deepScrub
        case 3: self = .repair
        case 4: self = .query
        case 5:
            self = .listInconsistent(
                after: try reader.readOptional { r throws(WireError) in try ObjectID(from: &r) })
        case 6:
            self = .listUnfound(
                after: try reader.readOptional { r throws(WireError) in try ObjectID(from: &r) })
        case 7:
            let raw = try reader.readU8()
            guard let decision = UnfoundDecision(rawValue: raw) else {
                throw WireError("unknown decision about unfound objects \(raw)")
            }
            self = .giveUpUnfound(decision)
        case let other: throw WireError("unknown command to a placement group \(other)")
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .scrub: writer.writeU8(1)
        case .deepScrub: writer.writeU8(2)
        case .repair: writer.writeU8(3)
        case .query: writer.writeU8(4)
        case .listInconsistent(let after):
            writer.writeU8(5)
            writer.writeOptional(after) { $1.encode(into: &$0) }
        case .listUnfound(let after):
            writer.writeU8(6)
            writer.writeOptional(after) { $1.encode(into: &$0) }
        case .giveUpUnfound(let decision):
            writer.writeU8(7)
            writer.writeU8(decision.rawValue)
        }
    }
}

/// One page of the list of a PG's inconsistent objects.
public struct InconsistencyListing: Sendable, WireRecord {
    /// The objects, in storage order.
    public var objects: [InconsistentObject]
    /// True when there are more after the last.
    public var hasMore: Bool

    public init(objects: [InconsistentObject], hasMore: Bool) {
        self.objects = objects
        self.hasMore = hasMore
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        objects = try fields.next(\.objects, atMost: ScrubLimits.inconsistent)
        hasMore = try fields.next(\.hasMore)
        try fields.expectEnd()
    }
}

/// The state of a PG, as its primary knows it.
public struct PGReport: Sendable, WireRecord {
    /// A member of the PG.
    public struct Member: Hashable, Sendable, WireRecord {
        /// The member's OSD.
        public var osd: OSDID
        /// The member has all writes up to this version on its disk.
        public var committed: Version
        /// How far the member's copy is backfilled.
        public var position: BackfillPosition
        /// The number of objects that the member lacks according to its log.
        public var missing: UInt32

        public init(osd: OSDID, committed: Version, position: BackfillPosition, missing: UInt32) {
            self.osd = osd
            self.committed = committed
            self.position = position
            self.missing = missing
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            osd = try fields.next(\.osd)
            committed = try fields.next(\.committed)
            position = try fields.next(\.position)
            missing = try fields.next(\.missing)
        }
    }

    /// The statistics that the monitor receives.
    public var statistics: PGStatistics
    /// The primary's own info.
    public var info: PGInfo
    /// The current interval, by its first epoch.
    public var interval: Epoch
    /// The OSDs that CRUSH chose among those that are up.
    public var up: [OSDID]
    /// The OSDs that serve the PG, primary first.
    public var acting: [OSDID]
    /// What the primary is doing, in readable form.
    public var phase: String
    /// The members that take part in writes.
    public var members: [Member]
    /// Entries in the log.
    public var logEntries: UInt32
    /// The PG's scrub history.
    public var scrub: ScrubRecord

    public init(
        statistics: PGStatistics, info: PGInfo, interval: Epoch, up: [OSDID], acting: [OSDID], phase: String,
        members: [Member], logEntries: UInt32, scrub: ScrubRecord
    ) {
        self.statistics = statistics
        self.info = info
        self.interval = interval
        self.up = up
        self.acting = acting
        self.phase = phase
        self.members = members
        self.logEntries = logEntries
        self.scrub = scrub
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        statistics = try fields.next(\.statistics)
        info = try fields.next(\.info)
        interval = try fields.next(\.interval)
        up = try fields.next(\.up, atMost: ScrubLimits.shards)
        acting = try fields.next(\.acting, atMost: ScrubLimits.shards)
        phase = try fields.derived(String.self, atMost: OperationLimits.clientName) { String($0.phase.prefix(64)) }
        members = try fields.next(\.members, atMost: 2 * ScrubLimits.shards)
        logEntries = try fields.next(\.logEntries)
        scrub = try fields.next(\.scrub)
        try fields.expectEnd()
    }
}
