import DequeModule
import Protocol
import Storage
import Wire

/// A write that some member has not committed yet.
struct PendingWrite {
    var version: Version
    var object: ObjectID
    /// The blocks that the write changes, and the object's version before it.
    var span: ObjectSpan
    var prior: Version
    var client: SessionID
    var request: RequestID
    var outputs: [Bytes]
    var errno: Int32
    /// The cookie of the watch that the write registers or renews.
    var watch: UInt64?
    /// The message to the other members, kept to resend it if a session is lost.
    var message: PGMessage
    /// Members that got only the log entry.
    var loggedOnly: [OSDID] = []
    /// Listings that include the effects of this write and earlier ones; they are sent when these can no longer be
    /// lost.
    var listings: [(reply: OperationReply, client: SessionID)] = []

    /// The outputs of a request that is a single write.
    static let outputsOfWrite: [Bytes] = [.empty]
}

extension PlacementGroup {
    /// Orders a write: logs and applies it here, has the other members do the same, and replies when all have
    /// committed. A write that fails, or has nothing to change, is logged too, because a resend must get the same
    /// result. If the store has to load something first, the request begins again instead. If the store has no space
    /// for it, it fails.
    ///
    /// - Parameters:
    ///   - object: the object of the log entry; by default, the request's.
    ///   - earlier: entries for other versions of the object, which come first in the log.
    func logAndReplicate(
        _ operations: [Transaction.Operation], kind: LogEntry.Kind, prior: Version, outputs: [Bytes], errno: Int32,
        for request: OperationRequest, from client: SessionID, object: ObjectID? = nil,
        after earlier: [LogEntry] = []
    ) {
        precondition(!isPausedForMerge, "group \(id) writes although it is about to be merged")
        guard loadIfNeeded(.operations(operations), for: request, client) else { return }
        var operations = operations
        widenWrite(of: request, in: &operations)
        let transaction = Transaction(operations)
        guard
            request.id == .none || host.admits(transaction) || request.triesWhenFull && host.hasSpace(for: transaction)
        else { return refuseForSpace(request, client) }
        let version = nextVersion(after: earlier.count)
        var earlier = earlier
        var entry = LogEntry(
            kind: kind, object: object ?? request.object, version: version, prior: prior, request: request.id,
            errno: errno)
        if host.flags.level.supports(.deltaTransfers) {
            entry.changed = BlockSpan(of: entry.object, changedBy: operations)
            for index in earlier.indices {
                earlier[index].changed = BlockSpan(of: earlier[index].object, changedBy: operations)
            }
        }
        let trimTo = copy.log.trimTarget(committed: leastCommitted, host.tuning)
        let message = PGMessage(
            group: id, interval: interval,
            body: earlier.isEmpty
                ? .replicate(entry: entry, operations: transaction, trimTo: trimTo)
                : .replicateTogether(entries: earlier + [entry], operations: transaction, trimTo: trimTo))
        let span = changedSpan(of: request)
        writes.append(
            PendingWrite(
                version: version, object: request.object, span: span,
                prior: isErasureCoded ? store.clientVersion(of: request.object) : prior, client: client,
                request: request.id,
                outputs: outputs, errno: errno, watch: request.watch, message: message))
        requests.begin(.write(span), of: request.object)
        if recovery.isWorking {
            replicateDuringRecovery(message, earlier + [entry])
        } else {
            host.send(message, to: others)
        }
        let layouts = erasure?.layouts(before: earlier + [entry])
        if earlier.isEmpty {
            let isCounted = totals.hasCounted(entry.object)
            let bytes = isCounted ? store.versionBytes(of: entry.object, changedBy: operations) : nil
            apply(transaction, CollectionOfOne(entry), trimTo: trimTo, .write(version, interval: interval))
            if isCounted {
                totals.recordChange(from: bytes, to: store.versionBytes(of: entry.object, changedBy: operations))
            }
        } else {
            let entries = earlier + [entry]
            let counted = Set(entries.map(\.object)).sorted().filter { totals.hasCounted($0) }
            let bytes = counted.map { store.versionBytes(of: $0) }
            apply(transaction, entries, trimTo: trimTo, .write(version, interval: interval))
            for (object, before) in zip(counted, bytes) {
                totals.recordChange(from: before, to: store.versionBytes(of: object))
            }
        }
        if let layouts { erasure?.layoutsChanged(from: layouts, by: operations) }
    }

    /// The blocks in which reads would notice a write that is about to be applied.
    private func changedSpan(of request: OperationRequest) -> ObjectSpan {
        let span = request.span
        guard span != .whole, case .write(let offset, let data) = request.steps[0] else { return .whole }
        // An object that is missing or removed has no size, so a write that creates it covers all of it.
        let size = store.size(of: request.object) ?? 0
        return offset + UInt64(data.count) <= size ? span : span.including(from: size)
    }

