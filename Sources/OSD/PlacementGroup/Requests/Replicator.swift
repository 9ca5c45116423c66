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

/// The log's head at a point in time.
struct LogHeadSample {
    var at: UInt64
    var through: Version
}

/// Orders the writes of the primary, sends them to the other members, and replies when all have committed them.
final class Replicator<Host: PGHost>: PGComponent<Host>, ChangesMembers, UsesScheduler, UsesExecutor, UsesWatches,
    ReadsRecovery, UsesRecoverer, ReadsBackfills, UsesBackfiller, UsesResolver, UsesSender, ReadsDamage, UsesScrubber,
    UsesTrimmer, UsesErasure
{
    /// The writes after `leastCommitted`, in version order, up to the log's head. Empty unless the PG is active.
    private(set) var writes: Deque<PendingWrite> = []
    /// The replies to committed writes for which too few members had space, by object, oldest first.
    private var heldReplies: [ObjectID: [(reply: OperationReply, client: SessionID)]] = [:]
    /// The log's head at recent times, oldest first. The age of `writes` is estimated from them.
    private var logHeadSamples: Deque<LogHeadSample> = []
    private let keeper: CopyKeeper<Host>, reader: ObjectReader<Host>, counter: ObjectCounter<Host>

    override init(_ context: PGContext<Host>) {
        (keeper, reader, counter) = (context.keeper, context.reader, context.counter)
        super.init(context)
    }

    func cancel() { (writes, heldReplies) = ([], [:]) }

    // MARK: Ordering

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
        assert(phase == .active)
        assert(errno == 0 || kind == .error && operations.isEmpty)
        precondition(!isPausedForMerge, "group \(id) writes although it is about to be merged")
        guard reader.loadOrRestart(.operations(operations), for: request, client) else { return }
        var operations = operations
        widenWrite(of: request, in: &operations)
        let transaction = Transaction(operations)
        guard
            request.id == .none || host.admits(transaction) || request.triesWhenFull && host.hasSpace(for: transaction)
        else { return executor.refuseForSpace(request, client) }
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
        let trimTo = log.trimTarget(committed: leastCommitted, host.tuning)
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
                request: request.id, outputs: outputs, errno: errno, watch: request.watch, message: message))
        scheduler.begin(.write(span), of: request.object)
        if recovery.isWorking {
            replicateDuringRecovery(message, earlier + [entry])
        } else {
            host.send(message, to: others)
        }
        let layouts = erasure?.layouts(before: earlier + [entry])
        if earlier.isEmpty {
            let isCounted = counter.totals.hasCounted(entry.object)
            let bytes = isCounted ? store.versionBytes(of: entry.object, changedBy: operations) : nil
            keeper.apply(transaction, CollectionOfOne(entry), trimTo: trimTo, .write(version, interval: interval))
            if isCounted {
                counter.recordChange(from: bytes, to: store.versionBytes(of: entry.object, changedBy: operations))
            }
        } else {
            let entries = earlier + [entry]
            let counted = Set(entries.map(\.object)).sorted().filter { counter.totals.hasCounted($0) }
            let bytes = counted.map { store.versionBytes(of: $0) }
            keeper.apply(transaction, entries, trimTo: trimTo, .write(version, interval: interval))
            for (object, before) in zip(counted, bytes) {
                counter.recordChange(from: before, to: store.versionBytes(of: object))
            }
        }
        if let layouts { erasure?.layoutsChanged(from: layouts, by: operations) }
        assert(lastUpdate >= version)
    }

    /// Logs a request that changes nothing, so that a resend gets the same result.
    func logOutcome(
        of request: OperationRequest, _ client: SessionID, errno: Int32, prior: Version, outputs: [Bytes] = []
    ) {
        logAndReplicate([], kind: .error, prior: prior, outputs: outputs, errno: errno, for: request, from: client)
    }

    /// Like `logAndReplicate`, for a write that every member can apply.
    @inline(__always)
    func replicate(_ write: FlatWrite, for request: OperationRequest, from client: SessionID) {
        assert(phase == .active && !isPausedForMerge && !recovery.isWorking)
        assert(write.entry.version == nextVersion() && write.entry.object == request.object)
        let message = PGMessage(group: id, interval: interval, body: .flatWrite(write))
        let (version, span) = (write.entry.version, request.span)
        writes.append(
            PendingWrite(
                version: version, object: request.object, span: span, prior: write.entry.prior, client: client,
                request: request.id, outputs: PendingWrite.outputsOfWrite, errno: 0, watch: nil, message: message))
        scheduler.begin(.write(span), of: request.object)
        host.occurred(.flatWrite)
        host.send(message, to: others)
        keeper.apply(write, .write(version, interval: interval))
    }

    /// Widens a single write to whole blocks, so that only the primary has to read the rest of them.
    private func widenWrite(of request: OperationRequest, in operations: inout [Transaction.Operation]) {
        guard request.steps.count == 1, case .write(let offset, let data) = request.steps[0],
            (offset | UInt64(data.count)) % PGLimits.blockSize != 0, !others.isEmpty, !isErasureCoded,
            let whole = host.widened(request.object, offset: offset, data: data)
        else { return }
        for index in operations.indices {
            guard case .write = operations[index] else { continue }
            operations[index] = .write(request.object, offset: whole.offset, data: whole.data)
        }
    }

    /// The blocks in which reads would notice a write that is about to be applied.
    private func changedSpan(of request: OperationRequest) -> ObjectSpan {
        let span = request.span
        guard span != .whole, case .write(let offset, let data) = request.steps[0] else { return .whole }
        // An object that is missing or removed has no size, so a write that creates it covers all of it.
        let size = store.size(of: request.object) ?? 0
        return offset + UInt64(data.count) <= size ? span : span.including(from: size)
    }

    /// Handles a resend of a known write. The reply goes to the client's current session once the write is committed.
    /// Returns false for a new request.
    func handleIfDuplicate(_ request: OperationRequest, _ client: SessionID) -> Bool {
        guard let known = log.outcome(of: request.id) else { return false }
        host.occurred(.duplicateAnswered)
        if known.version.epoch < interval || known.version <= log.tail { host.occurred(.duplicateAfterFailover) }
        if known.version > leastCommitted, let index = writes.firstIndex(where: { $0.request == request.id }) {
            writes[index].client = client
            return true
        }
        let outputs = [Bytes](repeating: .empty, count: request.steps.count)
        host.reply(
            OperationReply(
                number: request.id.number, outcome: .done(errno: known.errno), version: known.version,
                outputs: outputs), to: client)
        return true
    }

    /// Sends a reply that shows the effects of the writes in progress, once these can no longer be lost.
    func sendAfterPendingWrites(_ reply: OperationReply, to client: SessionID) {
        writes.isEmpty ? host.reply(reply, to: client) : writes[writes.count - 1].listings.append((reply, client))
    }

    // MARK: Internal writes

    /// True if an internal write to this version reaches all copies now.
    func canWriteInternally(_ version: ObjectID) -> Bool {
        let head = version.head
        return phase == .active && !isPausedForMerge && writes.count < PGLimits.writesInFlight
            && !recoverer.isMissingOnAnyMember(version) && !recoverer.isMissingOnAnyMember(head)
            && !recovery.isWaitingForWrites(of: head)
            && !scrubber.isBeingCompared(head) && damage.objects[version]?.isOfShards != false
    }

    /// Sets an object's info, with the version of the next log entry.
    ///
    /// - Parameter modified: when its content changed last; by default, now.
    func setInfo(
        of object: ObjectID, _ flags: ObjectFlags, _ changes: inout VersionChanges, modified: UInt64? = nil
    ) {
        let info = ObjectInfo(
            version: nextVersion(after: changes.entries.count), modified: modified ?? host.wallNanoseconds,
            digests: store.digests(of: object, before: store.objectInfo(of: object), after: changes.operations),
            flags: flags)
        changes.operations.append(.setAttribute(object, name: ObjectInfo.attribute, value: info.encoded))
    }

    /// Replicates changes that no client has asked for. `kind`, `object` and `prior` describe the last log entry.
    func submitInternalWrite(_ changes: VersionChanges, _ kind: LogEntry.Kind, of object: ObjectID, prior: Version) {
        logAndReplicate(
            changes.operations, kind: kind, prior: prior, outputs: [], errno: 0, for: internalRequest(on: object.head),
            from: SessionID(0), object: object, after: changes.entries)
    }

    func internalRequest(on object: ObjectID) -> OperationRequest {
        OperationRequest(id: .none, epoch: interval, group: id, object: object, steps: [])
    }

    // MARK: Members that lack objects or space

    /// Replicates a write during recovery. Members that lack the objects get only the log entries. A complete copy gets
    /// such entries only after the other members have the data on disk, and later writes wait behind them. Its log may
    /// become authoritative in the next interval, so it must never refer to data that is on no disk.
    private func replicateDuringRecovery(_ message: PGMessage, _ entries: [LogEntry]) {
        assert(writes.last?.version == entries.last?.version)
        sender.recordWrite(by: message.body.operations, entries)
        let last = writes.count - 1
        var whole: [OSDID] = []
        for index in members.indices where members[index].osd != me {
            let osd = members[index].osd
            let takesData = canReceiveData(members[index], of: entries)
            if !takesData {
                host.occurred(.loggedOnly)
                writes[last].loggedOnly.append(osd)
                for entry in entries where entry.kind != .error { recoverer.markMissing(entry, by: index) }
            }
            if members[index].withheld != nil {
                host.occurred(.withheldInOrder)
            } else if takesData {
                whole.append(osd)
            } else if members[index].isComplete {
                roster[index].withholdWrites(from: writes[last].version)
            } else {
                send(message.body.withoutOperations, to: osd)
            }
        }
        if !whole.isEmpty { host.send(message, to: whole) }
    }

    /// True while writes are withheld from some member because other members do not have the data yet.
    var isWithholding: Bool { recovery.isWorking && members.contains { $0.withheld != nil } }

    /// Sends the writes that were withheld from members until others have the data.
    private func sendWithheldWrites() {
        assert(recovery.isWorking)
        for index in members.indices {
            guard let first = members[index].withheld else { continue }
            let osd = members[index].osd
            roster[index].stopWithholding()
            for write in writes where write.version >= first {
                guard write.loggedOnly.contains(osd) else {
                    host.send(write.message, to: osd)
                    continue
                }
                guard isCommittedByDataRecipients(write) else {
                    roster[index].withholdWrites(from: write.version)
                    break
                }
                send(write.message.body.withoutOperations, to: osd)
            }
            // Resend the backfill position. The member has ignored it if it referred to a withheld version.
            if members[index].withheld == nil, backfills.current?.target == osd { backfiller.repeatBackfillStep() }
        }
    }

    /// True when all members that were sent the data of a write have it on disk.
    private func isCommittedByDataRecipients(_ write: PendingWrite) -> Bool {
        members.allSatisfy { $0.committed >= write.version || write.loggedOnly.contains($0.osd) }
    }

    /// True if the member can apply the entries' changes: it has the same state of their objects as the primary, and
    /// has the space.
    func canReceiveData(_ member: Member, of entries: [LogEntry]) -> Bool {
        entries.allSatisfy { entry in
            guard entry.kind == .error else { return canReceiveData(member, of: entry.object) }
            return member.isMissing(entry.object) || backfiller.isBackfilled(member, upTo: entry.object)
        }
    }

    /// True when the member would get the changes of this object, not only the log entry.
    func canReceiveData(_ member: Member, of object: ObjectID) -> Bool {
        !getsLogOnly(member) && !member.isMissing(object) && backfiller.isBackfilled(member, upTo: object)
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

    var hasSpace: Bool { !(isFull || host.isAtQuota(id.pool)) }

    /// True while this OSD or a member is full.
    var isFull: Bool { host.isFull || hasFullMember }

    /// True when a full member or shard holder would have to store the data that a write adds.
    var hasFullMember: Bool {
        members.indices.contains { members[$0].isFull && !getsLogOnly(members[$0]) }
            || erasure?.hasFullShardHolder == true
    }

    func handleFullness(from osd: OSDID, isFull: Bool) {
        if let index = members.index(of: osd) { recordFullness(of: index, isFull: isFull) }
        erasure?.fullnessReported(by: osd, isFull: isFull)
    }

    /// Records whether a member is full. Writes no longer wait for a member that gets only log entries from now on.
    private func recordFullness(of index: Int, isFull: Bool) {
        guard roster[index].record(isFull: isFull) else { return }
        if getsLogOnly(members[index]) { scheduler.wakeWriters(without: members[index].osd) }
    }

    /// A member has refused a write, and ignored the later ones. It gets all of them again, but without data.
    ///
    /// Many writes may be in flight before the primary learns that a member is full, and an overwrite on one copy may
    /// need new space on another. If too few copies are left, the reply waits until the object has been recovered.
    /// Further writes to it fail, except for its removal.
    func writeRefused(_ version: Version, by osd: OSDID) {
        guard phase == .active, osd != me, let index = members.index(of: osd), version > members[index].committed,
            let first = writes.firstIndex(where: { $0.version == version }), !writes[first].loggedOnly.contains(osd)
        else { return }
        host.occurred(.writeRefused)
        _ = roster[index].record(isFull: true)
        let wasIdle = !recovery.isWorking
        recoverer.startIfIdle()
        sender.forgetMissedChanges()
        for position in first..<writes.count {
            let body = writes[position].message.body
            if !writes[position].loggedOnly.contains(osd) {
                let needsSpace = position == first || Transaction(body.operations).spaceNeeded.bytes > 0
                guard needsSpace || !canReceiveData(members[index], of: body.entries) else { continue }
                writes[position].loggedOnly.append(osd)
            }
            for entry in body.entries where entry.kind != .error { recoverer.markMissing(entry, by: index) }
        }
        roster[index].withholdWrites(from: version)
        sendWithheldWrites()
        if wasIdle { scrubber.pauseScrub() }
        recoverer.continueRecovery()
    }

    // MARK: Commits

    /// The version up to which every member has everything on disk.
    var leastCommitted: Version {
        guard var least = members.first?.committed else { return .zero }
        for member in members where member.committed < least { least = member.committed }
        return least
    }

    /// A member has committed everything up to `version`; requests that all members have committed are answered.
    func memberCommitted(_ osd: OSDID, _ version: Version, isFull: Bool) {
        assert(phase == .active)
        guard let index = members.index(of: osd) else { return }
        recordFullness(of: index, isFull: isFull)
        // A version that was never ordered cannot have been committed, so such a message is ignored.
        guard version <= lastUpdate, roster[index].recordCommit(through: version) else { return }
        if isWithholding {
            sendWithheldWrites()
            // Recovery may have waited only for this commit.
            if !isWithholding { recoverer.continueRecovery() }
        }
        completeWrites(after: osd)
        // The end of a backfill waits for writes.
        if backfills.current?.isEnding == true { backfiller.finishBackfillWindowIfDone() }
    }

    /// Replies to the writes that all members have committed. `osd` was the last to acknowledge.
    private func completeWrites(after osd: OSDID) {
        let everywhere = leastCommitted
        // Peek at the version and then remove the write, to avoid a copy.
        while let version = writes.first?.version, version <= everywhere {
            let write = writes.removeFirst()
            assert(members.allSatisfy { $0.committed >= write.version })
            if write.request != .none {
                var reply = OperationReply(
                    number: write.request.number, outcome: .done(errno: write.errno), version: write.version,
                    outputs: write.outputs)
                reply.times.last = osd
                if write.loggedOnly.isEmpty
                    || acting.count(where: { !write.loggedOnly.contains($0) }) >= recoverer.copiesNeeded
                {
                    host.reply(reply, to: write.client)
                } else {
                    host.occurred(.awaitedCopies)
                    heldReplies[write.object, default: []].append((reply, write.client))
                }
            }
            for listing in write.listings { host.reply(listing.reply, to: listing.client) }
            if write.request == .none { resolver.lostEntryCommitted(write.version) }
            if write.watch != nil { watches.recordRenewal(by: write) }
            if !heldReplies.isEmpty, !writes.contains(where: { $0.object == write.object }) {
                sendHeldReplies(for: write.object)
            }
            scheduler.release(.write(write.span), of: write.object)
            if write.request == .none { trimmer.trimCompleted(write.version) }
        }
        erasure?.writesCommitted()
        if scrubber.awaitsCommits { scrubber.beginComparisons() }
        if !scheduler.requests.early.isEmpty { scheduler.admitThrottledRequests() }
    }

    /// Answers the writes to an object if enough members have it now. Call this when no write to it is in progress.
    func sendHeldReplies(for head: ObjectID) {
        guard !heldReplies.isEmpty, recoverer.hasEnoughCopies(head) else { return }
        for (reply, client) in heldReplies.removeValue(forKey: head) ?? [] { host.reply(reply, to: client) }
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

    func confirmWrites(to osd: OSDID) {
        guard phase == .active else { return }
        send(.committed(Confirmation(committed: leastCommitted, epoch: host.epoch, ordered: info.lastUpdate)), to: osd)
    }

    /// The newest write in progress to the window.
    func newestWrite(to window: ScrubWindow) -> Version {
        writes.last { window.touches($0.object) }?.version ?? .zero
    }

    /// Records the log's head every second or so, so that writes need no timestamps of their own.
    func sampleLogHead() {
        guard let oldest = writes.first else { return logHeadSamples.removeAll() }
        while let mark = logHeadSamples.first, mark.through < oldest.version { logHeadSamples.removeFirst() }
        guard logHeadSamples.last?.through != lastUpdate else { return }
        logHeadSamples.append(LogHeadSample(at: host.nowMilliseconds, through: lastUpdate))
    }

    func slowWrites(after limit: UInt64) -> (count: Int, oldest: UInt64, waitingFor: [OSDID])? {
        guard let first = writes.first, let oldest = logHeadSamples.first(where: { $0.through >= first.version }) else {
            return nil
        }
        let now = host.nowMilliseconds
        guard now - oldest.at >= limit, let last = logHeadSamples.last(where: { now - $0.at >= limit }) else {
            return nil
        }
        let waitingFor = members.filter { $0.committed < first.version }.map(\.osd)
        return (writes.prefix { $0.version <= last.through }.count, now - oldest.at, waitingFor)
    }

    func checkInvariants() {
        assert(phase == .active || writes.isEmpty && heldReplies.isEmpty)
        guard isActivated else { return }
        assert(members.allSatisfy { $0.committed <= lastUpdate && ($0.osd != me || $0.missing.isEmpty) })
        guard let first = writes.first, let last = writes.last else { return assert(leastCommitted == lastUpdate) }
        assert(first.version > leastCommitted && first.version.epoch == interval && last.version == lastUpdate)
        assert(scheduler.requests.isBeingWritten(first.object) && scheduler.requests.isBeingWritten(last.object))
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
