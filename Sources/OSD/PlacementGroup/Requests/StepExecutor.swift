import Protocol
import Storage
import Wire

/// Executes requests that change their object. Their steps change a draft in order, and each sees the changes of the
/// steps before it. `Replicator` then orders the draft as one write.
final class StepExecutor<Host: PGHost>: PGComponent<Host>, UsesCounter, UsesScheduler, UsesWatches, ReadsRecovery,
    UsesRecoverer, UsesErasure
{
    private var postponed = PostponedWrites()
    let reader: ObjectReader<Host>, replicator: Replicator<Host>

    override init(_ context: PGContext<Host>) {
        (reader, replicator) = (context.reader, context.replicator)
        super.init(context)
    }

    func cancel() { postponed = PostponedWrites() }
    func expirePostponedWrites() { postponed.expire(now: host.nowMilliseconds) }
    func blockingErrno(to request: OperationRequest) -> Int32? { postponed.blockingErrno(to: request) }

    // MARK: Flat writes

    /// Submits the request as a `FlatWrite`, or makes it wait for a load. Returns false if it needs the general path.
    ///
    /// This is the fast path for plain overwrites: a single write within an object's size that creates no clone, in a
    /// PG whose members all have the object. It needs no draft and no list of operations, and stores the same bytes as
    /// the general path. Admission, resends and completion are the same for both.
    func tryFlatWrite(_ request: OperationRequest, _ client: SessionID) -> Bool {
        guard request.steps.count == 1, case .write(var offset, var data) = request.steps[0], !data.isEmpty,
            data.count <= Overwrite.longest, request.dialect?.optionalSteps.isEmpty != false, takesFlatWrites
        else { return false }
        let object = request.object
        guard reader.loadOrRestart(.write(object, offset: offset, length: UInt64(data.count)), for: request, client)
        else {
            return true
        }
        guard let size = host.size(of: object), offset + UInt64(data.count) <= size,
            log.outcome(of: request.id) == nil, postponed.blockingErrno(to: request) == nil
        else { return false }
        if (offset | UInt64(data.count)) % PGLimits.blockSize != 0 {
            guard let whole = host.widened(object, offset: offset, data: data) else { return false }
            (offset, data) = whole
        }
        guard let write = prepareFlatWrite(of: data, at: offset, size: size, for: request) else { return false }
        replicator.replicate(write, for: request, from: client)
        assert(lastUpdate == write.entry.version)
        return true
    }

    /// Only the general path handles layouts, recovery, a full PG and the trimming of the log.
    private var takesFlatWrites: Bool {
        host.flags.level.supports(.flatWrites) && !isErasureCoded && !recovery.isWorking
            && log.entries.count < host.tuning.logCut && replicator.hasSpace
    }

    /// Computes what the write stores, and counts it in the totals. Nil if it has to record a new snapshot first, or
    /// the object has lost blocks.
    private func prepareFlatWrite(of data: Bytes, at offset: UInt64, size: UInt64, for request: OperationRequest)
        -> FlatWrite?
    {
        let object = request.object
        let before = store.objectInfo(of: object)
        guard before.version != .zero, !before.hasAmbiguousNames else { return nil }
        // Most objects have no attributes, which their digest shows.
        guard before.digests.attributes == 0 || store.lostBlocks(of: object) == nil else { return nil }
        var digests = before.digests
        var changedSet: Bytes?
        if before.flags.isEmpty {
            guard request.context.isNone else { return nil }
        } else {
            guard before.flags == .hasSnapshots, let stored = host.attribute(Name.snapshotsAttribute, of: object)
            else { return nil }
            var set = StoreView<Host>.snapSet(stored, of: object)
            guard request.context.sequence <= set.sequence else { return nil }
            let shared = set.overlap.bytes(upTo: size)
            if set.changed(offset: offset, length: UInt64(data.count)) {
                let encoded = set.encoded
                digests.attributes &-= MetadataDigest.of(Name.snapshotsAttribute, stored)
                digests.attributes &+= MetadataDigest.of(Name.snapshotsAttribute, encoded)
                changedSet = encoded
                if counter.totals.hasCounted(object) {
                    counter.recordChange(
                        from: VersionBytes(whole: size, shared: shared),
                        to: VersionBytes(whole: size, shared: set.overlap.bytes(upTo: size)))
                }
            }
        }
        let logsBlocks = host.flags.level.supports(.deltaTransfers)
        let entry = LogEntry(
            kind: .modify, object: object, version: nextVersion(), prior: before.version, request: request.id,
            changed: logsBlocks ? BlockSpan(touching: offset..<offset + UInt64(data.count)) : nil)
        let info = ObjectInfo(
            version: entry.version, modified: request.dialect?.modified ?? host.wallNanoseconds, digests: digests,
            flags: before.flags)
        return FlatWrite(
            entry, stored: PGKeys.entry(entry), in: id, info: info.encoded, snapSet: changedSet, offset: offset,
            data: data)
    }

    // MARK: Drafts

    func executeWrite(_ request: OperationRequest, _ client: SessionID) {
        assert(request.isWrite && missing[request.object] == nil)
        guard request.metadataSize <= OperationLimits.metadataSize else {
            scheduler.sendReply(request, client, errno: Errno.tooLarge)
            return scheduler.wakeAfterNoOpWrite(request.object)
        }
        if let errno = postponed.blockingErrno(to: request) {
            scheduler.sendReply(request, client, errno: errno)
            return scheduler.wakeAfterNoOpWrite(request.object)
        }
        if recovery.isWorking, recoverer.lacksSpaceForEnoughCopies(request.object), !removesWithoutClone(request) {
            return refuseForSpace(request, client)
        }
        if case .rollback(let snap)? = request.steps.first { return rollBack(to: snap, request, client) }
        let before = store.objectInfo(of: request.object)
        let exists = before.version != .zero && !before.flags.contains(.isWhiteout)
        let draft = ObjectDraft(request.object, exists: exists, flags: before.flags)
        var execution = Execution(request: request, client: client, draft: draft, before: before)
        if let need = run(&execution) {
            scheduler.hold(request.object)
            resolvePrerequisite(need, for: execution)
        }
    }

    /// Continues a held request when the data that its step reads is available.
    func continueWrite(_ execution: inout Execution) {
        assert(scheduler.requests.isHeld(execution.request.object))
        let (request, client) = (execution.request, execution.client)
        if scheduler.mayBlock, scheduler.isBlocked(request) {
            // Restart if a member must first recover the object, or the object is being scrubbed.
            return scheduler.restartRequest(request, client)
        }
        if isFenced(request) {
            scheduler.sendReply(request, client, errno: Errno.blocklisted)
            return scheduler.releaseHold(request.object)
        }
        if let need = run(&execution) {
            resolvePrerequisite(need, for: execution)
        } else {
            scheduler.releaseHold(request.object)
        }
    }

    private func resolvePrerequisite(_ need: DraftNeed, for execution: Execution) {
        assert(scheduler.requests.isHeld(execution.request.object))
        switch need {
        case .read(let offset, let length): reader.fetchStepData(offset: offset, length: length, for: execution)
        case .base(let plan, let data): erasure?.storeBaseAndResumeWrite(plan, data: data, for: execution)
        case .space: scheduler.restartRequest(execution.request, execution.client)
        }
    }

    /// Runs the steps and submits their result as a write. Returns the missing prerequisite instead, if there is one.
    private func run(_ execution: inout Execution) -> DraftNeed? {
        let (request, client, before) = (execution.request, execution.client, execution.before)
        while execution.step < request.steps.count {
            switch applyStep(request.steps[execution.step], in: &execution) {
            case .done(let output): execution.completeStep(output)
            case .failed(Errno.awaitsSpace):
                refuseUntilRetry(request, client, errno: Errno.awaitsSpace)
                return nil
            case .failed(Errno.noSpace) where erasure?.beginSpaceWait(request) == true: return .space
            case .failed(let errno):
                if execution.skipIfOptional(errno) { continue }
                // A resend must fail in the same way, whatever has changed by then. This includes requests that were
                // refused for lack of space, since there may be space when the resend arrives. The log has reserved
                // space, and the acknowledgements of the entry report which members are still full.
                replicator.logOutcome(
                    of: request, client, errno: errno, prior: before.version, outputs: execution.outputsAfterFailure)
                return nil
            case .reads(let offset, let length):
                return .read(offset: offset, length: length)
            }
        }
        guard before.digests.attributes == 0 || store.replaceLostBlocks(in: &execution.draft) else {
            replicator.logOutcome(of: request, client, errno: Errno.inputOutput, prior: before.version)
            return nil
        }
        do { try erasure?.prepareWrite(&execution) } catch { return error }
        if !execution.hasRead || loadChanges(of: execution) {
            submitDraft(&execution.draft, before: before, request, client)
        }
        return nil
    }

    /// Returns true if the changes of a request that has read data can be applied from memory. Otherwise the request
    /// waits for a load, and keeps its results. It is not restarted, because the store would evict the loaded items
    /// while the request read its data again.
    private func loadChanges(of execution: Execution) -> Bool {
        let (head, context) = (execution.draft.object, execution.request.context)
        let mayClone = !context.isNone && context.sequence > store.snapSet(of: head).sequence
        let operations = (mayClone ? [.clone(head, to: head.at(context.sequence))] : []) + execution.draft.operations
        if reader.ensureLoaded(.operations(operations), for: .changes(execution)) { return true }
        scheduler.hold(head)
        return false
    }

    /// Submits the result of the steps as a write.
    func submitDraft(
        _ draft: inout ObjectDraft, before: ObjectInfo, _ request: OperationRequest, _ client: SessionID
    ) {
        let prior = before.version
        // Replicas refuse a message with more operations.
        guard draft.operations.count <= PGLimits.draftOperations else {
            return replicator.logOutcome(of: request, client, errno: Errno.tooLarge, prior: prior)
        }
        if draft.isRemoved { watches.disconnectWatches(of: draft.object, errno: Errno.noEntry) }
        guard draft.isChanged else {
            if request.onlyWatches, scheduler.hasValidReadLease() {
                // A resend would have the same result, and the request has waited for the writes that it has seen. So
                // it can be answered like a read.
                scheduler.sendReply(request, client, outputs: draft.outputs)
                return scheduler.wakeAfterNoOpWrite(draft.object)
            }
            // Log this no-op like any other write. It may be a no-op only because of writes that are not durable yet,
            // and a resend must not have a different effect.
            return replicator.logOutcome(of: request, client, errno: 0, prior: prior, outputs: draft.outputs)
        }
        guard request.context.isNone, draft.flags.isEmpty else {
            return finishWriteWithSnapshots(draft, prior: prior, request, client)
        }
        if draft.exists {
            let digests = store.digests(of: draft.object, before: before, after: draft.operations)
            let modified = request.dialect?.modified ?? host.wallNanoseconds
            let info = ObjectInfo(version: nextVersion(), modified: modified, digests: digests)
            draft.append(.setAttribute(draft.object, name: ObjectInfo.attribute, value: info.encoded))
        }
        replicator.logAndReplicate(
            draft.operations, kind: draft.exists ? .modify : .delete, prior: prior, outputs: draft.outputs, errno: 0,
            for: request, from: client)
    }

    /// Replicates a draft that no client has asked for.
    func submitInternalWrite(_ draft: inout ObjectDraft, before: ObjectInfo) {
        submitDraft(&draft, before: before, replicator.internalRequest(on: draft.object), SessionID(0))
    }

    // MARK: Refusals

    /// Refuses a write without a log entry, because it will be tried again.
    func refuseUntilRetry(_ request: OperationRequest, _ client: SessionID, errno: Int32) {
        if request.dialect != nil { postponed.add(request, errno: errno, now: host.nowMilliseconds) }
        scheduler.sendReply(request, client, errno: errno)
        scheduler.wakeAfterNoOpWrite(request.object)
    }

    /// Refuses a request that the primary, or too many members, have no space for. Nothing of it is applied.
    func refuseForSpace(_ request: OperationRequest, _ client: SessionID) {
        guard request.dialect?.waitsForSpace != true else {
            return refuseUntilRetry(request, client, errno: Errno.awaitsSpace)
        }
        replicator.logOutcome(of: request, client, errno: Errno.noSpace, prior: store.version(of: request.object))
    }

    /// True if the request removes its object, and leaves no clone. That needs no copy of the data.
    private func removesWithoutClone(_ request: OperationRequest) -> Bool {
        guard request.steps.filter(\.mayWrite) == [.remove] else { return false }
        let set = store.snapSet(of: request.object)
        return set.clones.isEmpty && !request.context.snaps.contains { $0 > set.sequence && !isRemoved($0) }
    }

    // MARK: Steps

    /// Adds a step to the draft.
    func applyStep(_ step: ObjectOperation, in execution: inout Execution) -> StepOutcome {
        let object = execution.draft.object
        let mayNeedSpace = step.addsData || (step.clearsPartialBlock && (execution.mayShareData || isErasureCoded))
        if mayNeedSpace, !replicator.hasSpace, !isInPlaceOverwrite(step, in: execution),
            !(step.needsLittleSpace && (execution.draft.exists || step.isCreation) && execution.request.triesWhenFull),
            !(host.hasReserve(id.pool) && execution.request.steps.contains(.tryWhenFull)),
            !(execution.request.usesReserve && host.mayRecover(execution.request.dataSize, usingReserve: true))
        {
            if execution.request.dialect?.waitsForSpace == true { return .failed(errno: Errno.awaitsSpace) }
            return .failed(errno: replicator.isFull ? Errno.noSpace : Errno.quota)
        }
        switch step {
        case .create(let exclusive):
            if exclusive, execution.draft.exists { return .failed(errno: Errno.exists) }
            // Ceph clients treat the version in the reply as the object's, so the object must get that version.
            if !execution.draft.exists || execution.request.dialect != nil { execution.draft.append(.touch(object)) }
        case .write(let offset, let data):
            execution.draft.append(.write(object, offset: offset, data: data))
        case .writeFull(let data):
            let isInPlace = !replicator.hasSpace && isInPlaceOverwrite(step, in: execution)
            if !isInPlace { execution.draft.append(.truncate(object, size: 0)) }
            execution.draft.append(.write(object, offset: 0, data: data))
        case .append, .writeSame:
            return applyComputedWrite(step, in: &execution)
        case .zero(let offset, let length):
            if execution.draft.exists { execution.draft.append(.zero(object, offset: offset, length: length)) }
        case .truncate(let size):
            if execution.draft.exists { execution.draft.append(.truncate(object, size: size)) }
        case .remove:
            guard execution.draft.exists else { return .failed(errno: Errno.noEntry) }
            execution.draft.append(.remove(object))
        case .setAttribute(let name, let value):
            guard store.isClientAttribute(name) else { return .failed(errno: Errno.invalid) }
            guard attributeFits(name, value, in: execution.draft) else { return .failed(errno: Errno.tooLarge) }
            execution.draft.append(.setAttribute(object, name: name, value: value))
        case .removeAttribute(let name):
            guard store.isClientAttribute(name) else { return .failed(errno: Errno.invalid) }
            if execution.draft.exists { execution.draft.append(.removeAttribute(object, name: name)) }
        case .setOmap(let entries):
            execution.draft.append(.setOmap(object, entries: entries))
        case .removeOmap(let keys):
            if execution.draft.exists { execution.draft.append(.removeOmap(object, keys: keys)) }
        case .removeOmapRange(let from, let to):
            if execution.draft.exists { execution.draft.append(.removeOmapRange(object, from: from, to: to)) }
        case .clearOmap:
            if execution.draft.exists { execution.draft.append(.clearOmap(object)) }
        case .watch, .unwatch:
            return watches.applyWatchStep(step, in: &execution)
        case .call(let call):
            let (outcome, draft) = callClassMethod(call, in: execution)
            if case .done = outcome { execution.draft = draft }
            return outcome
        default:
            return evaluate(step, in: execution)
        }
        return .done(.empty)
    }

    /// Whether the object's attributes stay within limits: they are in one record, and each change of it logs the whole
    /// record.
    private func attributeFits(_ name: Name, _ value: Bytes, in draft: ObjectDraft) -> Bool {
        guard name.utf8.count <= StorageLimits.attributeName, value.count <= StorageLimits.attributeValue else {
            return false
        }
        var attributes = store.attributes(in: draft).filter { !store.isLayoutAttribute($0.key) }
        attributes[name] = value
        return attributes.count <= OperationLimits.attributes
            && attributes.reduce(0) { $0 + $1.key.utf8.count + $1.value.count } <= OperationLimits.attributesSize
    }

    /// True if the step needs no new space here: it overwrites or discards data that no snapshot shares, or creates
    /// an object that exists. A member whose copy is allocated differently may still refuse it.
    private func isInPlaceOverwrite(_ step: ObjectOperation, in execution: Execution) -> Bool {
        let draft = execution.draft
        if case .create = step { return draft.exists }
        let range: Range<UInt64>
        switch step {
        case .write(let offset, let data): range = offset..<offset + UInt64(data.count)
        case .writeSame(let offset, let length, _): range = offset..<offset + length
        case .writeFull(let data) where store.size(in: draft) == UInt64(data.count): range = 0..<UInt64(data.count)
        case .zero(_, let length):
            guard store.layoutSummary(of: draft.object) == nil, length > 0 else { return false }
            // Only its partial blocks are written again, unless they are holes.
            return step.rewrittenRanges.allSatisfy { block in
                let stored = store.extents(of: draft.object, offset: block.lowerBound, length: UInt64(block.count))
                return draft.keepsBlocks && stored.allSatisfy { isInPlaceOverwrite(of: $0, in: execution) }
            }
        default: return false
        }
        return isInPlaceOverwrite(of: range, in: execution)
    }

    private func isInPlaceOverwrite(of range: Range<UInt64>, in execution: Execution) -> Bool {
        let draft = execution.draft
        // Each refused write grows the member's missing set, which must fit into a message.
        guard !members.contains(where: { $0.isFull && $0.missing.count >= PGLimits.missingObjects / 2 }) else {
            return false
        }
        guard !range.isEmpty, erasure?.mayOverwrite(execution.request) != false, draft.keepsBlocks,
            host.takesOverwrites,
            !isShared(range, of: draft.object, under: execution.request.context)
        else { return false }
        return store.extents(of: draft.object, offset: range.lowerBound, length: UInt64(range.count)) == [range]
    }

    /// True if a clone shares blocks of the head's range, or will after a write with this context.
    private func isShared(_ range: Range<UInt64>, of head: ObjectID, under context: SnapContext) -> Bool {
        var set = store.snapSet(of: head)
        if context.snaps.contains(where: { $0 > set.sequence && !isRemoved($0) }) { return true }
        guard !set.clones.isEmpty else { return false }
        // After a rollback, the head shares blocks with a clone that is not the newest.
        return set.changed(offset: range.lowerBound, length: UInt64(range.count))
            || erasure?.mayShareStripes(range, of: head) ?? (host.spaceNeeded(toWrite: [range], of: head) > 0)
    }

    /// Writes whose offset or content has to be computed.
    private func applyComputedWrite(_ step: ObjectOperation, in execution: inout Execution) -> StepOutcome {
        let object = execution.draft.object
        switch step {
        case .append(let data):
            let end = store.size(in: execution.draft)
            guard UInt64(data.count) <= StorageLimits.objectSize - end else { return .failed(errno: Errno.tooLarge) }
            execution.draft.append(.write(object, offset: end, data: data))
        case .writeSame(let offset, let length, let pattern):
            guard !pattern.isEmpty, length % UInt64(pattern.count) == 0 else { return .failed(errno: Errno.invalid) }
            let data = Bytes.encoding(capacity: Int(length)) { writer in
                for _ in 0..<Int(length) / pattern.count { writer.writeRaw(pattern) }
            }
            execution.draft.append(.write(object, offset: offset, data: data))
        default:
            preconditionFailure("\(step) writes what it says")
        }
        return .done(.empty)
    }
}