    /// The version of the next log entry, after skipping `others` entries.
    func nextVersion(after others: Int = 0) -> Version {
        Version(epoch: interval, counter: copy.info.lastUpdate.counter + 1 + UInt64(others))
    }

    /// Replicates a write during recovery. Members that lack the objects get only the log entries. A complete copy gets
    /// such entries only after the other members have the data on disk, and later writes wait behind them. Its log may
    /// become authoritative in the next interval, so it must never refer to data that is on no disk.
    private func replicateDuringRecovery(_ message: PGMessage, _ entries: [LogEntry]) {
        transfers.recordWrite(by: message.body.operations, entries)
        let last = writes.count - 1
        var whole: [OSDID] = []
        for index in members.indices where members[index].osd != me {
            let osd = members[index].osd
            let takesData = canReceiveData(members[index], of: entries)
            if !takesData {
                host.occurred(.loggedOnly)
                writes[last].loggedOnly.append(osd)
                for entry in entries where entry.kind != .error { markMissing(entry, by: index) }
            }
            if members[index].withheld != nil {
                host.occurred(.withheldInOrder)
            } else if takesData {
                whole.append(osd)
            } else if members[index].isComplete {
                members[index].withholdWrites(from: writes[last].version)
            } else {
                send(message.body.withoutOperations, to: osd)
            }
        }
        if !whole.isEmpty { host.send(message, to: whole) }
    }

    /// True while writes are withheld from some member because other members do not have the data yet.
    package var isWithholding: Bool { recovery.isWorking && members.contains { $0.withheld != nil } }

    /// Sends the writes that were withheld from members until others have the data.
    func sendWithheldWrites() {
        for index in members.indices {
            guard let first = members[index].withheld else { continue }
            let osd = members[index].osd
            members[index].stopWithholding()
            for write in writes where write.version >= first {
                guard write.loggedOnly.contains(osd) else {
                    host.send(write.message, to: osd)
                    continue
                }
                guard isCommittedByDataRecipients(write) else {
                    members[index].withholdWrites(from: write.version)
                    break
                }
                send(write.message.body.withoutOperations, to: osd)
            }
            // Resend the backfill position. The member has ignored it if it referred to a withheld version.
            if members[index].withheld == nil, backfills.current?.target == osd { repeatBackfillStep() }
        }
    }

    /// True when all members that were sent the data of a write have it on disk.
    private func isCommittedByDataRecipients(_ write: PendingWrite) -> Bool {
        members.allSatisfy { $0.committed >= write.version || write.loggedOnly.contains($0.osd) }
    }

    /// A member did not get the data of a write, so the object has to be sent to it: by recovery, or with the window of
    /// its backfill.
    func markMissing(_ entry: LogEntry, by index: Int) {
        let object = entry.object
        recovery.recordChange(object)
        let isBackfillDone = backfills.current(of: members[index].osd, at: .storing) != nil
        if members[index].position.covers(object) || members[index].isMissing(object) || isBackfillDone {
            if entry.kind == .delete {
                members[index].clearMissing(object)
                recovery.recordRemoval(object)
            } else {
                let have = members[index].missing[object]?.have ?? entry.prior
                members[index].markMissing(MissingObject(object: object, need: entry.version, have: have))
                recovery.markMissing(object)
            }
        } else if backfills.markMissing(object, on: members[index].osd) {
            recovery.retry(object)
        }
    }

    /// True when a full member or shard holder would have to store the data that a write adds.
    var hasFullMember: Bool {
        members.contains { $0.isFull && !getsLogOnly($0) } || erasure?.hasFullShardHolder == true
    }

    /// True if the member gets only log entries because it is full. This applies only during its backfill, while the PG
    /// does not depend on its copy, and only while its missing set fits into a message. False at the end of the
    /// backfill, when the member must match the others.
    private func getsLogOnly(_ member: Member) -> Bool {
        guard member.isFull, !member.isComplete else { return false }
        if backfills.isEnding(on: member.osd) { return false }
        // Leave a margin: with slightly more missing objects, writes to them would have to wait.
        return member.missing.count + 2 * PGLimits.entriesPerWrite <= PGLimits.missingObjects
    }

    /// True if the member can apply the entries' changes: it has the same state of their objects as the primary, and
    /// has the space.
    func canReceiveData(_ member: Member, of entries: [LogEntry]) -> Bool {
        entries.allSatisfy { entry in
            guard entry.kind == .error else { return canReceiveData(member, of: entry.object) }
            return member.isMissing(entry.object) || isBackfilled(member, upTo: entry.object)
        }
    }

