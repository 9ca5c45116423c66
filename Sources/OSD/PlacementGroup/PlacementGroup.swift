import ClusterMap
import DequeModule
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
///
/// This type passes each event to the component that owns the state for it. No component refers to this type.
public final class PlacementGroup<Host: PGHost>: PGComponent<Host>, ChangesStatus, ChangesCopy, UsesCounter,
    ReadsPeering, UsesPeerer, UsesExecutor, UsesWatches, ReadsRecovery, UsesRecoverer, ReadsBackfills, UsesBackfiller,
    UsesResolver, UsesSender, UsesReceiver, ReadsDamage, UsesScrubber, UsesSalvager, UsesTrimmer, UsesErasure
{
    /// False while the OSD catches up on past maps. The phase is then `stray`.
    public private(set) var hasStarted = false
    /// Messages queued behind a write that waits for the store to load data. That write is the first element.
    private var backlog: Deque<(from: OSDID, message: PGMessage)> = []
    /// False from the start of an event until `checkInvariants`.
    private var isChecked = false
    private let components: PGContext<Host>
    let keeper: CopyKeeper<Host>, replicator: Replicator<Host>, scheduler: RequestScheduler<Host>
    private let reader: ObjectReader<Host>, replica: Replica<Host>

    /// Loads the PG from the store; everything else begins with the first call of `begin`.
    public init(id: PGID, slot: PGSlot, pool: Pool, intervals: IntervalHistory, host: Host) {
        components = PGContext(id: id, slot: slot, pool: pool, intervals: intervals, host: host)
        (keeper, replicator, scheduler) = (components.keeper, components.replicator, components.scheduler)
        (reader, replica) = (components.reader, components.replica)
        super.init(components)
        load()
    }

    deinit { components.releaseComponents() }

    /// Loads the PG from the store. If it cannot be read, the store is broken and the OSD stops.
    private func load() {
        do {
            guard try copy.load(from: { host.pgKeys(id, from: $0, to: $1) }) else { return }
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
        status.intervals.forget(before: info.historyLastEpochClean)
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

    /// True for a stray that has no data, expects none, and has no transaction in flight.
    public var isEmptyStray: Bool { keeper.isEmptyStray }
    /// False while this OSD or a member is full, or the pool is at its quota.
    public var hasSpace: Bool { replicator.hasSpace }
    /// Bytes that unfinished pushes may still write here.
    public var arrivingBytes: Int { copy.arriving.values.reduce(0, +) }

    // MARK: Maps

    /// Starts the PG in the current interval. Called once, when the OSD has the newest map. The objects in `damaged`
    /// have data that the store cannot verify: they count as missing, and peering reports that.
    public func begin(damaged: [ObjectID] = []) {
        precondition(!hasStarted, "group \(id) begins twice")
        hasStarted = true
        // The OSD has processed past epochs since the PG was loaded. Without this call, every startup would wait for
        // primaries that were replaced long ago.
        status.intervals.forget(before: info.historyLastEpochClean)
        keeper.storeRange()
        for object in damaged where range.contains(object) { keeper.recordLostData(of: object) }
        enterInterval()
    }

    /// Advances to the next epoch. The caller must give every epoch that moves the PG, in order; before `begin`,
    /// past epochs.
    ///
    /// - Parameter upThru: `up_thru` of the placement's primary in that epoch's map.
    public func advance(to epoch: Epoch, pool: Pool, placement: OSDMap.Placement, upThru: Epoch) {
        let covered = range
        status.range = ObjectRange(of: id, in: pool)
        if range != covered { counter.reset() }
        let isNew = status.intervals.advance(to: epoch, of: id, pool: pool, placement: placement, upThru: upThru)
        status.snapshots = pool.snapshots
        if hasStarted { isNew ? enterInterval() : mapChanged() }
    }

    /// Advances to an epoch that does not move the PG, with the pool's snapshots and the `up_thru` of the PG's
    /// primary in that epoch's map. Before `begin`, epochs in which no PG moves may be left out.
    public func advance(snapshots: PoolSnapshots?, upThru: Epoch) {
        status.intervals.extend(upThru: upThru)
        status.snapshots = snapshots
        if hasStarted { mapChanged() }
    }

    /// Handles a new map that does not change the interval.
    private func mapChanged() {
        isChecked = false
        switch phase {
        case .gettingInfo, .blocked, .awaitingActing, .gettingAuthority, .gettingLogs: peerer.startPeering()
        case .waitingUpThru: peerer.activateAfterUpThru()
        case .peered, .leasing, .active:
            recoverer.recoveryPeersChanged()
            trimmer.continueTrimming()
            erasure?.mapChanged()
            peerer.repeerIfUnfoundMayResolve()
        default: break
        }
    }

    /// Records that the next map declares an OSD's disk permanently gone: removed, replaced, or lost.
    public func forgetWitness(_ osd: OSDID) {
        status.intervals.forgetWitness(osd)
        peerer.recordLostOSD(osd)
    }

    /// Records that the next map marks an OSD up with an older copy of its disk.
    public func markRolledBack(_ osd: OSDID) { status.intervals.markRolledBack(osd) }

    /// Records that the maps of these epochs are lost, so any of `osds` may have writes from that time. Returns false
    /// if the PG was split or merged during these epochs, so that this copy does not match the PG in the maps. Call
    /// this before `begin`.
    public func lose(_ epochs: ClosedRange<Epoch>, among osds: [OSDID]) -> Bool {
        assert(!hasStarted)
        if info.historyLastEpochClean <= epochs.upperBound { status.intervals.lose(epochs, among: osds) }
        guard !info.isEmpty, epochs.contains(info.cutAt) else { return true }
        let stored = host.pgKeys(id, from: ObjectRange.groupKey, to: PGKeys.info, limit: 1)
        return stored.allSatisfy { $0.value == range.encoded }
    }

    /// The pool was deleted: removes the local PG now, or in `begin` if the OSD is still catching up on old maps.
    public func poolDeleted() {
        status.intervals.markPGRemoved()
        keeper.ignorePendingCommits()
        keeper.endRemoval()
        if hasStarted { enterInterval() }
    }

    /// A new interval begins: drops the state of the previous one; a primary begins to peer.
    func enterInterval() {
        isChecked = false
        assert(hasStarted)
        recoverer.cancelRecovery()
        scrubber.cancel()
        salvager.cancel()
        trimmer.cancel()
        counter.cancel()
        host.requestActing(nil, for: id)
        receiver.cancel()
        if acting.contains(me) || up.contains(me) { keeper.endRemoval() }
        backlog.removeAll()
        replica.cancel()
        replicator.cancel()
        scheduler.cancel()
        executor.cancel()
        reader.cancel()
        watches.cancel()
        peerer.beginInterval()
        checkCopy()
    }

    // MARK: Clients

    /// Handles a client's request on the primary.
    public func request(_ request: OperationRequest, from client: SessionID) {
        isChecked = false
        precondition(isPrimary, "group \(id): \(me) is not the primary of \(acting)")
        if case .administer(let command)? = request.steps.first { return executeAdminCommand(command, request, client) }
        scheduler.submit(request, from: client)
    }

    /// Handles a client's request with `isForReplica`. The OSD's map is at least as new as the client's.
    @discardableResult
    public func readAsReplica(_ request: OperationRequest, from client: SessionID) -> ReplicaReadStart {
        isChecked = false
        return replica.startRead(request, from: client)
    }

    /// Reports the client of each waiting request, and how many bytes the request carries.
    public func reportWaitingRequests(_ count: (SessionID, Int) -> Void) {
        scheduler.requests.forEachWaiting { count($0.client, $0.request.carried) }
    }

    /// Call this after leases may have been granted or renewed.
    public func leasesRenewed() {
        isChecked = false
        scheduler.leasesRenewed()
    }

    /// Stops using the read leases, because the OSD is leaving.
    public func dropLease() { scheduler.dropLease() }

    // MARK: The store

    /// The oldest uncommitted transaction is durable.
    public func committed() {
        isChecked = false
        switch keeper.takeOldestCommit() {
        case .write(let version, let writtenIn):
            guard writtenIn == interval else { break }
            copy.markCommitted(through: version)
            if phase == .active { replicator.memberCommitted(me, version, isFull: false) }
        case .replica(let version, let writtenIn, let primary):
            guard writtenIn == interval else { break }
            copy.markCommitted(through: version)
            send(.replicated(version, isFull: host.isFull), to: primary)
        case .activation(let activatedIn, let primary):
            guard activatedIn == interval else { break }
            copy.markCommitted(through: info.lastUpdate)
            if primary == me {
                peerer.activationStored(by: me, isFull: false)
            } else {
                send(.activated(isFull: host.isFull), to: primary)
            }
        case .partStored(let object, let storedIn, let from):
            if storedIn == interval { sender.acknowledgePart(object, to: from) }
        case .objectStored(let object, let version, let storedIn, let from):
            guard storedIn == interval else { break }
            isPrimary ? recoverer.pullStored(object, version) : send(.pushed(object, version), to: from)
        case .backfillStored(let storedIn, let primary):
            guard storedIn == interval else { break }
            send(.backfillStored, to: primary)
        case .removal: keeper.removalStored()
        case .unawaited: break
        }
        if keeper.commits.isEmpty { resumePeeringAfterCommits() }
    }

    /// Everything handed to the store is durable: peering may continue.
    private func resumePeeringAfterCommits() {
        if phase == .settling { peerer.startPeering() }
        for (from, message) in peerer.takeDeferredQueries() { received(message, from: from) }
    }

    /// A data read has ended.
    public func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) {
        isChecked = false
        reader.readCompleted(number, outcome)
    }

    /// Continues the work that waited for a load.
    public func loadCompleted(_ number: UInt32) {
        isChecked = false
        switch reader.endLoad(number) {
        case .load(let request, let client)?: scheduler.restartRequest(request, client)
        case .changes(var execution)?: executor.continueWrite(&execution)
        case .replica(let request, let client)?: readAsReplica(request, from: client)
        case .backlog?: continueBacklog()
        case .resume(let resume)?: resume()
        default:
            // The load belongs to an older interval, so nothing waits for it.
            break
        }
    }

    // MARK: Other members

    /// A message from another member. The OSD has made sure that its own map is at least as new as the sender's
    /// interval.
    public func received(_ message: PGMessage, from: OSDID) {
        isChecked = false
        precondition(message.group == id, "message for group \(message.group) given to \(id)")
        guard message.interval == interval else { return }
        guard backlog.isEmpty, loadData(for: message) else { return backlog.append((from, message)) }
        handle(message, from: from)
    }

    /// True if the message can be handled now. Otherwise it waits for a load, at the front of the backlog.
    private func loadData(for message: PGMessage) -> Bool {
        switch message.body {
        case .replicate(_, let transaction, _), .replicateTogether(_, let transaction, _):
            reader.ensureLoaded(.operations(transaction.operations), for: .backlog)
        case .flatWrite(let write):
            reader.ensureLoaded(
                .write(write.change.object, offset: write.change.offset, length: UInt64(write.change.data.count)),
                for: .backlog)
        case .push(let part) where host.compresses(id.pool):
            reader.ensureLoaded(.recovery(part.dataOperations), for: .backlog)
        default: true
        }
    }

    private func continueBacklog() {
        while let (from, message) = backlog.first, loadData(for: message) {
            backlog.removeFirst()
            handle(message, from: from)
        }
    }

    private func handle(_ message: PGMessage, from: OSDID) {
        assert(message.interval == interval)
        switch message.body {
        case .replicate(let entry, let operations, let trimTo):
            replica.applyReplicatedWrite(CollectionOfOne(entry), operations, trimTo: trimTo, from: from)
        case .replicateTogether(let entries, let operations, let trimTo):
            replica.applyReplicatedWrite(entries, operations, trimTo: trimTo, from: from)
        case .flatWrite(let write):
            replica.applyReplicatedFlatWrite(write, from: from)
        case .replicated(let version, let isFull):
            if phase == .active { replicator.memberCommitted(from, version, isFull: isFull) }
        case .queryInfo, .queryLog:
            if from == primary { peerer.replyToQuery(message, to: from) }
        case .info(let info, let leases):
            peerer.receivedInfo(info, leases, from: from)
        case .log(let info, let entries, let missing):
            peerer.receivedLog(info, entries, missing, from: from)
        case .activate(let activation):
            if from == primary, case .replica = phase { peerer.activate(activation, primary: from) }
        case .activated(let isFull):
            peerer.activationStored(by: from, isFull: isFull)
        case .pull(let object, let need, let isOnlyCopy, let options):
            guard from == primary, range.contains(object) else { break }
            sender.startPush(of: object, at: need, isOnlyCopy: isOnlyCopy, options: options, to: from)
        case .push(let part): if range.contains(part.object) { receiver.storeReceivedPart(part, from: from) }
        case .partStored(let object): sender.handlePartAck(PushKey(target: from, object: object))
        case .pushed(let object, let version): recoverer.pushStored(object, version, by: from)
        case .cannotPush(let object, _): recoverer.pullFailed(object, from: from)
        case .outOfSpace(let object): recoverer.pushRefused(PushKey(target: from, object: object))
        case .baseRefused(let object, let base): recoverer.baseRefused(object.at(base), for: object, by: from)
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
        checkCopy()
    }

    /// Handles a message from the primary.
    private func receivedFromPrimary(_ body: PGMessage.Body, from: OSDID) {
        switch body {
        case .scan(let after, let limit): backfiller.replyToScan(after: after, limit: limit, to: from)
        case .backfillProgress(let object, let missingItems):
            receiver.recordBackfillProgress(object, except: missingItems)
        case .backfilled(let missingItems): receiver.completeBackfill(except: missingItems, primary: from)
        case .reserve: host.requestReservation(.beingBackfilled, for: slot)
        case .started(let epoch): if epoch == interval { peerer.recordLastEpochStarted() }
        case .clean(let epoch): if epoch == interval { peerer.recordLastEpochClean() }
        case .committed(let confirmation): replica.confirm(confirmation)
        case .remove: keeper.startRemoval()
        default: break
        }
    }

    /// Handles a member's message to the primary.
    private func receivedFromMember(_ body: PGMessage.Body, from: OSDID) {
        guard isPrimary else { return }
        switch body {
        case .scanned(let objects, let more): backfiller.receivedScan(objects, more: more, from: from)
        case .backfillStored: backfiller.backfillStored(by: from)
        case .writeRefused(let version): replicator.writeRefused(version, by: from)
        case .queryCommitted: replicator.confirmWrites(to: from)
        case .readFailed(let object): recoverer.replicaFailedToRead(object)
        case .reserved(let isGranted): backfiller.receivedReservation(isGranted, from: from)
        default: break
        }
    }

    /// The session to a member was reset. Messages in flight in both directions are lost, so everything outstanding is
    /// resent. Members recognize duplicates.
    public func sessionReset(with osd: OSDID) {
        isChecked = false
        switch phase {
        case .gettingInfo, .blocked, .awaitingActing, .gettingAuthority, .gettingLogs, .waitingUpThru:
            peerer.startPeering()
        case .activating:
            // Restart peering instead of resending. The member may already have activated and trimmed its log, and
            // would then be unable to apply the same activation again.
            if peering.awaiting.contains(osd) { peerer.startPeering() }
        case .peered, .leasing, .active:
            erasure?.sessionReset(with: osd)
            salvager.repeatCopySearches(to: osd)
            guard others.contains(osd) || recovery.isPulling(from: osd) else { break }
            if phase == .active, members.contains(osd) { send(.started(interval), to: osd) }
            replicator.resendWrites(to: osd)
            recoverer.recoveryPeersChanged(reset: osd)
            if members.contains(osd) { scrubber.resendScrubMessages(to: osd) }
        case .stray:
            if osd == primary { peerer.announceStray() }
        case .replica, .settling: break
        }
    }

    /// Handles an OSD's unsolicited report of whether it is full. A removal in another PG may have freed space. Without
    /// this report, a write here would have to be refused first to find that out.
    public func handleFullness(from osd: OSDID, isFull: Bool) {
        isChecked = false
        replicator.handleFullness(from: osd, isFull: isFull)
    }

    // MARK: Time and reservations

    /// Call this every second or so: repeats messages that may have been lost.
    public func tick() {
        isChecked = false
        if phase == .stray {
            info.lastBackfill == .nothing && info.lastUpdate == .zero ? keeper.startRemoval() : peerer.announceStray()
            keeper.removeKeysOfEmptyStray()
        }
        replica.tick()
        if recoverer.isClean, info.historyLastEpochClean < interval { peerer.becomeClean() }
        if isPrimary {
            peerer.repeerIfUnfoundMayResolve()
            scrubber.tick()
            replicator.sampleLogHead()
            erasure?.tick()
            salvager.tick()
            recoverer.tick()
        }
        trimmer.continueTrimming()
    }

    /// Call this several times a second: service begins when older leases have ended.
    public func leaseTick() {
        isChecked = false
        peerer.beginServiceIfLeasesExpired()
    }

    /// Call this several times a second: expires watches, notifications and postponed writes.
    public func watchTick() {
        isChecked = false
        executor.expirePostponedWrites()
        watches.tick()
    }

    /// The OSD grants this PG a reservation of this kind.
    public func reservationGranted(_ kind: ReservationKind) {
        isChecked = false
        switch kind {
        case .scrubbing, .beingScrubbed: scrubber.scrubReservationGranted(kind)
        case .removing: keeper.continueRemoval()
        case .backfilling: backfiller.reservationGranted()
        case .beingBackfilled: receiver.reservationGranted()
        }
    }

    /// Continues recovery when the OSD has a free recovery slot.
    public func recoveryMayResume() {
        isChecked = false
        recoverer.continueRecovery()
        erasure?.recoveryMayResume()
        trimmer.continueTrimming()
    }

    /// Runs a scrub step when the OSD has time.
    public func scrubMayResume() {
        isChecked = false
        counter.continueCountingObjects()
        scrubber.resume()
    }

    /// A pause is over.
    public func pauseEnded(_ number: UInt32) {
        isChecked = false
        if let erasure, erasure.pauseEnded(number) { return }
        if scrubber.endPause(number) { return scrubMayResume() }
        sender.endPause(number)
        trimmer.endPause(number)
        keeper.endPause(number)
    }

    // MARK: Invariants

    /// Checks the invariants that are cheap enough for the package.
    private func checkCopy() {
        copy.checkInvariants()
        precondition(
            phase != .active || (isPrimary && info.isComplete), "PG \(id) serves from an incomplete copy: \(info)")
    }

    /// Checks the invariants of all components, unless no event has come since. Simulations call this between events.
    public func checkInvariants() {
        guard !isChecked else { return }
        isChecked = true
        checkCopy()
        assert(hasStarted || phase == .stray)
        assert(!hasStarted || (phase == .stray) == !(acting.contains(me) || up.contains(me)))
        assert(backlog.isEmpty || reader.hasPendingReads, "PG \(id): no load will continue the backlog")
        keeper.checkInvariants()
        peerer.checkInvariants()
        scheduler.checkInvariants()
        replicator.checkInvariants()
        recoverer.checkInvariants()
        backfiller.checkInvariants()
        sender.checkInvariants()
        resolver.checkInvariants()
        scrubber.checkInvariants()
        trimmer.checkInvariants()
    }
}
