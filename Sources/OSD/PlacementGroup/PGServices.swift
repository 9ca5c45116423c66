import ClusterMap
import Protocol
import Storage
import Wire

/// All that a component may ask of its PG. It can read these facts and request these actions, but cannot change the
/// PG's state directly. `PlacementGroup` documents the members of the same names.
///
/// An action may call back into the component before it returns. This is a struct, not a protocol, so that every call
/// is direct and is specialised for the host.
struct PGServices<Host: PGHost> {
    /// The PG owns its components, and outlives them.
    private unowned(unsafe) let pg: PlacementGroup<Host>

    init(_ pg: PlacementGroup<Host>) { self.pg = pg }

    var host: Host { pg.host }
    var store: StoreView<Host> { pg.store }
    var scrubber: Scrubber<Host> { pg.scrubber }
    var salvager: Salvager<Host> { pg.salvager }
    var erasure: ErasureBackend<Host>? { pg.erasure }

    // MARK: Placement

    var id: PGID { pg.id }
    var slot: PGSlot { pg.slot }
    var range: ObjectRange { pg.range }
    var me: OSDID { pg.me }
    var interval: Epoch { pg.interval }
    var primary: OSDID? { pg.primary }
    var acting: [OSDID] { pg.acting }
    var up: [OSDID] { pg.up }
    var members: [Member] { pg.members }
    var others: [OSDID] { pg.others }
    /// The OSD for each shard position; `.none` where there is none, or it is down. Empty in a replicated pool.
    var shardHolders: [OSDID] { pg.intervals.current.shardHolders }
    /// Nil if the PG has been clean in this interval.
    var shardHoldersWhenLastClean: [OSDID]? { pg.intervals.past.first?.shardHolders }
    var formerShardHolders: [OSDID] { Array(pg.intervals.formerShardHolders.keys) }

    // MARK: State

    var phase: PGPhase { pg.phase }
    var isPrimary: Bool { pg.isPrimary }
    var isActivated: Bool { pg.isActivated }
    var isClean: Bool { pg.isClean }
    var isPausedForMerge: Bool { pg.isPausedForMerge }
    var isFull: Bool { pg.isFull }
    var hasFullMember: Bool { pg.hasFullMember }
    var hasSpace: Bool { pg.hasSpace }

    func estimatedObjects(after reached: ObjectID?, of objects: UInt64) -> UInt64 {
        pg.estimatedObjects(after: reached, of: objects)
    }

    // MARK: Messages and the store

