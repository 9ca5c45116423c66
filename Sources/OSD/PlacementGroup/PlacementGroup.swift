import ClusterMap
import DequeModule
import ErasureCode
import Protocol
import Storage
import Wire

/// One member's side of a placement group: primary, replica or stray, as the map says.
///
/// A state machine without I/O, confined to its OSD's event loop. The primary orders the PG's operations. Every
/// member of the acting set, and every member that is being backfilled, applies each operation in one transaction with
/// its log entry and info. The client gets its reply after all have committed. With every new interval the members
/// first agree on one history (peering), and every member stores that agreement (activation). Only then does the PG
/// serve. Members recover what they lack alongside client I/O (recovery, backfill).
public final class PlacementGroup<Host: PGHost> {
    public let id: PGID
    public let slot: PGSlot
    /// The host owns this object. Unsafe, because a counted reference would cost an atomic operation at every effect.
    unowned(unsafe) let host: Host
    /// The objects that belong to the PG.
    private(set) var range: ObjectRange

    public internal(set) var intervals: IntervalHistory
    /// This member's stored copy of the PG.
    var copy: LocalCopy

    /// The peering state.
    public private(set) var phase = PGPhase.stray
    /// The purpose of each transaction that the store has not committed yet, oldest first.
    var commits: Deque<CommitPurpose> = []
    /// False while the OSD catches up on past maps.
    public private(set) var hasStarted = false
    /// Peering queries that wait until all transactions handed to the store are durable: a member reports only what is
    /// on its disk.
    var deferred: [(from: OSDID, message: PGMessage)] = []
    /// Messages queued behind a write that waits for the store to load data. That write is the first element.
    var backlog: Deque<(from: OSDID, message: PGMessage)> = []
    /// On a replica: the writes that its reads must not see yet.
    var unconfirmed = UnconfirmedWrites()

    // The primary's peering state.
    var peering = Peering()
    /// The objects that members lack.
    var recovery = Recovery()
    /// The members that have to be backfilled.
    var backfills = Backfills()
    /// The pushes in progress, and paused background work.
    var transfers = Transfers()
    /// The log's entries for the objects that members lack.
    var missedChanges = MissedChanges()
    /// The `mark_unfound_lost` command in progress.
    var unfoundResolution: UnfoundResolution?
    /// Writes that some member has not committed, in version order.
    var writes: Deque<PendingWrite> = []
    /// Write replies that are held back until enough members have the data.
    var heldReplies = HeldReplies()
    /// The log's head at recent times, from which the age of those writes is estimated.
    var logHeadSamples: Deque<LogHeadSample> = []
    /// The members that take part in writes: the acting set in its order, then members that are being backfilled.
    var members: [Member] = []
    /// The members except this one.
    var others: [OSDID] = []
    /// The requests in progress and the waiting requests, by object.
    var requests = ObjectQueue()
    var postponed = PostponedWrites()
    var reads: [UInt32: PendingRead] = [:]
    var nextRead: UInt32 = 0
    /// When the read lease expires, as of the last check.
    var readableUntil: UInt64 = 0
    /// The size of the PG, as far as the primary has counted.
    var totals = ObjectTotals()
    /// The pool's snapshots in this OSD's map.
    var snapshots: PoolSnapshots?
    /// True while this stray copy is being removed.
    var isRemoving = false

    let store: StoreView<Host>

    // Components with private state. They are set once, in `init`, and reach the PG only through `PGServices`.
    private(set) var scrubber: Scrubber<Host>!
    private(set) var salvager: Salvager<Host>!
    private(set) var trimmer: SnapTrimmer<Host>!
    private(set) var watches: WatchRegistry<Host>!
    /// Nil in a replicated pool.
    private(set) var erasure: ErasureBackend<Host>?

