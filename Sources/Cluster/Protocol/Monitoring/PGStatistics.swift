import ClusterMap
import Wire

/// The state of a placement group, as its primary sees it.
public struct PGStatistics: Hashable, Sendable, WireRecord {
    /// The states that administrators know; a PG is in several at once.
    public struct State: OptionSet, Hashable, Sendable {
        /// The bits, as on the wire.
        public let rawValue: UInt32

        /// The states with these bits; bits without a name are kept and not shown.
        public init(rawValue: UInt32) { self.rawValue = rawValue }

        /// The PG serves clients.
        public static let active = State(rawValue: 1 << 0)
        /// Every object is on every OSD that should have it, and on no other.
        public static let clean = State(rawValue: 1 << 1)
        /// Members are receiving the objects that they lack according to their logs.
        public static let recovering = State(rawValue: 1 << 2)
        /// A member of an older interval that may have newer data is down.
        public static let down = State(rawValue: 1 << 3)
        /// No reachable member has the newest version of some object.
        public static let recoveryUnfound = State(rawValue: 1 << 4)
        /// The PG has fewer members than the pool's size.
        public static let undersized = State(rawValue: 1 << 5)
        /// Some object has fewer copies than the pool's size.
        public static let degraded = State(rawValue: 1 << 6)
        /// The acting set differs from the up set until that is backfilled.
        public static let remapped = State(rawValue: 1 << 7)
        /// The primary is finding out what the members have.
        public static let peering = State(rawValue: 1 << 8)
        /// The PG waits for a reservation to backfill a member.
        public static let backfillWait = State(rawValue: 1 << 9)
        /// A member is being backfilled.
        public static let backfilling = State(rawValue: 1 << 10)
        /// A member that is to be backfilled has no space.
        public static let backfillTooFull = State(rawValue: 1 << 11)
        /// No complete copy has the newest history.
        public static let incomplete = State(rawValue: 1 << 12)
        /// The PG has agreed on its history, but does not serve: it has fewer members than `min_size`.
        public static let peered = State(rawValue: 1 << 13)

        /// The PG waits until the read leases of an older interval's primary have expired.
        public static let wait = State(rawValue: 1 << 14)
        /// The PG is trimming removed snapshots.
        public static let snapTrim = State(rawValue: 1 << 15)
        /// The PG will trim removed snapshots when it is clean.
        public static let snapTrimWait = State(rawValue: 1 << 16)

        /// The PG writes nothing until it is merged with others.
        public static let premerge = State(rawValue: 1 << 17)

        /// A member has no space for objects that it lacks.
        public static let recoveryTooFull = State(rawValue: 1 << 18)

        /// The copies are being compared.
        public static let scrubbing = State(rawValue: 1 << 20)
        /// The scrub also compares the data.
        public static let deep = State(rawValue: 1 << 21)
        /// Some copies are bad.
        public static let inconsistent = State(rawValue: 1 << 22)
        /// Bad copies are being replaced.
        public static let repair = State(rawValue: 1 << 23)

        /// The state of a healthy PG.
        public static let activeClean: State = [.active, .clean]

        /// True of a healthy PG, also while it is scrubbed.
        public var isActiveClean: Bool { subtracting([.scrubbing, .deep]) == .activeClean }

        /// All states that have a name, in the order of `text`.
        public static let named: [(state: State, word: String)] = [
            (.active, "active"), (.clean, "clean"), (.recovering, "recovering"), (.down, "down"),
            (.recoveryUnfound, "recovery_unfound"), (.undersized, "undersized"), (.degraded, "degraded"),
            (.remapped, "remapped"), (.peering, "peering"), (.backfillWait, "backfill_wait"),
            (.backfilling, "backfilling"), (.backfillTooFull, "backfill_toofull"), (.incomplete, "incomplete"),
            (.peered, "peered"), (.wait, "wait"), (.snapTrim, "snaptrim"), (.snapTrimWait, "snaptrim_wait"),
            (.premerge, "premerge"), (.recoveryTooFull, "recovery_toofull"),
            (.scrubbing, "scrubbing"), (.deep, "deep"), (.inconsistent, "inconsistent"), (.repair, "repair"),
        ]