    func send(_ body: PGMessage.Body, to osd: OSDID) { pg.send(body, to: osd) }
    func nextSerial() -> UInt32 { pg.nextSerial() }
    func newRead(_ read: PendingRead) -> UInt32 { pg.registerRead(read) }
    func load(_ need: StoreNeed, for purpose: @autoclosure () -> PendingRead.Purpose) -> Bool {
        pg.ensureLoaded(need, for: purpose())
    }
    func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) { pg.readCompleted(number, outcome) }
    func readCompleted(_ number: UInt32, pieces: [Bytes]) { pg.readCompleted(number, pieces: pieces) }
    func restartRead(_ number: UInt32) { pg.restartRead(number) }
    func invalidateReads(of object: ObjectID) { pg.invalidateReads(of: object) }

    /// Stores keys of the PG on this member only. Nothing waits for the commit.
    func commit(_ transaction: Transaction) { pg.commit(transaction, .unawaited) }

    // MARK: Client requests

    /// True while requests wait for the PG as a whole.
    var hasEarlyRequests: Bool { !pg.requests.early.isEmpty }

    func waitingRequests(for head: ObjectID, limit: Int) -> [OperationRequest] {
        pg.requests.waitingRequests(for: head).prefix(limit).map { $0.request }
    }
    func isHeld(_ head: ObjectID) -> Bool { pg.requests.isHeld(head) }
    func isAwaited(_ head: ObjectID) -> Bool { pg.requests.hasWaitingRequests(head) }
    func isFenced(_ request: OperationRequest) -> Bool { pg.isFenced(request) }
    func isBeingRenewed(_ key: WatchKey) -> Bool { pg.isBeingRenewed(key) }
    func hold(_ object: ObjectID) { pg.hold(object) }
    func unhold(_ object: ObjectID) { pg.releaseHold(object) }
    func wake(_ object: ObjectID) { pg.resumeWaitingRequests(object) }
    func wakeRequests(in window: ScrubWindow) { pg.wakeRequests(in: window) }
    func continueWrite(_ execution: inout Execution) { pg.continueWrite(&execution) }
    func restartWrite(_ execution: Execution) { pg.restartRequest(execution.request, execution.client) }
    func endRead(_ request: OperationRequest) { pg.endRead(request) }
    func sendReply(_ request: OperationRequest, _ client: SessionID, errno: Int32 = 0, outputs: [Bytes] = []) {
        pg.sendReply(request, client, errno: errno, outputs: outputs)
    }

    // MARK: Internal writes

    var log: PGLog { pg.log }
    var leastCommitted: Version { pg.leastCommitted }
    var lastUpdate: Version { pg.info.lastUpdate }
    var writesInFlight: Int { pg.writes.count }

    func nextVersion(after others: Int = 0) -> Version { pg.nextVersion(after: others) }
    func newestWrite(to window: ScrubWindow) -> Version { pg.newestWrite(to: window) }
    func mayChange(_ version: ObjectID) -> Bool { pg.canWriteInternally(version) }
    func mayUpdateWatchers(of object: ObjectID) -> Bool { pg.mayUpdateWatchers(of: object) }
    func setInfo(of object: ObjectID, _ flags: ObjectFlags, _ changes: inout VersionChanges, modified: UInt64? = nil) {
        pg.setInfo(of: object, flags, &changes, modified: modified)
    }
    func submitSalvage(_ operations: [Transaction.Operation], of object: ObjectID) -> Bool {
        pg.submitSalvage(operations, of: object)
    }

    /// Replicates changes that no client has asked for. `kind`, `object` and `prior` describe the last log entry.
    func submitInternalWrite(_ changes: VersionChanges, _ kind: LogEntry.Kind, of object: ObjectID, prior: Version) {
        pg.logAndReplicate(
            changes.operations, kind: kind, prior: prior, outputs: [], errno: 0, for: internalRequest(on: object.head),
            from: SessionID(0), object: object, after: changes.entries)
    }

    /// Replicates a draft that no client has asked for.
    func submitInternalWrite(_ draft: inout ObjectDraft, before: ObjectInfo) {
        pg.submitDraft(&draft, before: before, internalRequest(on: draft.object), SessionID(0))
    }

    private func internalRequest(on object: ObjectID) -> OperationRequest {
        OperationRequest(id: .none, epoch: interval, group: id, object: object, steps: [])
    }

    // MARK: Snapshots

    var snapshots: PoolSnapshots? { pg.snapshots }
    var mayTrimSnapshots: Bool { pg.mayTrimSnapshots }

    func isRemoved(_ snap: SnapID) -> Bool { pg.isRemoved(snap) }
    func mayTrim(_ clone: ObjectID) -> Bool { pg.mayTrim(clone) }
    func decodeIndexKey(by key: Bytes) -> (snap: SnapID, clone: ObjectID) { pg.decodeIndexKey(by: key) }
    func removalFromIndex(of clone: ObjectID, _ snap: SnapID) -> Transaction.Operation {
        pg.removalFromIndex(of: clone, snap)
    }
    func restoreSharing(of version: ObjectID) { pg.sharing.restore(of: version) }

    // MARK: Recovery

    var missing: MissingSet { pg.missing }
    var copiesNeeded: Int { pg.copiesNeeded }
    var isRecovering: Bool { pg.recovery.isWorking }
    /// True while recovery or a backfill waits for space.
    var isRecoveryTooFull: Bool { pg.recovery.awaitsSpace || !pg.backfills.full.isEmpty }

    func lacksSpace(for object: ObjectID, on osd: OSDID) -> Bool { pg.recovery.lacksSpace(for: object, on: osd) }
    func isSearchExhausted(for object: ObjectID) -> Bool { pg.recovery.unfound.isSearchExhausted(object) }
    func rechooseActingSet() { pg.rechooseActingSet() }
    func isMissingOnAnyMember(_ object: ObjectID) -> Bool { pg.isMissingOnAnyMember(object) }
    func isSettled(_ head: ObjectID) -> Bool { pg.isLayoutDurable(head) }
    func absentHolders(since epoch: Epoch) -> [OSDID] { pg.absentHolders(since: epoch) }
    func continueRecovery() { pg.continueRecovery() }
    func handOverPrimaryRole() { pg.handOverPrimaryRole() }
    func becomeClean() { pg.becomeClean() }
    func removeUnfound(_ version: ObjectID) -> Bool { pg.removeUnfound(version) }

    // MARK: Scrub and repair

    func comparedOSDs(of window: ScrubWindow) -> [OSDID] { pg.comparedOSDs(of: window) }
    func replaceCopies(_ osds: [OSDID], of object: ObjectID, need: Version, bad: Set<OSDID>, afterDeepScrub: Bool) {
        pg.replaceCopies(osds, of: object, need: need, bad: bad, afterDeepScrub: afterDeepScrub)
    }
    func markCorrupt(_ missingItem: MissingObject) { pg.markCorrupt(missingItem) }
    func retryPush(of object: ObjectID, isReadable: Bool) { pg.retryPush(of: object, isReadable: isReadable) }
    func patchLocalCopy(of object: ObjectID, with transaction: Transaction) -> Bool {
        pg.patchLocalCopy(of: object, with: transaction)
    }
    func startCountingObjects() { pg.startCountingObjects() }
    func resumeScrub(afterPause number: UInt32) { pg.transfers.pause(.scrub, number) }
}
