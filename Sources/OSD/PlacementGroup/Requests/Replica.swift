import Protocol
import Storage
import Wire

/// What a replica has done with a read on its arrival.
public enum ReplicaReadStart: Sendable {
    case refused
    case answered
    /// The reply follows in a later event.
    case started
}

/// Applies the primary's writes on another member, and answers the reads of clients on the same host.
///
/// A read returns what the primary would have returned (invariant 8), or is refused at once with EAGAIN. The client
/// then asks the primary.
final class Replica<Host: PGHost>: PGComponent<Host>, ChangesCopy, UsesExecutor, ReadsDamage, UsesErasure {
    /// The writes of this interval that reads must not see yet.
    private var unconfirmed = UnconfirmedWrites()
    private let keeper: CopyKeeper<Host>, reader: ObjectReader<Host>, scheduler: RequestScheduler<Host>

    override init(_ context: PGContext<Host>) {
        (keeper, reader, scheduler) = (context.keeper, context.reader, context.scheduler)
        super.init(context)
    }

    func cancel() { unconfirmed = UnconfirmedWrites() }
    func tick() { unconfirmed.resetQuery() }
    func confirm(_ confirmation: Confirmation) { unconfirmed.confirm(confirmation) }

    // MARK: Writes

    /// Applies a replicated write on a replica.
    @inline(__always)
    func applyReplicatedWrite(
        _ entries: some BidirectionalCollection<LogEntry>, _ operations: Transaction, trimTo: Version, from osd: OSDID
    ) {
        guard checkIsNextInLog(entries, from: osd), let last = entries.last?.version, trimTo <= lastUpdate,
            operations.operations.allSatisfy({ mayApply($0) })
        else { return }
        guard canAcceptWrite(operations, of: entries.last?.object) || !refuseWrite(last, from: osd) else { return }
        for entry in entries where entry.kind != .error {
            unconfirmed.add(entry.version, to: entry.object, span: .whole)
        }
        keeper.apply(operations, entries, trimTo: trimTo, .replica(last, interval: interval, primary: osd))
    }

    /// Applies a flat write on a replica.
    func applyReplicatedFlatWrite(_ write: FlatWrite, from osd: OSDID) {
        let version = write.entry.version
        guard checkIsNextInLog(CollectionOfOne(write.entry), from: osd),
            PGKeys.isLogKey(write.change.logEntry.key, of: version)
        else { return }
        guard host.hasSpace(for: write.change) || !refuseWrite(version, from: osd) else { return }
        let span = ObjectSpan(offset: write.change.offset, length: UInt64(write.change.data.count))
        unconfirmed.add(version, to: write.entry.object, span: span)
        if reader.hasPendingReads { reader.invalidateReads(of: write.entry.object) }
        keeper.apply(write, .replica(version, interval: interval, primary: osd))
    }

    /// True when the primary has sent the entries that continue this replica's log. A repeated write is acknowledged at
    /// once if it is already committed.
    @inline(__always)
    private func checkIsNextInLog(_ entries: some BidirectionalCollection<LogEntry>, from osd: OSDID) -> Bool {
        guard case .replica(activated: true) = phase, osd == primary, let last = entries.last?.version else {
            return false
        }
        if last <= lastUpdate {
            let known = min(last, copy.committedThrough)
            if known == last { send(.replicated(known, isFull: host.isFull), to: osd) }
            return false
        }
        // A gap means that the session was lost in between; the primary will send everything again.
        var counter = lastUpdate.counter
        for entry in entries {
            counter += 1
            guard entry.version.epoch == interval, entry.version.counter == counter, range.contains(entry.object) else {
                return false
            }
        }
        return last.counter < UInt64.max / 2
    }

    /// True for operations that a write may contain: changes to objects of the PG, and to its index of snapshots.
    private func mayApply(_ operation: Transaction.Operation) -> Bool {
        switch operation {
        case .setPGKeys(id, let entries):
            entries.allSatisfy { $0.key >= PGKeys.snapsStart && $0.key < PGKeys.snapsEnd }
        case .removePGKeys(id, let from, let to):
            from >= PGKeys.snapsStart && from < PGKeys.snapsEnd && to <= PGKeys.snapsEnd
        case .clone(let object, let target), .cloneRange(let object, let target, _, _, _):
            range.contains(object) && range.contains(target)
        default:
            operation.object.map { range.contains($0) } ?? false
        }
    }

    /// False if this replica has no space for a write to the object.
    @inline(__always)
    private func canAcceptWrite(_ transaction: Transaction, of object: ObjectID?) -> Bool {
        guard host.hasSpace(for: transaction) else { return false }
        guard let erasure, let object else { return true }
        return transaction.spaceNeeded.bytes == 0 || !erasure.shouldRefuseOverlayWrites(of: object)
    }

    /// Tells the primary that this replica has no space for a write. False if the primary may not understand that.
    private func refuseWrite(_ version: Version, from primary: OSDID) -> Bool {
        assert(!isPrimary && version > lastUpdate)
        guard host.flags.level.supports(.writeRefusals) else { return false }
        send(.writeRefused(version), to: primary)
        return true
    }

    // MARK: Reads