    /// Loads the PG from the store; everything else begins with the first call of `begin`.
    public init(id: PGID, slot: PGSlot, pool: Pool, intervals: IntervalHistory, host: Host) {
        self.id = id
        self.slot = slot
        self.host = host
        self.intervals = intervals
        range = ObjectRange(of: id, in: pool)
        copy = LocalCopy(of: id, cutAt: intervals.current.first)
        store = StoreView(host: host, erasure: pool.erasure)
        snapshots = pool.snapshots
        let services = PGServices(self)
        scrubber = Scrubber(services)
        salvager = Salvager(services)
        trimmer = SnapTrimmer(services)
        watches = WatchRegistry(services)
        erasure = pool.erasure.map { ErasureBackend(services, scheme: $0) }
        load()
    }

    /// Loads the PG from the store. If it cannot be read, the store is broken and the OSD stops.
    private func load() {
        do {
            guard let stored = try LocalCopy(stored: { host.pgKeys(id, from: $0, to: $1) }) else { return }
            copy = stored
            var trimmed = SnapIntervals()
            for pair in host.pgKeys(id, from: PGKeys.trimmedStart, to: PGKeys.trimmedEnd) {
                trimmed.insert(try PGKeys.trimmedRange(pair))
            }
            trimmer.reset(to: trimmed)
            scrubber.reset(to: try KnownDamage(of: id, stored: { host.pgKeys(id, from: $0, to: $1) }))
        } catch {
            preconditionFailure("group \(id) cannot be read from the store: \(error)")
        }
        // The data that was read before the error is inconsistent, and not used.
        guard !host.hasStopped else { return }
        copy.reconcileInfoWithLog()
        intervals.forget(before: info.historyLastEpochClean)
    }

    /// The newest epoch that the stored copy of a PG refers to; `.none` without a copy. The OSD might have no map for
    /// this epoch.
    public static func newestEpoch(of pg: PGID, in host: Host) -> Epoch {
        let stored = host.pgKeys(pg, from: PGKeys.info, to: PGKeys.logStart, limit: 1)
        guard let value = stored.first?.value else { return .none }
        do {
            var reader = ByteReader(value)
            let info = try PGInfo(from: &reader)
            return max(info.cutAt, info.lastEpochStarted)
        } catch {
            preconditionFailure("group \(pg) cannot be read from the store: \(error)")
        }
    }

    // MARK: What the PG is doing

    /// What a transaction was for, which decides what happens when it is durable.
    enum CommitPurpose {
        /// The primary's own part of a write.
        case write(Version, interval: Epoch)
        /// A replica's part of a write.
        case replica(Version, interval: Epoch, primary: OSDID)
        case activation(interval: Epoch, primary: OSDID)
        /// A pushed chunk of an object, other than the last.
        case partStored(ObjectID, interval: Epoch, from: OSDID)
        /// The last chunk of a pushed object.
        case objectStored(ObjectID, Version, interval: Epoch, from: OSDID)
        case backfillStored(interval: Epoch, primary: OSDID)
        /// One step in removing the copy.
        case removal
        /// Nothing waits for the transaction.
        case unawaited
    }

    public var info: PGInfo { copy.info }
    public var log: PGLog { copy.log }
    /// This copy's missing set.
    public var missing: MissingSet { copy.missing }

    var damage: KnownDamage { scrubber.damage }
    var isErasureCoded: Bool { erasure != nil }
    var me: OSDID { host.osd }
    var interval: Epoch { intervals.current.first }
    var acting: [OSDID] { intervals.current.acting }
    var up: [OSDID] { intervals.current.up }
    public var isPrimary: Bool { intervals.current.primary == me }
    var primary: OSDID? { intervals.current.primary }
    /// True for a stray that has no data, expects none, and has no transaction in flight.
    public var isEmptyStray: Bool { phase == .stray && !isRemoving && info.isEmpty && commits.isEmpty }
    var isActivated: Bool { phase == .active || phase == .peered || phase == .leasing }

    // MARK: Events

