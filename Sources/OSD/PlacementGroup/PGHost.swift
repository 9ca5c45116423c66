import ClusterMap
import ObjectClass
import Protocol
import Storage
import Wire

/// What a placement group needs from the OSD that hosts it: the store, the other members, the clients, its share of the
/// OSD's time, and the clocks.
///
/// Everything is confined to the OSD's event loop.
public protocol PGHost: PGStore, PGPeers, PGClients, PGBudget {
    /// This OSD.
    var osd: OSDID { get }
    /// The epoch of the OSD's newest map.
    var epoch: Epoch { get }
    /// A monotonic clock.
    var nowMilliseconds: UInt64 { get }
    /// The time of day on this machine, in nanoseconds since 1970. It is for people to read; no correctness depends on
    /// it.
    var wallNanoseconds: UInt64 { get }
    /// The copy of an object on this OSD is damaged, and will be replaced.
    func foundDamage(in object: ObjectID)
    /// Reports that something rare has happened; tests count these.
    func occurred(_ branch: RareBranch)
}

/// The store.
///
/// Metadata reads wait for the disk unless their need was loaded. They see everything committed through `commit`, on
/// disk or not; data reads and commits complete later, through the PG's own methods.
public protocol PGStore: AnyObject {
    /// True once the OSD has to stop because the store could not be read: data that seems to be absent may exist.
    var hasStopped: Bool { get }
    /// True when the store accepts no more data from clients; its reserve is for the log and recovery.
    var isFull: Bool { get }
    /// False when the store cannot even accept writes that need no new space for data, because other users have filled
    /// the disk.
    var takesOverwrites: Bool { get }
    /// False when no more copies should be moved to this store. That happens before the store is full, because clients
    /// need the remaining space.
    var acceptsBackfill: Bool { get }
    /// True if recovery may use this many more bytes. If `usingReserve` is false, these bytes must not make the store
    /// full.
    func mayRecover(_ bytes: Int, usingReserve: Bool) -> Bool
    /// The new space that a write of these ranges takes.
    func spaceNeeded(toWrite ranges: [Range<UInt64>], of object: ObjectID) -> Int
    /// True if the store has enough space for this change now. Committing a change that does not fit stops the store.
    func hasSpace(for transaction: Transaction) -> Bool
    func hasSpace(for change: Overwrite) -> Bool
    /// True if the pool has compression switched on.
    func compresses(_ pool: PoolID) -> Bool
    /// Like `hasSpace`, for a client's write on the primary. Overwrites of compressed data have a lower limit there.
    func admits(_ transaction: Transaction) -> Bool

    /// Hands a transaction to the store. When it is durable, the PG's `committed()` is called: once for each call of
    /// this method, in order.
    func commit(_ transaction: Transaction, for pg: PGSlot)
    func commit(_ change: Overwrite, for pg: PGSlot)
    /// Returns true if the data for `need` is in memory. Otherwise the store loads it, and then calls the PG's
    /// `loadCompleted`.
    func load(_ need: StoreNeed, number: UInt32, for pg: PGSlot) -> Bool
    /// Pads a short write with the stored bytes around it, out to block boundaries; nil if those are not in memory.
    func widened(_ object: ObjectID, offset: UInt64, data: Bytes) -> (offset: UInt64, data: Bytes)?
    /// Reads data; the result goes to the PG's `readCompleted`. It is undefined if the range changes meanwhile.
    func read(_ object: ObjectID, offset: UInt64, length: Int, number: UInt32, for pg: PGSlot)

    /// Like `read`, but the result is the checksum (u32) of each block. Blocks that the object shares with the version
    /// `verified` are not read again, and none comes from a cache.
    func verify(
        _ object: ObjectID, offset: UInt64, length: Int, after verified: ObjectID, number: UInt32, for pg: PGSlot)

    /// The store's count of a range, with its share of gaps; nil until the store has counted its data.
    func space(in range: ObjectRange) -> SpaceCount?
    /// Checks that the index of images has the object, and adds it otherwise.
    func checkIndex(of object: ObjectID)
    func size(of object: ObjectID) -> UInt64?
    /// The parts of a range of an object that hold data, in order; the rest reads as zeros.
    func extents(of object: ObjectID, offset: UInt64, length: UInt64) -> [Range<UInt64>]
    /// How an object differs from the candidate with which it shares the most blocks; nil if it shares none.
    func delta(of object: ObjectID, fromClosestOf candidates: [ObjectID]) -> ObjectDelta?
    /// Deduplicates the identical data of two versions within these ranges, in the background.
    func shareEqualData(of version: ObjectID, with older: ObjectID, in ranges: [Range<UInt64>])
    func attribute(_ name: Name, of object: ObjectID) -> Bytes?
    func attributes(of object: ObjectID) -> [Attribute]
    func omapValue(of object: ObjectID, _ key: Bytes) -> Bytes?
    /// Entries with keys after `after` that begin with `prefix`, in order: at most `limit`, and fewer if they are
    /// large.
    func omap(of object: ObjectID, after: Bytes, prefix: Bytes, limit: Int) -> OmapPage
    /// Bytes that the store logs for an object's omap when it clones the object; counting stops once it passes `limit`.
    func omapSize(of object: ObjectID, limit: Int) -> Int
    /// The next page of a listing.
    func objects(matching query: ObjectQuery) -> ObjectPage
    /// How many objects of the range there are after `after`, counting `limit` at most.
    func count(in range: ObjectRange, after: ObjectID?, limit: Int) -> ObjectCount
    /// Keys of the PG in `from ..< to`, in order, at most `limit`.
    func pgKeys(_ pg: PGID, from: Bytes, to: Bytes, limit: Int) -> [KeyValue]
}