extension OperationRequest {
    /// Whether the request may make small changes when OSDs are full.
    var triesWhenFull: Bool {
        steps.contains(.tryWhenFull) && metadataSize + contentSize <= OperationLimits.sizeWhenFull
    }

    /// The bytes that the request writes with `write`.
    fileprivate var dataSize: Int {
        steps.reduce(0) { sum, step in if case .write(_, let data) = step { sum + data.count } else { sum } }
    }

    /// The bytes that the request writes with `writeFull`.
    private var contentSize: Int {
        steps.reduce(0) { sum, step in if case .writeFull(let data) = step { sum + data.count } else { sum } }
    }

    /// The bytes of omap entries and attributes that the request sets, and of keys that it removes. They all go into
    /// one journal record.
    var metadataSize: Int {
        steps.reduce(0) { sum, step in
            switch step {
            case .setOmap(let entries): sum + entries.reduce(0) { $0 + $1.key.count + $1.value.count }
            case .setAttribute(_, let value): sum + value.count
            case .removeOmap(let keys): sum + keys.reduce(0) { $0 + $1.count }
            default: sum
            }
        }
    }
}

extension ObjectOperation {
    /// True for changes that need little space, such as the names of images, or the block at which an image is
    /// truncated.
    fileprivate var needsLittleSpace: Bool {
        switch self {
        case .setAttribute, .setOmap, .create, .writeFull, .zero, .truncate: true
        default: false
        }
    }

    fileprivate var isCreation: Bool { if case .create = self { true } else { false } }

    /// True if the step zeroes part of a block. If snapshots share the block, or it is coded, the rest of it must be
    /// written again.
    fileprivate var clearsPartialBlock: Bool {
        let block = PGLimits.blockSize
        return switch self {
        case .zero(let offset, let length): offset % block != 0 || (offset &+ length) % block != 0
        case .truncate(let size): size % block != 0
        default: false
        }
    }

    /// True if the step needs space.
    fileprivate var addsData: Bool {
        switch self {
        case .write, .append, .writeSame, .writeFull, .create, .setAttribute, .setOmap: true
        default: false
        }
    }

    /// The range of a write, or the partial blocks of a discard.
    var rewrittenRanges: [Range<UInt64>] {
        let size = PGLimits.blockSize
        switch self {
        case .write(let offset, let data) where offset <= Int64.max: return [offset..<offset + UInt64(data.count)]
        case .zero(let offset, let length):
            return [offset, offset &+ length].filter { $0 % size != 0 && $0 <= Int64.max }.map {
                $0 / size * size..<($0 / size + 1) * size
            }
        default: return []
        }
    }
}
