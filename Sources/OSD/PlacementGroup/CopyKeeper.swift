import DequeModule
import Protocol
import Storage
import Wire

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

/// Hands the changes of this OSD's copy to the store, and knows which of them are not durable yet. It also marks
/// damaged objects as missing, and removes a stray copy.
final class CopyKeeper<Host: PGHost>: PGComponent<Host>, ChangesCopy, UsesReader, UsesSender, UsesScrubber {
    /// The purpose of each transaction that the store has not committed yet, oldest first.
    private(set) var commits: Deque<CommitPurpose> = []
    /// True while this copy is being removed. The phase is then `stray`.
    private(set) var isRemoving = false
    /// When the current step of the removal began, and the pause that has followed it.
    private var removalStep: (since: UInt64, pause: UInt32?)?

    var isEmptyStray: Bool { phase == .stray && !isRemoving && info.isEmpty && commits.isEmpty }

    // MARK: Transactions

    func commit(_ transaction: Transaction, _ purpose: CommitPurpose = .unawaited) {
        // A replica's reads are not ordered with incoming changes.
        if reader.hasPendingReads, !isPrimary {
            for operation in transaction.operations { operation.object.map(reader.invalidateReads) }
        }
        commits.append(purpose)
        host.commit(transaction, for: slot)
    }

    /// The oldest transaction is durable.
    func takeOldestCommit() -> CommitPurpose {
        guard let purpose = commits.popFirst() else { preconditionFailure("group \(id): a commit nobody waits for") }
        return purpose
    }

    /// The completions of the transactions in flight will trigger nothing, not even the next step of a removal.
    func ignorePendingCommits() { commits = Deque(repeating: .unawaited, count: commits.count) }

    /// Stores the PG's object range, which a copy from an earlier release does not record.
    func storeRange() {
        guard !info.isEmpty,
            host.pgKeys(id, from: ObjectRange.groupKey, to: PGKeys.info, limit: 1).isEmpty
        else { return }
        commit(Transaction([.setPGKeys(id, entries: [PGKeys.entry(range)])]))
    }

    /// On every member, one transaction contains the data and the log entries. The end of the log replaces the info's
    /// last update, so the info is stored only when other fields of it change.
    @inline(__always)
    func apply(
        _ operations: Transaction, _ entries: some Collection<LogEntry>, trimTo: Version, _ purpose: CommitPurpose
    ) {
        var transaction = operations
        copy.append(entries, to: &transaction)
        if operations.operations.isEmpty { markLogOnlyObjectsMissing(entries, &transaction) }
        if trimTo > copy.log.tail {
            transaction.operations += trimLog(to: trimTo)
            transaction.operations.append(copy.infoUpdate)
        }
        commit(transaction, purpose)
    }

    func apply(_ write: FlatWrite, _ purpose: CommitPurpose) {
        copy.append(write.entry)
        assert(!isErasureCoded || !isPrimary)
        commits.append(purpose)
        host.commit(write.change, for: slot)
    }

    /// Marks objects missing whose log entries arrived without data, if they are within this copy's backfill position.
    /// Removals are always applied: the primary may already have counted the object as backfilled here, and does not
    /// name it again.
    private func markLogOnlyObjectsMissing(_ entries: some Collection<LogEntry>, _ transaction: inout Transaction) {
        for entry in entries where entry.kind != .error {
            let object = entry.object
            if entry.kind == .delete {
                transaction.operations += snapIndex.removal(of: object)
                transaction.operations.append(.remove(object))
                transaction.operations += copy.clearMissing(object)
            } else if copy.info.lastBackfill.covers(object) {
                transaction.operations.append(copy.markMissing(resultOf: entry))
            }
        }
    }

    /// Trims the log. Returns the store operations that persist the trim.
    func trimLog(to version: Version) -> [Transaction.Operation] {
        assert(version <= lastUpdate)
        host.occurred(.logTrimmed)
        if info.historyLastEpochClean < interval, host.flags.level.supports(.changeHistory) {
            let steps = copy.recordHistory(through: version)
            // The history need not be complete, so a full store can do without it.
            for step in steps where !host.isFull { commit(Transaction([step])) }
        }
        return copy.trimLog(to: version, requestsKept: host.tuning.requestsKept)
    }

    // MARK: Damage

    /// Marks the object missing in this copy, or removes it if `need` is zero. True if the object has to be pulled.
    func markOwnCopyCorrupt(_ object: ObjectID, need: Version) -> Bool {
        assert(range.contains(object))
        reader.invalidateReads(of: object)
        guard need != .zero else {
            commit(Transaction([.remove(object)]))
            return false
        }
        host.foundDamage(in: object)
        let missingItem = MissingObject(object: object, need: need, have: .zero)
        commit(Transaction([copy.markMissing(missingItem)]))
        return true
    }

    /// The store has lost a part of this copy's object. The object's info is intact, so the version to fetch is known.
    /// If there are more such objects than the limit, the rest is found when it is read.
    func recordLostData(of object: ObjectID) {
        let version = store.version(of: object)
        guard !info.isEmpty, version != .zero, missing[object] == nil else { return }
        guard info.lastBackfill.covers(object) else { return invalidateVersions(of: [object]) }
        guard missing.count < PGLimits.missingObjects else { return }
        _ = markOwnCopyCorrupt(object, need: version)
    }