/// The other members, and the monitors.
public protocol PGPeers: AnyObject {
    /// Requests to a shard holder may also go to this OSD. No reply arrives before this method returns.
    func send(_ message: PGMessage, to osd: OSDID)
    /// Sends a primary's message to several members, encoding it only once.
    func send(_ message: PGMessage, to osds: [OSDID])
    /// True when the OSD is up in this OSD's newest map.
    func isUp(_ osd: OSDID) -> Bool
    /// True if the process that served under this OSD ID, in intervals up to `epoch`, is known to have ended.
    func isKnownDead(_ osd: OSDID, afterServingUntil epoch: Epoch) -> Bool

    /// The earliest expiry time of the leases that these members have granted to this OSD, on the clock of
    /// `nowMilliseconds`. `UInt64.max` for no members, 0 if a lease is missing. A time that was returned can later be
    /// extended, but never shortened.
    func leaseEnd(from members: [OSDID]) -> UInt64
    /// The milliseconds left on the lease that this OSD granted to `osd`, including leases that it may have granted
    /// before its last restart.
    func promise(to osd: OSDID) -> UInt32
    /// Like `promise`, for a process of `osd` that served up to `epoch`, and was replaced without proof of its end.
    func orphanedPromise(to osd: OSDID, afterServingUntil epoch: Epoch) -> UInt32

    /// Asks the monitors to set this OSD's `up_thru` to `epoch`. `advance` later gets a map with that value. The host
    /// repeats the request until then, so one call for each interval is enough.
    func requestUpThru(_ epoch: Epoch)
    /// Asks the monitors to make `osds` the PG's acting set, or the up set again if `osds` is empty; nil withdraws the
    /// request. The host repeats the request until an interval with that acting set begins, which `advance` reports.
    func requestActing(_ osds: [OSDID]?, for pg: PGID)
    /// Schedules a report of the PG's state to the monitor.
    func reportSoon()
}

/// The clients.
public protocol PGClients: AnyObject {
    /// The object classes that requests can call.
    var classes: ObjectClasses { get }
    func reply(_ reply: OperationReply, to client: SessionID)
    /// Answers one of Nacre's clients in an erasure-coded pool. The only output consists of these pieces.
    func reply(_ reply: OperationReply, output pieces: [Bytes], to client: SessionID)
    /// Records that a client's request has to wait, and why.
    func waits(_ request: OperationRequest, from client: SessionID, for cause: RequestTimes.Cause)
    /// Records that a waiting request has started.
    func begins(_ request: OperationRequest, from client: SessionID)
    /// Sends a watch event to a client. The event is lost if its session is gone.
    func sendEvent(_ event: WatchEvent, to client: SessionID)
    /// The name that a client gives itself; nil when its session is gone.
    func name(of client: SessionID) -> String?
    /// True while the OSD throttles this client because too many requests wait; for nil, while it throttles any client.
    func isUnread(_ client: SessionID?) -> Bool
    /// Whether the OSD's map blocklists any client, so that each client has to be looked up.
    var hasBlocklist: Bool { get }
    /// Whether the OSD's map blocklists this client instance.
    func isBlocklisted(_ client: UInt64) -> Bool
    /// True when the pool has reached its quota: it accepts nothing more that needs space.
    func isAtQuota(_ pool: PoolID) -> Bool
    /// True if requests with `tryWhenFull` may write any amount to the pool. A file system must write its metadata to
    /// remove files.
    func hasReserve(_ pool: PoolID) -> Bool
}

/// The share of the OSD's time that recovery, scrubs and removals get.
public protocol PGBudget: AnyObject {
    /// The PG's log sizes and batch sizes.
    var tuning: PGTuning { get }
    /// False outside the hours for scheduled scrubs.
    var isTimeForScrubs: Bool { get }
    /// Whether scheduled scrubs replace copies that fail their own checksums.
    var repairsAutomatically: Bool { get }
    /// The cluster flags, with which an administrator suspends work.
    var flags: MapFlags { get }
    /// The OSDs of each room in stretch mode; otherwise empty.
    var rooms: [Set<OSDID>] { get }
    /// True while client load is so low that recovery need not be throttled.
    var areClientsIdle: Bool { get }