    func startRead(_ request: OperationRequest, from client: SessionID) -> ReplicaReadStart {
        switch verdict(on: request, from: client) {
        case .refuse:
            refuseReplicaRead(request, client)
            return .refused
        case .absent:
            host.occurred(.absentAtReplica)
            scheduler.sendReply(request, client, errno: Errno.noEntry)
            return .answered
        case .awaitLoad:
            return .started
        case .read(let version, let offset, let length, let outputs):
            let read = PendingRead(purpose: .replicaData(request, client, outputs: outputs, version: version.snap))
            host.read(version, offset: offset, length: length, number: reader.registerRead(read), for: slot)
            return .started
        }
    }

    /// The store has read the data, and the object has not changed in the meantime.
    func replicaReadCompleted(
        _ request: OperationRequest, _ client: SessionID, _ outcome: ReadOutcome, of version: SnapID,
        after outputs: [Bytes]
    ) {
        switch outcome {
        case .data(let data):
            host.occurred(version == .head ? .readFromReplica : .cloneReadFromReplica)
            scheduler.sendReply(request, client, outputs: outputs.isEmpty ? [data] : outputs + [data])
        case .failed:
            if let primary { send(.readFailed(request.object.at(version)), to: primary) }
            refuseReplicaRead(request, client)
        }
    }

    func refuseReplicaRead(_ request: OperationRequest, _ client: SessionID) {
        host.occurred(.refusedByReplica)
        scheduler.sendReply(request, client, errno: Errno.tryAgain)
    }

    private enum Verdict {
        case refuse
        /// The whole check runs again after the load.
        case awaitLoad
        /// The object does not exist, or did not exist at the snapshot.
        case absent
        /// The reply has `outputs`, and then this data.
        case read(ObjectID, offset: UInt64, length: Int, outputs: [Bytes])
    }

    /// Decides what the replica may answer. It asks for what a later check needs: the primary's confirmation, and
    /// records from the disk.
    @inline(__always)
    private func verdict(on request: OperationRequest, from client: SessionID) -> Verdict {
        guard let (offset, length) = request.steps.replicaRead, mayAnswer(request) else { return .refuse }
        let head = request.object
        let isCurrent = unconfirmed.hasReceivedWrites(before: request.epoch, received: info.lastUpdate)
        // A write that creates, removes or clones an object overlaps every read of it.
        let isConfirmed = !unconfirmed.mayOverlap(request.span, of: head) || isRuleDisabled(.confirmed)
        if let primary, unconfirmed.beginQuery(afterRefusal: !isCurrent || !isConfirmed) {
            send(.queryCommitted, to: primary)
        }
        // In the store, a missing object looks absent, or has an outdated snap set.
        let hasHead = missing[head] == nil || isRuleDisabled(.hasObject)
        guard isCurrent, isConfirmed || isRuleDisabled(.confirmedAbsence),
            hasHead || isRuleDisabled(.knownAbsence), damage.objects[head] == nil
        else { return .refuse }
        guard reader.ensureLoaded(.record(head), for: .replica(request, client)) else { return .awaitLoad }
        if request.snap != .head, let verdict = verdict(onSnapshotOf: request, from: client) { return verdict }
        guard let (version, size) = version(serving: request) else { return .absent }
        guard isConfirmed, hasHead, store.lostBlocks(of: version) == nil,
            let outputs = request.steps.count == 1 ? [] : outputsOfCall(in: request, from: client, on: version)
        else { return .refuse }
        return .read(
            version, offset: offset, length: Int(min(UInt64(length), size - min(size, offset))), outputs: outputs)
    }

    /// Nil if the store has the object's state at the snapshot, and its records are loaded.
    private func verdict(onSnapshotOf request: OperationRequest, from client: SessionID) -> Verdict? {
        // After a trim, the object seems not to have existed. The trim may arrive before the map that removes the
        // snapshot, but its confirmation names an epoch with the removal.
        guard !isRemoved(request.snap) || isRuleDisabled(.snapshotExists),
            host.epoch >= unconfirmed.confirmedEpoch || isRuleDisabled(.knowsRemovals)
        else { return .refuse }
        guard let clone = clone(neededBy: request) else { return nil }
        guard damage.objects[clone] == nil else { return .refuse }
        guard reader.ensureLoaded(.record(clone), for: .replica(request, client)) else { return .awaitLoad }
        let hasClone = missing[clone] == nil && store.cloneRecord(of: clone) != nil
        return hasClone || isRuleDisabled(.hasClone) ? nil : .refuse
    }

    @inline(__always)
    private func mayAnswer(_ request: OperationRequest) -> Bool {
        guard case .replica(activated: true) = phase, info.isComplete, acting.contains(me),
            !isPausedForMerge, !isErasureCoded, range.contains(request.object), !isFenced(request)
        else { return false }
        return scheduler.hasValidReadLease() || isRuleDisabled(.holdsLeases)
    }

    /// Nil if the object does not exist. An empty object does exist: in a cloned image, it hides the parent's data.
    @inline(__always)
    private func version(serving request: OperationRequest) -> (ObjectID, size: UInt64)? {
        // A head with data is no whiteout.
        if request.snap == .head, let size = host.size(of: request.object), size > 0 {
            return (request.object, size)
        }
        let draft = store.makeDraft(of: request)
        return draft.exists ? (draft.object, host.size(of: draft.object) ?? 0) : nil
    }

    /// Runs the step before the read. Nil if it fails.
    private func outputsOfCall(in request: OperationRequest, from client: SessionID, on version: ObjectID) -> [Bytes]? {
        let execution = Execution(request: request, client: client, draft: ObjectDraft(version, exists: true))
        guard case .done(let output) = executor.evaluate(request.steps[0], in: execution) else { return nil }
        return [output]
    }
}