    /// Starts the PG in the current interval. Called once, when the OSD has the newest map. The objects in `damaged`
    /// have data that the store cannot verify: they count as missing, and peering reports that.
    public func begin(damaged: [ObjectID] = []) {
        precondition(!hasStarted, "group \(id) begins twice")
        hasStarted = true
        // The OSD has processed past epochs since the PG was loaded. Without this call, every startup would wait for
        // primaries that were replaced long ago.
        intervals.forget(before: info.historyLastEpochClean)
        storeRange()
        for object in damaged where range.contains(object) { recordLostData(of: object) }
        enterInterval()
    }

    /// Stores the PG's object range, which a copy from an earlier release does not record.
    private func storeRange() {
        guard !info.isEmpty,
            host.pgKeys(id, from: ObjectRange.groupKey, to: PGKeys.info, limit: 1).isEmpty
        else { return }
        commit(Transaction([.setPGKeys(id, entries: [PGKeys.entry(range)])]), .unawaited)
    }

    /// Advances to the next epoch. The caller must give every epoch that moves the PG, in order; before `begin`,
    /// past epochs.
    ///
    /// - Parameter upThru: `up_thru` of the placement's primary in that epoch's map.
    public func advance(to epoch: Epoch, pool: Pool, placement: OSDMap.Placement, upThru: Epoch) {
        let covered = range
        range = ObjectRange(of: id, in: pool)
        if range != covered { totals = ObjectTotals() }
        let isNew = intervals.advance(to: epoch, of: id, pool: pool, placement: placement, upThru: upThru)
        snapshots = pool.snapshots
        if hasStarted { isNew ? enterInterval() : mapChanged() }
    }

    /// Advances to an epoch that does not move the PG, with the pool's snapshots and the `up_thru` of the PG's
    /// primary in that epoch's map. Before `begin`, epochs in which no PG moves may be left out.
    public func advance(snapshots: PoolSnapshots?, upThru: Epoch) {
        intervals.extend(upThru: upThru)
        self.snapshots = snapshots
        if hasStarted { mapChanged() }
    }

    /// Handles a new map that does not change the interval.
    private func mapChanged() {
        switch phase {
        case .gettingInfo, .blocked, .awaitingActing, .gettingAuthority, .gettingLogs: startPeering()
        case .waitingUpThru: activateAfterUpThru()
        case .peered, .leasing, .active:
            recoveryPeersChanged()
            trimmer.continueTrimming()
            erasure?.mapChanged()
            repeerIfUnfoundMayResolve()
        default: break
        }
    }

    /// Records that the next map declares an OSD's disk permanently gone: removed, replaced, or lost.
    public func forgetWitness(_ osd: OSDID) {
        intervals.forgetWitness(osd)
        peering.recordLostOSD(osd)
    }

    /// Records that the next map marks an OSD up with an older copy of its disk.
    public func markRolledBack(_ osd: OSDID) { intervals.markRolledBack(osd) }

    /// Records that the maps of these epochs are lost, so any of `osds` may have writes from that time. Returns false
    /// if the PG was split or merged during these epochs, so that this copy does not match the PG in the maps. Call
    /// this before `begin`.
    public func lose(_ epochs: ClosedRange<Epoch>, among osds: [OSDID]) -> Bool {
        if info.historyLastEpochClean <= epochs.upperBound { intervals.lose(epochs, among: osds) }
        guard !info.isEmpty, epochs.contains(info.cutAt) else { return true }
        let said = host.pgKeys(id, from: ObjectRange.groupKey, to: PGKeys.info, limit: 1)
        return said.allSatisfy { $0.value == range.encoded }
    }

    /// The pool was deleted: removes the local PG now, or in `begin` if the OSD is still catching up on old maps.
    public func poolDeleted() {
        intervals.markPGRemoved()
        // Ignore the completions of transactions in flight, even those of an earlier removal.
        commits = Deque(repeating: .unawaited, count: commits.count)
        endRemoval()
        if hasStarted { enterInterval() }
    }

