import Storage
import Wire

/// What is wrong with an object or with one copy of it.
public struct ScrubErrors: OptionSet, Hashable, Sendable {
    /// The bits, as on the wire and on disk.
    public let rawValue: UInt32
    /// The errors with these bits; bits without a name are kept and not shown.
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// The copy does not have the object.
    public static let missing = ScrubErrors(rawValue: 1 << 0)
    /// The copy has the object, but according to the log it does not exist.
    public static let unexpected = ScrubErrors(rawValue: 1 << 1)
    /// The store could not verify the data.
    public static let readError = ScrubErrors(rawValue: 1 << 2)
    /// The copy has no object info.
    public static let infoMissing = ScrubErrors(rawValue: 1 << 3)
    /// The copy's object info cannot be read.
    public static let infoCorrupted = ScrubErrors(rawValue: 1 << 4)
    /// The copy's version differs from that in the log, or from that of a newer copy that verifies.
    public static let versionMismatch = ScrubErrors(rawValue: 1 << 5)
    /// The attributes do not match the copy's own info.
    public static let attributesMismatchInfo = ScrubErrors(rawValue: 1 << 6)
    /// The omap does not match the copy's own info.
    public static let omapMismatchInfo = ScrubErrors(rawValue: 1 << 7)
    /// Copies differ in size, though each one verifies by itself.
    public static let sizeMismatch = ScrubErrors(rawValue: 1 << 8)
    /// Copies differ in data, though each one verifies by itself.
    public static let dataMismatch = ScrubErrors(rawValue: 1 << 9)
    /// Copies differ in their omap.
    public static let omapMismatch = ScrubErrors(rawValue: 1 << 10)
    /// Copies differ in attributes.
    public static let attributesMismatch = ScrubErrors(rawValue: 1 << 11)
    /// The OSD's shard of an erasure-coded object does not match its checksums.
    package static let badShard = ScrubErrors(rawValue: 1 << 12)

    /// The errors that only a deep scrub finds.
    public static let deep: ScrubErrors = [.readError, .dataMismatch]

    private static let names: [(ScrubErrors, String)] = [
        (.missing, "missing"), (.unexpected, "unexpected"), (.readError, "read_error"), (.infoMissing, "info_missing"),
        (.infoCorrupted, "info_corrupted"), (.versionMismatch, "version_mismatch"),
        (.attributesMismatchInfo, "attr_digest_mismatch_info"), (.omapMismatchInfo, "omap_digest_mismatch_info"),
        (.sizeMismatch, "size_mismatch"), (.dataMismatch, "data_digest_mismatch"),
        (.omapMismatch, "omap_digest_mismatch"), (.attributesMismatch, "attr_value_mismatch"),
        (.badShard, "ec_hash_error"),
    ]

    /// The errors by the names that administrators know.
    public var words: [String] { Self.names.filter { contains($0.0) }.map(\.1) }
}

/// An object with inconsistent copies, as found by a scrub or a read.
public struct InconsistentObject: Hashable, Sendable, WireRecord {
    /// One copy.
    public struct Shard: Hashable, Sendable, WireRecord {
        /// The OSD that has the copy.
        public var osd: OSDID
        /// What is wrong with the copy; nothing for a copy that verifies.
        public var errors: ScrubErrors
        /// What the copy contains; nil when it does not have the object.
        public var entry: ScrubEntry?

        public init(osd: OSDID, errors: ScrubErrors, entry: ScrubEntry?) {
            self.osd = osd
            self.errors = errors
            self.entry = entry
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            osd = try fields.next(\.osd)
            errors = ScrubErrors(rawValue: try fields.next(\.errors.rawValue))
            entry = try fields.next(\.entry)
        }
    }

