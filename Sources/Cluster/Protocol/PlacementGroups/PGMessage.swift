import Storage
import Wire

/// The messages between the members of a placement group. Each message names the PG and the interval, by its first
/// epoch. A receiver drops messages of older intervals.
public struct PGMessage: Sendable {
    public var group: PGID
    public var interval: Epoch
    public var body: Body

    public init(group: PGID, interval: Epoch, body: Body) {
        self.group = group
        self.interval = interval
        self.body = body
    }

    public enum Body: Sendable {
        /// Primary → member: apply and log one write. Entries come in order. Every member may forget its log up to
        /// `trimTo`.
        indirect case replicate(entry: LogEntry, operations: Transaction, trimTo: Version)
        /// Like `replicate`, with at least two entries, for objects that change together: a head and its clones. They
        /// are logged together or not at all.
        indirect case replicateTogether(entries: [LogEntry], operations: Transaction, trimTo: Version)
        /// Like `replicate`, for a plain overwrite.
        case flatWrite(FlatWrite)
        /// Member → primary: the entry, and all before it, are on this member's disk; `isFull` when it has no space for
        /// more.
        case replicated(Version, isFull: Bool)
        /// Member → primary: no space for this write. The member ignores later writes until it gets this one again.
        case writeRefused(Version)
        /// Replica → primary: which writes are committed on every member?
        case queryCommitted
        /// Primary of an active PG → replica: the reply to `queryCommitted`.
        indirect case committed(Confirmation)
        /// Replica → primary: a client's read of this object has failed here.
        case readFailed(ObjectID)
        /// Primary → any OSD that may have a copy: send me your info.
        case queryInfo
        /// The reply to `queryInfo`. A stray, outside the up and acting sets, also sends this unasked, so that its copy
        /// is used or removed.
        indirect case info(PGInfo, leases: [LeasePromise])
        /// Primary → member: send me your info, your log after `since` (all of it if `since` is before its tail) and
        /// your missing set.
        case queryLog(since: Version)
        indirect case log(PGInfo, entries: [LogEntry], missing: [MissingObject])
        /// Primary → member: this is the PG's authoritative history. Keep your entries up to `rewindTo`, then add
        /// these. `missing` lists what you lack. Objects in `removals` are divergent creations: remove them.
        indirect case activate(Activation)
        /// Member → primary: the activation is on this member's disk. `isFull` when it has no space for clients'
        /// writes.
        case activated(isFull: Bool)
        /// Primary → member: send me this object at this version. If yours is the only copy, check first that it can be
        /// read: I have an older version, and your first part destroys it.
        indirect case pull(ObjectID, need: Version, isOnlyCopy: Bool, options: PushOptions? = nil)
        /// A part of an object; see `ObjectPart`.
        indirect case push(ObjectPart)
        /// Receiver of a push → sender: this part, which is not the last, is on my disk; send the next one.
        case partStored(ObjectID)
        /// Receiver of a push → sender: the last part is stored, so the object is on my disk at this version.
        case pushed(ObjectID, Version)
        /// Receiver of a push → sender: no space for the object now.
        case outOfSpace(ObjectID)
        /// Member → primary: the base of this push cannot be used here; nothing of the push was stored.
        case baseRefused(ObjectID, base: SnapID)
        /// The reply to `pull` if the member does not have the object at that version.
        case cannotPush(ObjectID, need: Version)
        /// Primary → backfill target: which objects do you have after this one?
        indirect case scan(after: ObjectID?, limit: UInt32)
        case scanned([ObjectVersion], more: Bool)
        /// Primary → backfill target: everything up to this object is valid, except for objects that no member has.
        case backfillProgress(ObjectID, missing: [MissingObject])
        /// Primary → member: the copy has every object except these, so it is complete.
        case backfilled(missing: [MissingObject])
        /// Member → primary: the result of the backfill is on disk.
        case backfillStored
        /// Primary → member: requests a backfill reservation. Answered when the PG gets it. Repeating the request is
        /// harmless.
        case reserve
        /// Member → primary: the reservation is granted, or (false) there is no space for more.
        case reserved(Bool)
        /// Primary → member: all members have stored the activation of this interval.
        case started(Epoch)
        /// Primary → member: every copy is complete and where it should be, in this interval.
        case clean(Epoch)
        /// Primary of a clean PG → an OSD outside it: remove your copy.
        case remove
        /// Messages for comparing the copies.
        indirect case scrub(ScrubMessage)
        /// Messages between the primary and the shard holders of an erasure-coded PG.
        indirect case shards(ShardMessage)
    }
}

/// A primary's report on committed writes, for a replica that serves reads.
public struct Confirmation: Sendable {
    /// Every member has committed all writes up to this one.
    package var committed: Version
    /// The primary's epoch, and the last write that it has ordered by then.
    package var epoch: Epoch
    package var ordered: Version

    package init(committed: Version, epoch: Epoch, ordered: Version) {
        (self.committed, self.epoch, self.ordered) = (committed, epoch, ordered)
    }
}

/// See `PGMessage.Body.activate`.
public struct Activation: Sendable {
    /// The authoritative info; `lastEpochStarted` is the activation's epoch.
    public var info: PGInfo
    public var rewindTo: Version
    public var entries: [LogEntry]
    public var missing: [MissingObject]
    public var removals: [ObjectID]
    /// For a member whose log is replaced: the requests that are no longer in the log.
    public var requests: [RecordedRequest]

    public init(
        info: PGInfo, rewindTo: Version, entries: [LogEntry], missing: [MissingObject], removals: [ObjectID],
        requests: [RecordedRequest] = []
    ) {
        self.requests = requests
        self.info = info
        self.rewindTo = rewindTo
        self.entries = entries
        self.missing = missing
        self.removals = removals
    }
}