    /// A new interval begins: drops the state of the previous one; a primary begins to peer.
    func enterInterval() {
        cancelRecovery()
        scrubber.cancel()
        salvager.cancel()
        trimmer.cancel()
        // Another primary may have changed many objects.
        totals = isPrimary ? ObjectTotals(after: totals) : ObjectTotals()
        host.requestActing(nil, for: id)
        host.releaseReservation(.beingBackfilled, for: slot)
        if acting.contains(me) || up.contains(me) { endRemoval() }
        peering = Peering()
        deferred.removeAll()
        backlog.removeAll()
        unconfirmed = UnconfirmedWrites()
        writes.removeAll()
        heldReplies = HeldReplies()
        members.removeAll()
        others.removeAll()
        requests = ObjectQueue()
        postponed = PostponedWrites()
        reads.removeAll()
        watches.cancel()
        copy.endInterval()
        readableUntil = 0
        if isPrimary {
            startPeering()
        } else if acting.contains(me) || up.contains(me) {
            enter(.replica(activated: false))
        } else {
            enter(.stray)
            intervals.isOver ? startRemoval() : announceStray()
        }
        checkInvariants()
    }

    /// The oldest uncommitted transaction is durable.
    public func committed() {
        guard let purpose = commits.popFirst() else { preconditionFailure("group \(id): a commit nobody waits for") }
        switch purpose {
        case .write(let version, let writtenIn):
            guard writtenIn == interval else { break }
            copy.markCommitted(through: version)
            if phase == .active { memberCommitted(me, version, isFull: false) }
        case .replica(let version, let writtenIn, let primary):
            guard writtenIn == interval else { break }
            copy.markCommitted(through: version)
            send(.replicated(version, isFull: host.isFull), to: primary)
        case .activation(let activatedIn, let primary):
            guard activatedIn == interval else { break }
            copy.markCommitted(through: info.lastUpdate)
            if primary == me {
                activationStored(by: me, isFull: false)
            } else {
                send(.activated(isFull: host.isFull), to: primary)
            }
        case .partStored(let object, let storedIn, let from):
            if storedIn == interval { acknowledgePart(object, to: from) }
        case .objectStored(let object, let version, let storedIn, let from):
            guard storedIn == interval else { break }
            isPrimary ? pullStored(object, version) : send(.pushed(object, version), to: from)
        case .backfillStored(let storedIn, let primary):
            guard storedIn == interval else { break }
            send(.backfillStored, to: primary)
        case .removal: removalStored()
        case .unawaited: break
        }
        if commits.isEmpty { resumePeeringAfterCommits() }
    }

    /// Everything handed to the store is durable: peering may continue.
    private func resumePeeringAfterCommits() {
        if phase == .settling { startPeering() }
        let queries = deferred
        deferred.removeAll()
        for (from, message) in queries { received(message, from: from) }
    }

    /// A message from another member. The OSD has made sure that its own map is at least as new as the sender's
    /// interval.
    public func received(_ message: PGMessage, from: OSDID) {
        precondition(message.group == id, "message for group \(message.group) given to \(id)")
        guard message.interval == interval else { return }
        guard backlog.isEmpty, loadIfNeeded(for: message) else { return backlog.append((from, message)) }
        handle(message, from: from)
    }

    func handle(_ message: PGMessage, from: OSDID) {
        switch message.body {
        case .replicate(let entry, let operations, let trimTo):
            applyReplicatedWrite(CollectionOfOne(entry), operations, trimTo: trimTo, from: from)
        case .replicateTogether(let entries, let operations, let trimTo):
            applyReplicatedWrite(entries, operations, trimTo: trimTo, from: from)
        case .flatWrite(let write):
            applyReplicatedFlatWrite(write, from: from)
        case .replicated(let version, let isFull):
            if phase == .active { memberCommitted(from, version, isFull: isFull) }
        case .queryInfo, .queryLog:
            if from == primary { replyToQuery(message, to: from) }
        case .info(let info, let leases):
            receivedInfo(info, leases, from: from)
        case .log(let info, let entries, let missing):
            receivedLog(info, entries, missing, from: from)
        case .activate(let activation):
            if from == primary, case .replica = phase { activate(activation, primary: from) }
        case .activated(let isFull):
            activationStored(by: from, isFull: isFull)
        case .pull, .push, .partStored, .pushed, .cannotPush, .outOfSpace, .baseRefused:
            receivedTransfer(message.body, from: from)
        case .scrub(let message):
            scrubber.received(message, from: from)
        case .shards(let message):
            erasure?.received(message, from: from)
        default:
            if from == primary {
                receivedFromPrimary(message.body, from: from)
            } else {
                receivedFromMember(message.body, from: from)
            }
        }
        checkInvariants()
    }