    /// Requests a reservation, which the PG's `reservationGranted` grants later. Repeated requests count as one.
    func requestReservation(_ kind: ReservationKind, for pg: PGSlot)
    /// Releases a reservation, or withdraws the request.
    func releaseReservation(_ kind: ReservationKind, for pg: PGSlot)
    /// Schedules a call of the PG's `scrubMayResume`: soon if `isUrgent`, otherwise when client load allows.
    func requestScrubStep(for pg: PGSlot, isUrgent: Bool)
    /// Takes a slot to recover or trim one more object; `endRecovery` releases it. If this returns false, the PG's
    /// `recoveryMayResume` is called later.
    func beginRecovery(for pg: PGSlot, as job: BackgroundJob) -> Bool
    func endRecovery()
    /// Takes a fold slot, which `endFold` releases.
    func beginFold(_ urgency: FoldUrgency) -> Bool
    func endFold()
    /// An object's copy was recovered.
    func recovered(bytes: UInt64)
    /// True when background work must pause, so that clients keep their share. The PG's `pauseEnded` is then called
    /// later, with the same number. `took` is how long the last part of the work took, in milliseconds.
    func pause(_ number: UInt32, after work: BackgroundJob, for pg: PGSlot, took: UInt64) -> Bool
}

extension PGClients {
    public func isAtQuota(_ pool: PoolID) -> Bool { false }
    public func hasReserve(_ pool: PoolID) -> Bool { false }
    public func waits(_ request: OperationRequest, from client: SessionID, for cause: RequestTimes.Cause) {}
    public func begins(_ request: OperationRequest, from client: SessionID) {}
}

extension PGBudget {
    public var rooms: [Set<OSDID>] { [] }
    public var flags: MapFlags { [] }
    public func beginFold(_ urgency: FoldUrgency) -> Bool { true }
    public func endFold() {}
}

extension PGStore {
    /// For stores without an index.
    public func checkIndex(of object: ObjectID) {}

    /// Objects of the range after `after`, in storage order, at most `limit`.
    public func objects(in range: ObjectRange, after: ObjectID?, limit: Int) -> [ObjectID] {
        objects(matching: ObjectQuery(range, prefix: .empty, after: after, limit: limit)).objects
    }

    /// All keys of the PG in `from ..< to`, in order.
    func pgKeys(_ pg: PGID, from: Bytes, to: Bytes) -> [KeyValue] {
        pgKeys(pg, from: from, to: to, limit: .max)
    }
}

/// Consecutive entries of an object's omap: at least one of the requested entries, if there are any.
public struct OmapPage: Sendable {
    public var entries: [KeyValue]
    /// True when there may be more after the last.
    public var isCut: Bool

    /// Ends `found` after `limit` entries, or after the entry with which they reach `PGLimits.omapPage` bytes.
    public init(_ found: [KeyValue], limit: Int) {
        var size = 0
        let last = found.prefix(limit).firstIndex { entry in
            size += entry.key.count + entry.value.count
            return size >= PGLimits.omapPage
        }
        entries = Array(found.prefix(last.map { $0 + 1 } ?? limit))
        isCut = last != nil || found.count >= limit
    }
}

/// Where the OSD keeps a PG: an index that finds it without a lookup.
public struct PGSlot: Hashable, Sendable {
    public var index: UInt32

    public init(index: UInt32) {
        self.index = index
    }
}

/// Why an object is folded.
public enum FoldUrgency: Sendable {
    /// Such folds leave half of the slots to the others.
    case idle
    /// Its overlay is large, or space is short.
    case pressing
    /// Something waits for the fold, so it always gets a slot.
    case awaited
}

/// How a data read ended.
public enum ReadOutcome: Sendable {
    /// The bytes; fewer than requested if the object ends earlier.
    case data(Bytes)
    /// The store could not verify the data.
    case failed(String)
}

/// The work that an OSD does for a limited number of PGs at a time: both sides of backfill and of scrub, and the
/// removal of copies.
public enum ReservationKind: UInt8, CaseIterable, Hashable, Sendable {
    /// The local reservation of a primary that backfills another OSD.
    case backfilling
    /// The remote reservation of a backfill target.
    case beingBackfilled
    /// The local reservation of a primary that scrubs its PG.
    case scrubbing
    /// The remote reservation of a replica that is scrubbed.
    case beingScrubbed
    /// The reservation for one step in removing a local copy. Each step needs a new request.
    case removing
}