    /// True when the member would get the changes of this object, not only the log entry.
    func canReceiveData(_ member: Member, of object: ObjectID) -> Bool {
        !getsLogOnly(member) && !member.isMissing(object) && isBackfilled(member, upTo: object)
    }

    /// True if the member's backfill has passed the object, or the member needs no backfill.
    func isBackfilled(_ member: Member, upTo object: ObjectID) -> Bool {
        member.position.covers(object)
            || (backfills.current.map { $0.target == member.osd && $0.isInSync(object) } ?? false)
    }

    /// On every member, one transaction contains the data and the log entries. The end of the log replaces the info's
    /// last update, so the info is stored only when other fields of it change.
    @inline(__always)
    private func apply(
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

    /// Marks objects missing whose log entries arrived without data, if they are within this copy's backfill position.
    /// Removals are always applied: the primary may already have counted the object as backfilled here, and does not
    /// name it again.
    private func markLogOnlyObjectsMissing(_ entries: some Collection<LogEntry>, _ transaction: inout Transaction) {
        for entry in entries where entry.kind != .error {
            let object = entry.object
            if entry.kind == .delete {
                transaction.operations += removalFromIndex(of: object)
                transaction.operations.append(.remove(object))
                transaction.operations += copy.clearMissing(object)
            } else if copy.info.lastBackfill.covers(object) {
                transaction.operations.append(copy.markMissing(resultOf: entry))
            }
        }
    }

    /// Trims the log. Returns the store operations that persist the trim.
    func trimLog(to version: Version) -> [Transaction.Operation] {
        host.occurred(.logTrimmed)
        return copy.trimLog(to: version, requestsKept: host.tuning.requestsKept)
    }

    /// True when the primary has sent the entries that continue this replica's log. A repeated write is acknowledged at
    /// once if it is already committed.
    @inline(__always)
    func checkIsNextInLog(_ entries: some BidirectionalCollection<LogEntry>, from osd: OSDID) -> Bool {
        guard case .replica(activated: true) = phase, osd == primary, let last = entries.last?.version else {
            return false
        }
        if last <= copy.info.lastUpdate {
            let known = min(last, copy.committedThrough)
            if known == last { send(.replicated(known, isFull: host.isFull), to: osd) }
            return false
        }
        // A gap means that the session was lost in between; the primary will send everything again.
        var counter = copy.info.lastUpdate.counter
        for entry in entries {
            counter += 1
            guard entry.version.epoch == interval, entry.version.counter == counter, range.contains(entry.object) else {
                return false
            }
        }
        return last.counter < UInt64.max / 2
    }

    /// Applies a replicated write on a replica.
    @inline(__always)
    func applyReplicatedWrite(
        _ entries: some BidirectionalCollection<LogEntry>, _ operations: Transaction, trimTo: Version, from osd: OSDID
    ) {
        guard checkIsNextInLog(entries, from: osd), let last = entries.last?.version, trimTo <= copy.info.lastUpdate,
            operations.operations.allSatisfy({ mayApply($0) })
        else { return }
        guard canAcceptWrite(operations, of: entries.last?.object) || !refuseWrite(last, from: osd) else { return }
        for entry in entries where entry.kind != .error {
            unconfirmed.add(entry.version, to: entry.object, span: .whole)
        }
        apply(operations, entries, trimTo: trimTo, .replica(last, interval: interval, primary: osd))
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

    /// The version up to which every member has everything on disk.
    var leastCommitted: Version {
        guard var least = members.first?.committed else { return .zero }
        for member in members where member.committed < least { least = member.committed }
        return least
    }

    /// A member has committed everything up to `version`; requests that all members have committed are answered.
    func memberCommitted(_ osd: OSDID, _ version: Version, isFull: Bool) {
        guard let index = members.index(of: osd) else { return }
        recordFullness(of: index, isFull: isFull)
        // A version that was never ordered cannot have been committed, so such a message is ignored.
        guard version <= copy.info.lastUpdate, members[index].recordCommit(through: version) else { return }
        if isWithholding {
            sendWithheldWrites()
            // Recovery may have waited only for this commit.
            if !isWithholding { continueRecovery() }
        }
        completeWrites(after: osd)
        // The end of a backfill waits for writes.
        if backfills.current?.isEnding == true { finishBackfillWindowIfDone() }
    }

    /// Handles an OSD's unsolicited report of whether it is full. A removal in another PG may have freed space. Without
    /// this report, a write here would have to be refused first to find that out.
    public func handleFullness(from osd: OSDID, isFull: Bool) {
        if let index = members.index(of: osd) { recordFullness(of: index, isFull: isFull) }
        erasure?.fullnessReported(by: osd, isFull: isFull)
    }

    /// Records whether a member is full. Writes no longer wait for a member that gets only log entries from now on.
    private func recordFullness(of index: Int, isFull: Bool) {
        guard members[index].record(isFull: isFull) else { return }
        if getsLogOnly(members[index]) { wakeWriters(without: members[index].osd) }
    }

    /// Replies to the writes that all members have committed. `osd` was the last to acknowledge.
    private func completeWrites(after osd: OSDID) {
        let everywhere = leastCommitted
        // Peek at the version and then remove the write, to avoid a copy.
        while let version = writes.first?.version, version <= everywhere {
            let write = writes.removeFirst()
            if write.request != .none {
                var reply = OperationReply(
                    number: write.request.number, outcome: .done(errno: write.errno), version: write.version,
                    outputs: write.outputs)
                reply.times.last = osd
                if write.loggedOnly.isEmpty || acting.count(where: { !write.loggedOnly.contains($0) }) >= copiesNeeded {
                    host.reply(reply, to: write.client)
                } else {
                    host.occurred(.awaitedCopies)
                    heldReplies.add(reply, to: write.client, for: write.object)
                }
            }
            for listing in write.listings { host.reply(listing.reply, to: listing.client) }
            if write.request == .none { lostEntryCommitted(write.version) }
            if write.watch != nil { watches.recordRenewal(by: write) }
            if !heldReplies.isEmpty, !writes.contains(where: { $0.object == write.object }) {
                sendHeldReplies(for: write.object)
            }
            release(.write(write.span), of: write.object)
            if write.request == .none { trimmer.trimCompleted(write.version) }
        }
        erasure?.writesCommitted()
        if scrubber.awaitsCommits { scrubber.beginComparisons() }
        // Admits requests that waited for the number of writes in progress to drop.
        while !requests.early.isEmpty, writes.count < PGLimits.writesInFlight / 2, phase == .active,
            !isPausedForMerge,
            let (request, client) = requests.takeEarlyRequest()
        {
            host.begins(request, from: client)
            admit(request, client)
        }
    }

    func resendWrites(to osd: OSDID) {
        guard let member = members[osd] else { return }
        for write in writes where write.version > member.committed {
            if let withheld = member.withheld, write.version >= withheld { break }
            if write.loggedOnly.contains(osd) {
                send(write.message.body.withoutOperations, to: osd)
            } else {
                host.send(write.message, to: osd)
            }
        }
    }

    /// True if an internal write to this version reaches all copies now.
    func canWriteInternally(_ version: ObjectID) -> Bool {
        let head = version.head
        return phase == .active && !isPausedForMerge && writes.count < PGLimits.writesInFlight
            && !isMissingOnAnyMember(version) && !isMissingOnAnyMember(head) && !recovery.isWaitingForWrites(of: head)
            && !scrubber.isBeingCompared(head) && damage.objects[version]?.isOfShards != false
    }

    /// True if enough members have every version of the object, so that peering cannot bring back an older layout. It
    /// does not wait for all members, because some may need the space that dropping old shards frees.
    func isLayoutDurable(_ head: ObjectID) -> Bool {
        guard phase == .active,
            !damage.objects.contains(where: { $0.key.isSameObject(as: head) && !$0.value.isOfShards })
        else { return false }
        guard recovery.isWorking else { return true }
        return !recovery.missing.contains {
            $0.isSameObject(as: head)
                && (missing[$0] != nil || recovery.unfound.all.contains($0) || !hasEnoughCopies($0))
        }
    }

    /// The newest write in progress to the window.
    func newestWrite(to window: ScrubWindow) -> Version {
        writes.last { window.touches($0.object) }?.version ?? .zero
    }
}

extension PGMessage.Body {
    /// The store operations of a write.
    var operations: [Transaction.Operation] {
        switch self {
        case .flatWrite(let write): write.change.transaction.operations
        case .replicate(_, let transaction, _), .replicateTogether(_, let transaction, _): transaction.operations
        default: preconditionFailure("\(self) is no write")
        }
    }

    /// The log entries of a write.
    var entries: [LogEntry] {
        switch self {
        case .flatWrite(let write): [write.entry]
        case .replicate(let entry, _, _): [entry]
        case .replicateTogether(let entries, _, _): entries
        default: preconditionFailure("\(self) is no write")
        }
    }

    /// The write's message with only its log entries.
    fileprivate var withoutOperations: PGMessage.Body {
        switch self {
        case .flatWrite(let write):
            .replicate(entry: write.entry, operations: Transaction(), trimTo: .zero)
        case .replicate(let entry, _, let trimTo):
            .replicate(entry: entry, operations: Transaction(), trimTo: trimTo)
        case .replicateTogether(let entries, _, let trimTo):
            .replicateTogether(entries: entries, operations: Transaction(), trimTo: trimTo)
        default: preconditionFailure("\(self) is no write")
        }
    }
}
