import Protocol
import Storage
import Wire

/// Admits the requests of clients on the primary, and decides when each may begin. A request waits for the PG, for
/// earlier requests on its object, for a read lease, or for the recovery or comparison of its object.
///
/// A request that needs something from the disk holds its object, and begins again when the store has loaded it. The
/// OSD's event loop does not wait for that, so other objects and PGs go on.
final class RequestScheduler<Host: PGHost>: PGComponent<Host>, UsesWatches, ReadsRecovery, UsesRecoverer,
    ReadsBackfills, UsesBackfiller, UsesScrubber, UsesTrimmer, UsesErasure
{
    /// The requests in progress and the waiting requests. Only an active primary has requests at their objects.
    private(set) var requests = ObjectQueue()
    /// When the read lease expires, as of the last check. It may have been extended since, but never shortened.
    private var readableUntil: UInt64 = 0
    private let reader: ObjectReader<Host>, executor: StepExecutor<Host>, replicator: Replicator<Host>

    override init(_ context: PGContext<Host>) {
        (reader, executor, replicator) = (context.reader, context.executor, context.replicator)
        super.init(context)
    }

    func cancel() { (requests, readableUntil) = (ObjectQueue(), 0) }

    // MARK: Admission

    /// Admits a request, or lets it wait for the PG.
    func submit(_ request: OperationRequest, from client: SessionID) {
        // A request does not overtake earlier ones that wait. In a PG that is paused for a merge, all requests wait,
        // including reads: after the merge another OSD may be the primary of these objects, and it does not wait for
        // this one's leases to end.
        if phase == .active, requests.early.isEmpty, !isPausedForMerge,
            !request.isWrite || replicator.writes.count < PGLimits.writesInFlight
        {
            admit(request, client)
        } else if requests.early.count < PGLimits.waitingRequests {
            requests.waitForService(request, client)
            host.waits(request, from: client, for: phase == .active && !isPausedForMerge ? .writes : .group)
        } else {
            sendReply(request, client, errno: Errno.tryAgain)
        }
    }

    func serveWaitingRequests() {
        guard phase == .active, !isPausedForMerge else { return }
        for (request, client) in requests.takeEarlyRequests() {
            host.begins(request, from: client)
            submit(request, from: client)
        }
    }

    /// Admits requests that waited for the number of writes in progress to drop.
    func admitThrottledRequests() {
        assert(isPrimary)
        while replicator.writes.count < PGLimits.writesInFlight / 2, phase == .active, !isPausedForMerge,
            let (request, client) = requests.takeEarlyRequest()
        {
            host.begins(request, from: client)
            admit(request, client)
        }
    }

    /// Begins a request, or queues it at its object.
    private func admit(_ request: OperationRequest, _ client: SessionID) {
        assert(phase == .active && !isPausedForMerge)
        if isFenced(request) { return sendReply(request, client, errno: Errno.blocklisted) }
        guard range.contains(request.object) else { return sendReply(request, client, errno: Errno.invalid) }
        switch request.steps.first {
        case .listObjects(let after, let prefix, let limit)?:
            // Without a lease, the client repeats its request after some time.
            guard request.isWrite || hasValidReadLease() else {
                return sendReply(request, client, errno: Errno.tryAgain)
            }
            return handleListRequest(request, client, after: after, prefix: prefix, limit: limit)
        case .acknowledge?:
            return watches.handleNotifyAck(request, client)
        default: break
        }
        if isOfRemovedSnapshot(request) { return sendReply(request, client, errno: Errno.stale) }
        guard requests.mayBegin(request), mayProceed(request) else { return enqueueWaitingRequest(request, client) }
        perform(request, client)
    }

    /// True for a request on a removed snapshot. Its data may be trimmed already, so "no such object" would be wrong.
    private func isOfRemovedSnapshot(_ request: OperationRequest) -> Bool {
        request.snap != .head && isRemoved(request.snap)
    }

    private func enqueueWaitingRequest(_ request: OperationRequest, _ client: SessionID) {
        requests.enqueue(request, client)
        if !request.isWrite, !hasValidReadLease() {
            host.occurred(.waitedForLease)
            requests.waitForLease(request.object)
        }
        host.waits(request, from: client, for: waitCause(of: request))
        if mayBlock, isBlocked(request) { recoverer.expediteRecovery(request) }
        erasure?.requestQueued(for: request.object)
    }

    /// Why a request has to wait, for diagnostics.
    private func waitCause(of request: OperationRequest) -> RequestTimes.Cause {
        if mayBlock, isBlocked(request) { return scrubber.isBlocking ? .scrub : .recovery }
        return request.isWrite || hasValidReadLease() ? .object : .lease
    }

    /// True unless the request needs an object that is missing or being compared, a fold, or a lease that has expired.
    private func mayProceed(_ request: OperationRequest) -> Bool {
        if mayBlock, isBlocked(request) { return false }
        if let erasure, erasure.mustDelay(request) { return false }
        if request.isWrite || hasValidReadLease() { return true }
        requests.waitForLease(request.object)
        return false
    }

    private func perform(_ request: OperationRequest, _ client: SessionID) {
        assert(phase == .active && range.contains(request.object))
        assert(!requests.isHeld(request.object))
        guard !executor.tryFlatWrite(request, client), loadIfNeeded(for: request, client) else { return }
        if request.isWrite {
            // Both the request and its resend may have waited here.
            if replicator.handleIfDuplicate(request, client) { return wakeAfterNoOpWrite(request.object) }
            executor.executeWrite(request, client)
        } else if let errno = executor.blockingErrno(to: request) {
            sendReply(request, client, errno: errno)
        } else {
            requests.begin(.read(request.span), of: request.object)
            reader.executeRead(request, client, outputs: [], step: 0)
        }
    }

    /// True if everything that the request's steps need is in memory. Otherwise it is restarted after the load.
    private func loadIfNeeded(for request: OperationRequest, _ client: SessionID) -> Bool {
        guard reader.loadOrRestart(.record(request.object), for: request, client) else { return false }
        var version = request.object
        if request.snap != .head, let clone = clone(neededBy: request) {
            guard reader.loadOrRestart(.record(clone), for: request, client) else { return false }
            version = clone
        }
        for case .sparseRead(let offset, let length) in request.steps {
            guard reader.loadOrRestart(.extents(version, offset: offset, length: UInt64(length)), for: request, client)
            else {
                return false
            }
        }
        // A plain object that grows gets a layout of its extents.
        if isErasureCoded, request.isWrite, store.layoutSummary(of: version) == nil, let size = host.size(of: version),
            size > 0
        {
            guard reader.loadOrRestart(.extents(version, offset: 0, length: size), for: request, client) else {
                return false
            }
        }
        // A full PG accepts only writes over existing data.
        return replicator.hasSpace
            || request.steps.lazy.flatMap(\.rewrittenRanges).allSatisfy {
                reader.loadOrRestart(
                    .extents(version, offset: $0.lowerBound, length: UInt64($0.count)), for: request, client)
            }
    }

    /// Lists the PG's objects, for a request with no other steps. The output has the names, the cursor, and the number
    /// of hash bits that the objects share. That number defines the hash range of the listing. With snapshots in
    /// the request's context, the listing may leave out objects that have not changed since the oldest of them.
    private func handleListRequest(
        _ request: OperationRequest, _ client: SessionID, after: ObjectID?, prefix: Bytes, limit: UInt32
    ) {
        guard request.steps.count == 1, limit > 0 else { return sendReply(request, client, errno: Errno.invalid) }
        // Trimming removes the traces of changes.
        guard !request.context.snaps.contains(where: isRemoved) else {
            return sendReply(request, client, errno: Errno.stale)
        }
        let query = ObjectQuery(
            range, prefix: prefix, after: after, limit: Int(limit), changedSince: request.context.snaps.last ?? .none)
        var page = host.objects(matching: query)
        // Missing objects exist too, and may have changed.
        if !missing.isEmpty { page.include(missing.keys, for: query) }
        let isPlain = prefix.isEmpty && snapIndex.isEmpty && page.objects.allSatisfy { $0.snap == .head }
        let names = (isPlain && request.snap == .head ? page.objects : existingHeads(page.objects, at: request.snap))
            .map(\.name)
        let output = Bytes.encoding(capacity: 64 * names.count + 64) { writer in
            writer.writeArray(names) { $1.encode(into: &$0) }
            writer.writeOptional(page.last) { $1.encode(into: &$0) }
            writer.writeU8(intervals.current.bits)
        }
        let reply = OperationReply(
            number: request.id.number, outcome: .done(errno: 0), version: info.lastUpdate, outputs: [output])
        replicator.sendAfterPendingWrites(reply, to: client)
    }

    /// Selects the heads of the objects that exist now, or existed at a snapshot. For `.none`, selects all that have
    /// any version. Objects that this copy lacks count as existing.
    private func existingHeads(_ objects: [ObjectID], at snap: SnapID) -> [ObjectID] {
        if snap == .none { return objects.filter { $0.snap == .head } }
        return objects.filter { object in
            guard object.snap == .head else { return false }
            guard missing[object] == nil else { return true }
            let request = OperationRequest(
                id: .none, epoch: interval, group: id, object: object, steps: [], snap: snap)
            // Wait for a missing clone: the head alone does not tell whether that clone serves the snapshot.
            if let clone = clone(neededBy: request), missing[clone] != nil { return true }
            return store.makeDraft(of: request).exists
        }
    }

    // MARK: Replies

    func sendReply(_ request: OperationRequest, _ client: SessionID, errno: Int32 = 0, outputs: [Bytes] = []) {
        let version = request.dialect == nil ? lastUpdate : versionSeen(by: request, errno: errno)
        host.reply(
            OperationReply(number: request.id.number, outcome: .done(errno: errno), version: version, outputs: outputs),
            to: client)
    }

    /// The object's version for a reply. A read of a clone gets the clone's, which is what a guard compares. A read
    /// that has overtaken writes gets the version before them, because they may still be lost.
    private func versionSeen(by request: OperationRequest, errno: Int32) -> Version {
        let object = errno == 0 && request.snap != .head ? store.makeDraft(of: request).object : request.object
        guard !request.isWrite, requests.isBeingWritten(object),
            let passed = replicator.writes.first(where: { $0.object == object })
        else { return store.clientVersion(of: object) }
        return passed.prior
    }

    func finishRead(_ request: OperationRequest, _ client: SessionID, errno: Int32 = 0, outputs: [Bytes]) {
        assert(!request.isWrite)
        sendReply(request, client, errno: errno, outputs: outputs)
        endRead(request)
    }

    // MARK: Objects in use

    func begin(_ use: ObjectQueue.Use, of object: ObjectID) { requests.begin(use, of: object) }

    /// An operation on the object has ended: requests that waited for it continue, in their order of arrival.
    func release(_ use: ObjectQueue.Use, of object: ObjectID) {
        if requests.end(use, of: object), recovery.awaitsWrites { recoverer.resumeRecovery(of: object) }
        erasure?.objectReleased(object)
        resumeWaitingRequests(object)
    }

    /// A request that changes nothing has ended.
    func endRead(_ request: OperationRequest) { release(.read(request.span), of: request.object) }

    /// Blocks all other requests on the object until `releaseHold`.
    func hold(_ object: ObjectID) { begin(.hold, of: object) }

    func releaseHold(_ object: ObjectID) { release(.hold, of: object) }

    /// True if the object is locked, and the lock holder would not notice a change to the object. A write that is still
    /// waiting for data does not count: it restarts when its read is invalidated.
    func isHeldWithDraft(_ head: ObjectID) -> Bool {
        requests.isHeld(head) && !reader.isReading(forWriteTo: head)
    }

    /// True while versions of the object are being written.
    func isBeingWritten(_ object: ObjectID) -> Bool { requests.isBeingWritten(object.head) }

    /// True if an internal write can change the object's list of watchers now.
    func mayUpdateWatchers(of object: ObjectID) -> Bool {
        requests.isIdle(object) && replicator.writes.count < PGLimits.writesInFlight && requests.early.isEmpty
            && (!mayBlock || (!recoverer.isMissingOnAnyMember(object) && !scrubber.isBeingCompared(object)))
    }

    /// True while a renewal of the watch is in progress. The client sends no other before the reply, and a member may
    /// be slow to store the renewal or the requests before it.
    func isBeingRenewed(_ key: WatchKey) -> Bool {
        replicator.writes.contains {
            $0.watch == key.cookie && $0.request.client == key.client && $0.object == key.object
        }
            || requests.waitingRequests(for: key.object).contains {
                $0.request.watch == key.cookie && $0.request.id.client == key.client
            }
    }

    // MARK: Waiting requests

    /// Continues requests that waited for the object, in their order of arrival.
    func resumeWaitingRequests(_ object: ObjectID) {
        // A request that ends immediately calls this method again. The nested call leaves the next request to the
        // running loop. Otherwise the stack would grow with each waiting request.
        guard requests.mayWake(object) else { return }
        while let (first, position) = requests.nextRunnableRequest(on: object), mayProceed(first),
            let next = requests.beginNext(on: object, at: position)
        {
            defer { requests.endWaking(object) }
            if isFenced(next.request) {
                sendReply(next.request, next.client, errno: Errno.blocklisted)
            } else if isOfRemovedSnapshot(next.request) {
                sendReply(next.request, next.client, errno: Errno.stale)
            } else {
                host.begins(next.request, from: next.client)
                perform(next.request, next.client)
            }
        }
        if let next = requests.removeIfIdle(object), mayBlock, isBlocked(next) { recoverer.expediteRecovery(next) }
    }

    /// Restarts a held request, ahead of all others that wait for its object.
    func restartRequest(_ request: OperationRequest, _ client: SessionID) {
        assert(requests.isHeld(request.object))
        requests.requeueAtFront(request, client)
        releaseHold(request.object)
    }

    /// Restarts a request that reads data, once nothing blocks it.
    func restartReadingRequest(_ request: OperationRequest, _ client: SessionID) {
        if request.isWrite { return restartRequest(request, client) }
        requests.requeueAtFront(request, client)
        endRead(request)
    }

    /// Resumes the requests behind one that changed nothing.
    func wakeAfterNoOpWrite(_ object: ObjectID) {
        hold(object)
        releaseHold(object)
    }

    /// Resumes the requests and trims that waited for the comparison of these objects.
    func wakeRequests(in window: ScrubWindow) {
        for object in requests.objects(touching: window) { resumeWaitingRequests(object) }
        trimmer.continueTrimming()
    }

    /// Resumes writes that waited because a member lacks their objects: its backfill is no longer about to end, or it
    /// is full.
    func wakeWriters(without osd: OSDID) {
        let missingItems = members[osd]?.missing.keys.sorted() ?? []
        for object in missingItems { resumeWaitingRequests(object.head) }
    }

    // MARK: The read lease

    /// True while reads may be answered.
    func hasValidReadLease() -> Bool {
        let now = host.nowMilliseconds
        if now < readableUntil { return true }
        readableUntil = host.leaseEnd(from: acting.filter { $0 != me })
        return now < readableUntil
    }

    func dropLease() { readableUntil = 0 }

    /// Resumes the reads that waited for a lease, in order, after leases may have been granted or renewed.
    func leasesRenewed() {
        guard phase == .active, requests.isLeaseAwaited, hasValidReadLease() else { return }
        for object in requests.takeObjectsAwaitingLease() { resumeWaitingRequests(object) }
    }

    // MARK: Recovery and scrubs

    /// True while requests may have to wait for objects that are being recovered or compared.
    var mayBlock: Bool { recovery.isWorking || scrubber.isBlocking }

    /// True when a request must wait until its object, or the version of it that it needs, is recovered or compared.
    func isBlocked(_ request: OperationRequest) -> Bool {
        if scrubber.isBlocking, isBlockedByScrub(request) { return true }
        return recovery.isWorking && blockingObject(request) != nil
    }

    private func isBlockedByScrub(_ request: OperationRequest) -> Bool {
        if request.isWrite { return scrubber.isBeingCompared(request.object) }
        // Finding the clone may wait for the disk.
        guard scrubber.hasReadErrorChecks else { return false }
        if scrubber.hasReadErrorCheck(of: request.object) { return true }
        return clone(neededBy: request).map { scrubber.hasReadErrorCheck(of: $0) } ?? false
    }

    func blockingObject(_ request: OperationRequest) -> ObjectID? {
        let object = request.object
        guard request.isWrite else {
            guard !missing.isEmpty else { return nil }
            if missing[object] != nil { return object }
            return clone(neededBy: request).flatMap { missing[$0] != nil ? $0 : nil }
        }
        if mustWaitForRecovery(request) { return object }
        return clone(neededBy: request).flatMap { isRollbackSourceMissing($0) ? $0 : nil }
    }

    /// True when a write must wait for its object. If enough members have the object, a write need not wait: members
    /// that lack it get only the log entry, until the last part of the object is sent. The write is then as safe as in
    /// a PG of only the members that have it.
    private func mustWaitForRecovery(_ request: OperationRequest) -> Bool {
        let object = request.object
        if missing[object] != nil || recovery.isWaitingForWrites(of: object) { return true }
        guard recoverer.isMissingOnAnyMember(object) else { return false }
        if let work = recovery.inProgress[object], work.source != nil || work.isLocked || !isPlainDataWrite(request) {
            return true
        }
        let awaitsCopies =
            !recoverer.hasEnoughCopies(object)
            && (!recoverer.lacksSpaceForEnoughCopies(object) || log.outcome(of: request.id) != nil)
        return awaitsCopies || backfiller.isBackfillEnding(without: object)
            || members.contains { $0.isMissing(object) && !$0.mayMissAnotherWrite }
    }

    /// True when a request only writes data to an existing object: such data can be sent again. Never true in an
    /// erasure-coded pool, where a write also changes the layout.
    private func isPlainDataWrite(_ request: OperationRequest) -> Bool {
        let isData = request.steps.allSatisfy { step in
            switch step {
            case .write, .writeSame, .zero: true
            default: false
            }
        }
        return isData && !isErasureCoded
            && (request.context.isNone || request.context.sequence <= store.snapSet(of: request.object).sequence)
    }

    /// True while a rollback needs this clone, and some member that applies the write lacks it. Members that get only
    /// the log entry do not need it.
    private func isRollbackSourceMissing(_ clone: ObjectID) -> Bool {
        guard recoverer.isMissingOnAnyMember(clone) else { return false }
        return missing[clone] != nil || backfills.isPending(clone)
            || members.contains { $0.isMissing(clone) && replicator.canReceiveData($0, of: clone.head) }
    }

    func checkInvariants() {
        requests.checkInvariants()
        assert(phase == .active || !requests.hasBusyObjects)
        assert(isPrimary || requests.early.isEmpty)
        // Otherwise nothing would ever admit them.
        assert(requests.early.isEmpty || phase != .active || isPausedForMerge || !replicator.writes.isEmpty)
    }
}

extension OperationRequest {
    /// The cookie of the watch that the request registers or renews.
    var watch: UInt64? {
        for case .watch(let cookie, _) in steps { return cookie }
        return nil
    }

    /// True if the request changes nothing but the caller's watch.
    var onlyWatches: Bool {
        steps.allSatisfy { step in
            if case .watch = step { true } else { !step.isWrite }
        }
    }
}