    /// Handles a message from the primary.
    private func receivedFromPrimary(_ body: PGMessage.Body, from: OSDID) {
        switch body {
        case .scan(let after, let limit): replyToScan(after: after, limit: limit, to: from)
        case .backfillProgress(let object, let missingItems): recordBackfillProgress(object, except: missingItems)
        case .backfilled(let missingItems): completeBackfill(except: missingItems, primary: from)
        case .reserve: host.requestReservation(.beingBackfilled, for: slot)
        case .started(let epoch): if epoch == interval { recordLastEpochStarted() }
        case .clean(let epoch): if epoch == interval { recordLastEpochClean() }
        case .committed(let confirmation): unconfirmed.confirm(confirmation)
        case .remove: startRemoval()
        default: break
        }
    }

    /// Handles a member's message to the primary.
    private func receivedFromMember(_ body: PGMessage.Body, from: OSDID) {
        guard isPrimary else { return }
        switch body {
        case .scanned(let objects, let more): receivedScan(objects, more: more, from: from)
        case .backfillStored: backfillStored(by: from)
        case .writeRefused(let version): writeRefused(version, by: from)
        case .queryCommitted: confirmWrites(to: from)
        case .readFailed(let object): replicaFailedToRead(object)
        case .reserved(let isGranted): receivedReservation(isGranted, from: from)
        default: break
        }
    }

    /// The session to a member was reset. Messages in flight in both directions are lost, so everything outstanding is
    /// resent. Members recognize duplicates.
    public func sessionReset(with osd: OSDID) {
        switch phase {
        case .gettingInfo, .blocked, .awaitingActing, .gettingAuthority, .gettingLogs, .waitingUpThru: startPeering()
        case .activating:
            // Restart peering instead of resending. The member may already have activated and trimmed its log, and
            // would then be unable to apply the same activation again.
            if peering.awaiting.contains(osd) { startPeering() }
        case .peered, .leasing, .active:
            erasure?.sessionReset(with: osd)
            salvager.repeatCopySearches(to: osd)
            guard others.contains(osd) || recovery.isPulling(from: osd) else { break }
            if phase == .active, members.contains(osd) { send(.started(interval), to: osd) }
            resendWrites(to: osd)
            recoveryPeersChanged(reset: osd)
            if members.contains(osd) { scrubber.resendScrubMessages(to: osd) }
        case .stray:
            if osd == primary { announceStray() }
        case .replica, .settling: break
        }
    }

    // MARK: Helpers

    func enter(_ next: PGPhase) {
        precondition(phase.mayBecome(next), "group \(id) goes from \(phase) to \(next)")
        phase = next
    }

    func send(_ body: PGMessage.Body, to osd: OSDID) {
        precondition(osd != me, "group \(id) sends to itself")
        host.send(PGMessage(group: id, interval: interval, body: body), to: osd)
    }

    func commit(_ transaction: Transaction, _ purpose: CommitPurpose) {
        // A replica's reads are not ordered with incoming changes.
        if !reads.isEmpty, !isPrimary {
            for operation in transaction.operations { operation.object.map(invalidateReads) }
        }
        commits.append(purpose)
        host.commit(transaction, for: slot)
    }

    /// Checks the cheap invariants, which hold after every event.
    func checkInvariants() {
        copy.checkInvariants()
        precondition(
            phase != .active || (isPrimary && info.isComplete), "PG \(id) serves from an incomplete copy: \(info)")
    }
}