        /// Whether `word` is the name of a state.
        public static func isStateName(_ word: String) -> Bool {
            word == "unknown" || named.contains { $0.word == word }
        }

        /// The text that `status` shows.
        public var text: String {
            let words = Self.named.filter { contains($0.0) }.map(\.1)
            return words.isEmpty ? "unknown" : words.joined(separator: "+")
        }
    }

    public var group: PGID
    /// The PG's state.
    public var state: State
    /// The OSDs that the PG waits for.
    public var waitingFor: [OSDID]
    /// The PG's newest write.
    public var lastUpdate: Version
    /// Snapshots that the pool is trimming and that this PG has finished trimming: the oldest
    /// `MonitorLimits.trimmedRanges` runs.
    public var trimmed: SnapIntervals

    /// The first epoch of the interval that these statistics describe.
    public var interval = Epoch.none
    /// The PG's objects and copies.
    public var counts = Counts()
    /// The number of known bad copies.
    public var scrubErrors: UInt32 = 0
    /// Objects with bad copies.
    public var inconsistent: UInt32 = 0
    /// The times of the last scrub and the last deep scrub, in seconds since 1970.
    public var lastScrub: UInt64 = 0
    public var lastDeepScrub: UInt64 = 0

    /// Counts of objects and of their copies.
    public struct Counts: Hashable, Sendable {
        /// Objects, and their bytes: see `SpaceCount.data`, or below level 12 their sizes.
        public var objects: UInt64 = 0
        public var bytes: UInt64 = 0
        /// Bytes that versions of objects have in common. `bytes` counts them once. Below level 11, a backfill sends each
        /// version whole. `OSDStatistics` encodes this, because monitors of earlier releases can skip it there.
        public var sharedBytes: UInt64 = 0
        /// In an erasure-coded pool, the part of `bytes` that is replicated: overlays and small objects. `OSDStatistics`
        /// encodes this, too.
        package var replicatedBytes: UInt64 = 0
        /// In an erasure-coded pool, the data in shards, without holes; nil from OSDs of earlier releases. `OSDStatistics`
        /// encodes this, too.
        package var codedBytes: UInt64?
        /// Nil from OSDs of earlier releases.
        package var details: CountDetails?
        /// Copies that should exist.
        public var copies: UInt64 = 0
        /// Copies that are missing.
        public var degraded: UInt64 = 0
        /// Copies that are complete, but not where they should be.
        public var misplaced: UInt64 = 0
        /// Objects of which no reachable OSD has the newest version.
        public var unfound: UInt64 = 0

        public init() {}
    }

    public init(
        group: PGID, state: State, waitingFor: [OSDID], lastUpdate: Version, trimmed: SnapIntervals = SnapIntervals()
    ) {
        self.trimmed = trimmed
        self.group = group
        self.state = state
        self.waitingFor = waitingFor
        self.lastUpdate = lastUpdate
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        group = try fields.next(\.group)
        state = State(rawValue: try fields.next(\.state.rawValue))
        waitingFor = try fields.next(\.waitingFor, atMost: MapLimits.osds)
        lastUpdate = try fields.next(\.lastUpdate)
        interval = try fields.next(\.interval)
        counts.objects = try fields.next(\.counts.objects)
        counts.bytes = try fields.next(\.counts.bytes)
        counts.copies = try fields.next(\.counts.copies)
        counts.degraded = try fields.next(\.counts.degraded)
        counts.misplaced = try fields.next(\.counts.misplaced)
        counts.unfound = try fields.next(\.counts.unfound)
        scrubErrors = try fields.next(\.scrubErrors)
        inconsistent = try fields.next(\.inconsistent)
        lastScrub = try fields.next(\.lastScrub)
        lastDeepScrub = try fields.next(\.lastDeepScrub)
        trimmed = try fields.next(\.trimmed)
    }
}