    public var object: ObjectID
    /// The version that the object should have; nil when this is not known, or when it should not exist.
    public var version: Version?
    /// The differences between copies that each verify by themselves.
    public var errors: ScrubErrors
    /// The copies, the primary's first.
    public var shards: [Shard]
    /// The OSD whose copy verifies and is the one to repair from; nil when there is none.
    public var good: OSDID?
    /// True when the object should not exist, so that repair removes it.
    public var isUnexpected: Bool

    public init(
        object: ObjectID, version: Version?, errors: ScrubErrors, shards: [Shard], good: OSDID?,
        isUnexpected: Bool = false
    ) {
        self.object = object
        self.version = version
        self.errors = errors
        self.shards = shards
        self.good = good
        self.isUnexpected = isUnexpected
    }

    /// What is wrong with any copy.
    public var allErrors: ScrubErrors { shards.reduce(errors) { $0.union($1.errors) } }
    /// The number of bad copies, at least one.
    public var errorCount: Int { max(1, shards.count { !$0.errors.isEmpty }) }
    /// True when a repair can fix the object.
    public var isRepairable: Bool { good != nil || isUnexpected }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("inconsistent object")
        object = try fields.next(\.object)
        version = try fields.next(\.version)
        errors = ScrubErrors(rawValue: try fields.next(\.errors.rawValue))
        shards = try fields.derived([Shard].self, atMost: ScrubLimits.shards) {
            Array($0.shards.prefix(ScrubLimits.shards))
        }
        good = try fields.next(\.good)
        isUnexpected = try fields.next(\.isUnexpected)
    }
}

/// A PG's scrub history, stored durably with the PG by all its members.
public struct ScrubRecord: Hashable, Sendable, WireRecord {
    /// A scrub that went through the whole PG.
    public struct Stamp: Hashable, Sendable {
        /// The PG's newest write when the scrub began.
        public var version: Version
        /// When the scrub ended, in seconds since 1970; 0 for never.
        public var seconds: UInt64

        /// A scrub that ended at `seconds`.
        public init(version: Version, seconds: UInt64) {
            self.version = version
            self.seconds = seconds
        }
    }

    /// Grows with every change to the record or to the list of inconsistent objects. The record with the highest serial
    /// wins.
    public var serial: UInt64 = 0
    /// The newest scrub, shallow or deep.
    public var last = Stamp(version: .zero, seconds: 0)
    /// The newest deep scrub.
    public var lastDeep = Stamp(version: .zero, seconds: 0)
    /// Copies of objects that were repaired since the PG was created.
    public var repaired: UInt64 = 0
    /// Inconsistent objects that were found after the list was full.
    public var unlisted: UInt32 = 0

    /// The record of a PG that was never scrubbed.
    public init() {}

    /// The record of the PG that results from a merge: it keeps the older scrub of the two.
    public func joined(with other: ScrubRecord) -> ScrubRecord {
        var joined = ScrubRecord()
        joined.serial = max(serial, other.serial)
        joined.last = last.seconds <= other.last.seconds ? last : other.last
        joined.lastDeep = lastDeep.seconds <= other.lastDeep.seconds ? lastDeep : other.lastDeep
        joined.repaired = min(repaired + other.repaired, 1 << 61)
        joined.unlisted = min(unlisted + other.unlisted, 1 << 29)
        return joined
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("scrub record")
        serial = try fields.next(\.serial)
        last.version = try fields.next(\.last.version)
        last.seconds = try fields.next(\.last.seconds)
        lastDeep.version = try fields.next(\.lastDeep.version)
        lastDeep.seconds = try fields.next(\.lastDeep.seconds)
        repaired = try fields.next(\.repaired)
        unlisted = try fields.next(\.unlisted)
        try fields.require(
            isPossible,
            "a scrub record with impossible numbers: \(self)")
    }

    private var isPossible: Bool {
        guard serial < 1 << 62, repaired < 1 << 62, unlisted < 1 << 30 else { return false }
        return max(last.seconds, lastDeep.seconds) < 1 << 40
    }
}