    /// Invalidates the versions of missing objects beyond `position`. Call this when the copy becomes valid only up to
    /// there, which drops these objects from the missing set. Otherwise a bad object would keep its version, and
    /// backfill would treat it, or its data, as good.
    func invalidateVersions(of missing: MissingSet, beyond position: BackfillPosition) {
        let dropped = missing.values.filter { !position.covers($0.object) }
        let bad = dropped.filter { ![.zero, $0.have].contains(store.version(of: $0.object)) }
        invalidateVersions(of: bad.map(\.object).sorted())
    }

    /// Removes the versions of bad objects in the range where only versions are compared, so that they differ from
    /// every other copy.
    private func invalidateVersions(of objects: [ObjectID]) {
        for start in stride(from: 0, to: objects.count, by: PGLimits.removals) {
            let piece = objects[start..<min(start + PGLimits.removals, objects.count)]
            commit(Transaction(piece.map { .removeAttribute($0, name: ObjectInfo.attribute) }))
        }
    }

    /// Takes back this copy's bad object when no OSD could send another. If it is still unchanged here, it counts as
    /// present again, so that its readable parts can be read. False if it has changed.
    func restoreOwnCopy(of object: ObjectID) -> Bool {
        assert(isPrimary)
        guard let missingItem = missing[object], missingItem.need == store.version(of: object),
            copy.arriving[object] == nil
        else { return false }
        commit(Transaction(copy.clearMissing(object)))
        return true
    }

    /// The primary reports that this member's copy of an object is bad.
    func markCorrupt(_ missingItem: MissingObject) {
        guard phase == .replica(activated: true), mayBeMissing(missingItem), missing.count < PGLimits.missingObjects
        else { return }
        _ = markOwnCopyCorrupt(missingItem.object, need: missingItem.need)
    }

    /// True for objects that a primary may report as missing on this member.
    func mayBeMissing(_ missingItem: MissingObject) -> Bool {
        range.contains(missingItem.object) && missingItem.need <= info.lastUpdate && missingItem.need != .zero
    }

    /// Changes this copy of an object without a log entry. False if that is not possible now.
    func patchLocalCopy(of object: ObjectID, with transaction: Transaction) -> Bool {
        guard missing[object] == nil, !sender.isSending(object), host.hasSpace(for: transaction) else {
            return false
        }
        reader.invalidateReads(of: object)
        commit(transaction, .unawaited)
        return true
    }

    // MARK: Removal

    /// Removes this copy. The first step turns it into an empty copy that is being backfilled, so it is never mistaken
    /// for a valid copy if the removal is interrupted. Each later step waits for a reservation, so that an OSD that
    /// removes many copies has time for its other work.
    func startRemoval() {
        guard phase == .stray, !isRemoving, !info.isEmpty else { return }
        isRemoving = true
        invalidateVersions(of: missing, beyond: .nothing)
        commit(Transaction(copy.beginRemoval()), .removal)
    }

    /// Removes the PG keys of an empty stray. They remain from an activation in an interval without writes. The copy is
    /// empty, so no primary would order its removal.
    func removeKeysOfEmptyStray() {
        // The keys under the ID of a PG that was merged away belong to a newer PG.
        guard isEmptyStray, !intervals.isOver,
            !host.pgKeys(id, from: PGKeys.info, to: PGKeys.logStart, limit: 1).isEmpty
        else { return }
        commit(Transaction([.removeGroup(id)]))
    }

    /// Continues after one removal step has been committed.
    func removalStored() {
        guard isRemoving, phase == .stray else { return endRemoval() }
        let number = nextSerial()
        if let since = removalStep?.since,
            host.pause(number, after: .removal, for: slot, took: host.nowMilliseconds - since)
        {
            removalStep?.pause = number
        } else {
            host.requestReservation(.removing, for: slot)
        }
    }

    /// Continues the removal if it waited for this pause. It has kept its reservation, so that other PGs wait too.
    func endPause(_ number: UInt32) {
        if removalStep?.pause == number { host.requestReservation(.removing, for: slot) }
    }

    /// Ends the removal, because the copy is gone or the OSD needs it again.
    func endRemoval() {
        (isRemoving, removalStep) = (false, nil)
        host.releaseReservation(.removing, for: slot)
    }

    /// The OSD has granted the reservation for the next step.
    func continueRemoval() {
        guard isRemoving, phase == .stray else { return endRemoval() }
        let objects = host.objects(in: range, after: nil, limit: PGLimits.removals)
        if objects.isEmpty {
            endRemoval()
            copy.reset(of: id, cutAt: interval)
            scrubber.reset(to: KnownDamage(of: id))
            commit(Transaction([.removeGroup(id)]))
        } else {
            removalStep = (host.nowMilliseconds, nil)
            // Clones leave the index together with their data: if the removal is interrupted, the rest may become a
            // valid copy again.
            commit(Transaction(objects.flatMap { snapIndex.removal(of: $0) + [.remove($0)] }), .removal)
        }
    }

    func checkInvariants() {
        assert(!isRemoving || phase == .stray)
        // The primary logs only what it has handed to the store.
        assert(phase != .active || !commits.isEmpty || copy.committedThrough == lastUpdate)
    }
}
