import ClusterMap
import Protocol
import Storage
import Wire

/// Everything that an erasure-coded PG does beyond replication. A replicated PG has no backend.
///
/// The PG replicates each object's metadata and overlay as usual. The backend owns all state for shards, and the PG
/// reaches it only through the hooks below. The backend never changes the log or a copy itself: it submits writes
/// through `Replicator`. Its state is only in memory, and a shard scan restores it after each activation.
///
/// | term | meaning |
/// |---|---|
/// | base | an immutable, encoded state of an object's data: k data shards and m parity shards |
/// | overlay | the blocks that were written since the base was made; they are replicated |
/// | layout | an attribute that says for each block whether it is in the overlay, in the base, or a hole |
/// | fold | encodes the overlay and the old base into a new base |
/// | shard holder | the OSD to which the map assigns a shard position |
final class ErasureBackend<Host: PGHost>: PGComponent<Host>, UsesScheduler, UsesReader, UsesReplicator, UsesRecoverer,
    UsesScrubber
{
    private let parts: ErasureParts<Host>

    init(_ context: PGContext<Host>, scheme: ErasureScheme) {
        parts = ErasureParts(context, scheme: scheme)
        super.init(context)
    }

    var scheme: ErasureScheme { parts.scheme }

    // MARK: Peering and recovery

    /// All members have stored the interval's history.
    func activated() { parts.scanner.beginPass() }

    /// Called when the PG is active and no replica has missing objects left.
    func copiesRecovered() { parts.scanner.expeditePass() }

    /// Handles a new map within the same interval. A former shard holder may have been marked up or down.
    func mapChanged() {
        parts.client.endUnansweredCalls()
        parts.scanner.retrySoon()
    }

    func sessionReset(with osd: OSDID) { parts.client.resendShardRequests(to: osd) }

    func received(_ message: ShardMessage, from osd: OSDID) {
        guard isActivated else { return }
        switch message {
        case .reply(let number, let reply):
            parts.client.received(reply, number: number, from: osd)
        case .stray where !shardHolders.contains(osd):
            if parts.client.addStray(osd) {
                parts.scanner.requestPass()
            } else if recoverer.isClean {
                parts.scanner.requestPassIfIdle()
            }
        case .stray, .request: break
        }
    }

    /// Call this every second on the primary.
    func tick() {
        guard isActivated else { return }
        parts.client.endUnansweredCalls()
        parts.reader.restartStalledReads()
        parts.writer.endUnusedChains()
        parts.scanner.tick()
        parts.folds.tick()
        parts.folds.retryDelayedWrites()
        parts.writer.retryRefusedOverwrites()
    }

    /// The OSD has a free recovery slot.
    func recoveryMayResume() { parts.scanner.continueShardJobs() }

    /// Continues the work that waited for this pause. False if the pause is not the backend's.
    func pauseEnded(_ number: UInt32) -> Bool { parts.scanner.endPause(number) || parts.folds.endPause(number) }

    /// How many idle objects are due for a fold.
    var foldBacklog: Int { parts.folds.backlog }

    /// Cancels all shard operations and frees their recovery and fold slots. Their completions are not called.
    func cancel() {
        parts.scanner.cancel()
        parts.folds.cancel()
        parts.client.cancel()
        parts.reader.cancel()
        parts.bases.forgetTrackedBases()
        parts.writer.cancel()
    }

    // MARK: Requests

    /// True if the write must wait for a fold or space. The backend later wakes the requests that wait for the object.
    func mustDelay(_ request: OperationRequest) -> Bool {
        parts.folds.mustWaitForFolds(request) || parts.writer.mustWaitForSpace(request)
    }

    /// The write has found no space. True if it must begin again, and wait for folds.
    func beginSpaceWait(_ request: OperationRequest) -> Bool {
        !parts.writer.hasGivenUp(on: request.object) && parts.folds.beginSpaceWait(request)
    }

    /// A request has begun to wait for the object.
    func requestQueued(for head: ObjectID) { parts.writer.storeBasesAhead(of: head) }

    /// A request has ended its use of the object. Call this before waiting requests begin.
    func objectReleased(_ head: ObjectID) {
        guard !scheduler.requests.isHeld(head) else { return }
        parts.bases.releaseDirectWriteBase(of: head)
        parts.writer.endUnusedChain(of: head)
        parts.folds.continueFold(of: head)
    }

    /// Reads data at the client's offsets, and completes or restarts the PG's pending read with this number.
    func read(_ object: ObjectID, _ layout: ObjectLayout, offset: UInt64, length: Int, number: UInt32) {
        parts.reader.read(object, layout, offset: offset, length: length, number: number)
    }

    /// Called before a change to the local copy invalidates reads in progress. Cancels the object's fold.
    func readsInvalidated(of object: ObjectID) { parts.folds.cancelFold(of: object) }

    /// Translates a finished draft into changes to the overlay and layout. Throws `DraftNeed` if a prerequisite is
    /// missing.
    func prepareWrite(_ execution: inout Execution) throws(DraftNeed) {
        try parts.writer.translateToOverlayOperations(&execution)
    }

    /// Stores the base that `prepareWrite` has asked for, and then continues the write.
    func storeBaseAndResumeWrite(_ plan: EncodingPlan, data: Bytes, for execution: Execution) {
        parts.writer.storeDirectBase(plan, data: data, for: execution)
    }

    /// The layouts that a write may change. Pass them to `layoutsChanged` once it is applied.
    func layouts(before entries: [LogEntry]) -> [(object: ObjectID, summary: ObjectLayout.Summary?)] {
        entries.map { ($0.object, store.layoutSummary(of: $0.object)) }
    }

    /// After a write, releases the bases that it has replaced, and cancels or schedules folds.
    func layoutsChanged(
        from before: [(object: ObjectID, summary: ObjectLayout.Summary?)], by operations: [Transaction.Operation]
    ) {
        for (object, old) in before {
            let new = store.layoutSummary(of: object)
            if let base = old?.base, base != new?.base { parts.bases.markReleased(base, of: object.head) }
            if old != nil, new == nil || old?.base != new?.base || operations.contains(where: { $0.replaces(object) }) {
                parts.folds.cancelFold(of: object)
            }
            if old?.base != new?.base,
                scrubber.damage.objects[object]?.isOfShards == true || new?.base.map(parts.bases.isSuspect) == true
            {
                parts.scanner.recheckShards(of: object)
            }
            // The object has just got a layout, so its holes may be reused as overlay slots. Restart the reads that use
            // the old offsets.
            if old == nil, new != nil, object.snap == .head { reader.invalidateReads(of: object) }
            if let new, object.snap == .head { parts.folds.recordWrite(to: object, from: old, to: new) }
        }
    }

    /// A member has committed more writes.
    func writesCommitted() { parts.bases.dropReleasedBases() }

    // MARK: Space

    var hasFullShardHolder: Bool { parts.client.hasFullShardHolder }

    /// False if the PG is full, and this overwrite would need overlay slots.
    func mayOverwrite(_ request: OperationRequest) -> Bool {
        !replicator.isFull || store.layoutSummary(of: request.object) == nil
            || parts.writer.mayOverwriteStripes(request)
    }

    /// False if all stripes of the range were encoded after the head's newest clone was made.
    func mayShareStripes(_ range: Range<UInt64>, of head: ObjectID) -> Bool {
        guard let layout = store.layout(of: head), layout.summary.base != nil,
            layout.newestClone == store.snapSet(of: head).clones.last
        else { return true }
        let width = layout.summary.chunkSize * scheme.dataShards
        return !(Int(range.lowerBound) / width...Int(range.upperBound - 1) / width).allSatisfy(
            layout.ownStripes.contains)
    }

    func fullnessReported(by osd: OSDID, isFull: Bool) {
        parts.client.recordFullness(ofShardHolder: osd, isFull: isFull)
    }

    /// True if the OSD had no space to rebuild a lost shard.
    func isAwaitingSpace(_ osd: OSDID) -> Bool { parts.client.isAwaitingSpace(osd) }

    /// True if this replica should refuse writes to the object: its shard is missing, and there is no space to rebuild
    /// the shard. No fold could free the local overlay. The overlay would grow until the OSD is full, which blocks
    /// writes in all its PGs.
    func shouldRefuseOverlayWrites(of object: ObjectID) -> Bool {
        guard !isPrimary, isAlmostFull, acting.count(where: { $0 != me }) >= recoverer.copiesNeeded,
            let position = shardHolders.firstIndex(of: me), let base = store.layoutSummary(of: object.head)?.base
        else { return false }
        return host.size(of: ShardID(object.head, base, position: position).stored) == nil
    }

    /// True if this OSD has no space for rebuilds, or soon will have none. The margin matters on small OSDs, where
    /// rebuilds stop only a few MiB before the OSD is full.
    private var isAlmostFull: Bool {
        !host.acceptsBackfill || !host.mayRecover(Self.overlayMargin, usingReserve: false)
    }

    /// Enough bytes for one object's overlay and one shard.
    private static var overlayMargin: Int { 8 << 20 }

    // MARK: Scrub

    /// Returns true if the shards were already checked for this scrub. Otherwise the scrubber's `shardScanEnded` is
    /// called when a scan has finished.
    func scanShardsIfNeeded(for pass: Scrub.Pass) -> Bool { parts.scanner.scanIfNeeded(for: pass) }

    /// A scrub begins or ends, so earlier checks of shards no longer count.
    func resetScrubProgress() { parts.scanner.endScrub() }

    // MARK: Unfound data

    /// OSDs that may have shards, and are down.
    var downShardHolders: [OSDID] { parts.client.downShardHolders }

    /// The versions that cannot be read because their bases have too few shards.
    var versionsWithoutBase: [ObjectID] { parts.scanner.versionsWithoutBase }

    var hasUnfoundBases: Bool { parts.scanner.hasUnfoundBases }

    func hasUnfoundBase(_ version: ObjectID) -> Bool { parts.scanner.hasUnfoundBase(version) }

    /// Applies `mark_unfound_lost` to `versionsWithoutBase`.
    func giveUpUnfound(_ decision: UnfoundDecision, except salvaged: Set<ObjectID>) -> UnfoundCounts {
        parts.scanner.giveUpVersionsWithoutBase(decision, except: salvaged)
    }

    /// True if the version's base is being searched or replaced, or has unreadable blocks.
    func hasBadBase(_ version: ObjectID) -> Bool { parts.baseSalvager.hasBadBase(version) }

    /// True until it is known which blocks of the version's bad base are readable.
    func isAwaitingBlockSearch(_ version: ObjectID) -> Bool { parts.baseSalvager.isAwaitingBlockSearch(version) }

    /// Queues a search for the unreadable blocks of the version's base.
    func queueBadBlockSearch(of version: ObjectID) { parts.baseSalvager.enqueue(version) }

    /// A version with unreadable blocks was removed, or has another base now.
    func lossResolved() { parts.scanner.retrySoon() }

    func continueSalvage() { parts.baseSalvager.continueBaseSearches() }
    func cancelSalvage() { parts.baseSalvager.cancel() }

    // MARK: Statistics

    /// True if every shard holder that is up is known to have all its shards.
    var hasAllShards: Bool { parts.scanner.isComplete }

    /// True if a shard position has no OSD, or shares its OSD with another position.
    var isUndersized: Bool { !parts.client.hasAllShardHolders }

    var isComplete: Bool { hasAllShards && !isUndersized }

    /// The shards' part of the PG's reported state.
    var state: PGStatistics.State { parts.scanner.stateOfShards }

    /// Turns counts of copies into counts of shards.
    func convertToShardCounts(_ counts: inout PGStatistics.Counts, bytes: VersionBytes) {
        parts.scanner.convertToShardCounts(to: &counts, bytes: bytes)
    }

    var traceSummary: String {
        "shard holders \(shardHolders), \(parts.folds.count) folds, \(parts.scanner.traceSummary)"
    }
}

extension Transaction.Operation {
    fileprivate func replaces(_ object: ObjectID) -> Bool {
        switch self {
        case .remove(object), .clone(_, to: object): true
        default: false
        }
    }
}