/// An object and the version a member has of it.
public struct ObjectVersion: Hashable, Sendable {
    public var object: ObjectID
    public var version: Version

    public init(_ object: ObjectID, _ version: Version) {
        self.object = object
        self.version = version
    }
}

/// Tunable sizes and batch limits of a PG that no format fixes. Production uses the values given here. Simulation uses
/// small ones, so that a short run reaches the limits.
public struct PGTuning: Hashable, Sendable {
    /// The number of entries at which the log is trimmed.
    public var logCut = PGLimits.logEntries - PGLimits.logSlack
    /// The number of entries that remain after trimming.
    public var logKept = PGLimits.logEntriesKept
    /// The minimum number of requests that are remembered after they have left the log.
    public var requestsKept = PGLimits.requestsKept
    /// Objects in the window of a backfill.
    public var scan = PGLimits.scan
    /// Bytes of data in one part of a push.
    public var part = PGLimits.partSize
    /// Bytes that a deep scrub reads at a time.
    public var scrubRead = ScrubLimits.readSize
    /// The number of objects in a scrub window.
    public var scrubObjects = ScrubLimits.objects
    /// The scrub interval and the deep scrub interval, in seconds. Up to half as much is added, depending on the PG's
    /// ID.
    public var scrubInterval: UInt64 = 24 * 3600
    public var deepScrubInterval: UInt64 = 7 * 24 * 3600
    /// Set only by simulations that must then find a wrong read.
    package var omittedRule: ReplicaReadRule?
    /// When erasure-coded PGs encode data.
    public var erasure = ErasureTuning()

    /// The production values.
    public init() {}
}

/// The limits of messages between members.
public enum PGLimits {
    /// The maximum number of entries of a log in memory, on disk and in a message. A member further behind than this is
    /// backfilled.
    public static let logEntries = 8192
    /// The log is trimmed to this many entries when it has reached its limit.
    public static let logEntriesKept = 3072
    /// Trimming begins this far below the limit, which leaves space for what may be in flight then.
    public static let logSlack = 4096
    /// The maximum number of objects named in one message. A member that lacks more, after several absences, is
    /// backfilled.
    public static let missingObjects = 8192
    /// The smallest unit that a store writes: if a part of such a block is sent, the rest is sent with it.
    public static let blockSize: UInt64 = 4096
    /// The maximum number of seconds between two searches for an unfound object.
    public static let longestProbeWait = 600
    /// Before an unfound object is given up, it must have been looked for within this many milliseconds.
    public static let maxSearchAge: UInt64 = 60_000
    /// The number of missing objects of a full member that the primary checks per second, to see whether they still
    /// have data.
    public static let spaceChecksPerSecond = 256
    /// Bytes of data in one part of a push. It is small, so that client requests do not wait long behind it.
    public static let partSize = 512 << 10
    /// How many parts of an object are in flight while clients are idle or wait for that object. Otherwise each part
    /// waits for the one before.
    public static let partsInFlight = 4
    /// The size of a store's allocation unit, in bytes.
    public static let unitSize: UInt64 = 64 << 10
    /// The maximum number of separate ranges of blocks in one object.
    public static let objectRanges = Int(StorageLimits.objectSize / blockSize / 2)
    /// The maximum number of older versions among which the base of a push is chosen.
    public static let baseCandidates = 64
    /// The maximum number of omap entries in one part of an object.
    public static let partEntries = 2048
    /// The number of objects in one reply to a scan. This is the backfill window: writes to it wait for the pushes in
    /// progress.
    public static let scan: UInt32 = 128
    /// The maximum number of objects in a reply to a scan: the last object comes with all its clones.
    public static let scanned = Int(scan) + SnapLimits.clones + 1
    /// The minimum number of requests that are remembered after they have left the log. The maximum is twice that, plus
    /// what one trim adds.
    public static let requestsKept = 3000
    /// The maximum number of log entries of one write: for a clone, for the clone next to it, and for the head.
    public static let entriesPerWrite = 4
    /// The maximum number of keys of the snapshot index in one transaction. There may be more of them than one
    /// transaction can hold.
    public static let keysPerTransaction = 4096
    /// How many objects are removed in one step when a PG's copy is deleted.
    public static let removals = 64
    /// The maximum number of remembered requests in one message.
    public static let requests = 2 * requestsKept + 2 * logEntries
    /// The maximum number of requests that a PG remembers from the PGs that were merged into it.
    public static let requestsMerged = 8192
    /// How many requests of merged PGs are stored together.
    public static let requestsPerBatch = 1024
    /// The maximum number of writes that some member has not committed. Further writes wait, so that the log can always
    /// be trimmed.
    public static let writesInFlight = 3072
    /// A page of omap entries, or a part of an object, ends once it has this many bytes. Even with a last entry of
    /// maximum size, the total stays near the limit of one request.
    public static let omapPage = 3 << 20
    /// The maximum number of requests that wait for a PG to become active. Clients must retry further ones.
    public static let waitingRequests = 16384
    /// The maximum number of ranges that one call of an object class may read.
    public static let classReads = 16
    /// Each change by a loaded class is charged this many bytes on top of its size.
    package static let classChangeCost = 4096
    /// The maximum number of changes to an object that one request may produce.
    public static let draftOperations = 1024
    /// The maximum number of a PG's notifications that still wait for watchers.
    public static let notifications = 1024
    /// Milliseconds that a notification waits if it has no timeout of its own.
    public static let notifyMilliseconds: UInt32 = 30_000
    /// The maximum number of pushes and pulls that a PG has in flight.
    public static let recoveriesInFlight = 4
}
