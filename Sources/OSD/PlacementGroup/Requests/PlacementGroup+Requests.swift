import Protocol
import Storage
import Wire

/// Admission and ordering of requests.
extension PlacementGroup {
    /// Handles a client's request on the primary.
    public func request(_ request: OperationRequest, from client: SessionID) {
        precondition(isPrimary, "group \(id): \(me) is not the primary of \(acting)")
        if case .administer(let command)? = request.steps.first { return executeAdminCommand(command, request, client) }
        // A request does not overtake earlier ones that wait. In a PG that is paused for a merge, all requests wait,
        // including reads: after the merge another OSD may be the primary of these objects, and it does not wait for
        // this one's leases to end.
        if phase == .active, requests.early.isEmpty, !isPausedForMerge,
            !request.isWrite || writes.count < PGLimits.writesInFlight
        {
            admit(request, client)
        } else if requests.early.count < PGLimits.waitingRequests {
            requests.waitForService(request, client)
            host.waits(request, from: client, for: phase == .active && !isPausedForMerge ? .writes : .group)
        } else {
            sendReply(request, client, errno: Errno.tryAgain)
        }
    }

    /// Begins a request, or queues it at its object.
    func admit(_ request: OperationRequest, _ client: SessionID) {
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

    /// True when this OSD's map blocklists the client: none of its requests begins any more, even if it waited here
    /// before.
    func isFenced(_ request: OperationRequest) -> Bool {
        host.hasBlocklist && host.isBlocklisted(request.id.client)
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
        if mayBlock, isBlocked(request) { expediteRecovery(request) }
        erasure?.requestQueued(for: request.object)
    }

    /// Why a request has to wait, for diagnostics.
    private func waitCause(of request: OperationRequest) -> RequestTimes.Cause {
        if mayBlock, isBlocked(request) { return scrubber.isBlocking ? .scrub : .recovery }
        return request.isWrite || hasValidReadLease() ? .object : .lease
    }

    /// Handles a resend of a known write. The reply goes to the client's current session once the write is committed.
    /// Returns false for a new request.
    private func handleIfDuplicate(_ request: OperationRequest, _ client: SessionID) -> Bool {
        guard let known = copy.log.outcome(of: request.id) else { return false }
        host.occurred(.duplicateAnswered)
        if known.version.epoch < interval || known.version <= copy.log.tail { host.occurred(.duplicateAfterFailover) }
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

    /// True unless the request needs an object that is missing or being compared, a fold, or a lease that has expired.
    private func mayProceed(_ request: OperationRequest) -> Bool {
        if mayBlock, isBlocked(request) { return false }
        if let erasure, erasure.mustDelay(request) { return false }
        if request.isWrite || hasValidReadLease() { return true }
        requests.waitForLease(request.object)
        return false
    }

    /// An operation on the object has ended: requests that waited for it continue, in their order of arrival.
    func release(_ use: ObjectQueue.Use, of object: ObjectID) {
        if requests.end(use, of: object), recovery.awaitsWrites { resumeRecovery(of: object) }
        erasure?.objectReleased(object)
        resumeWaitingRequests(object)
    }

    /// A request that changes nothing has ended.
    func endRead(_ request: OperationRequest) { release(.read(request.span), of: request.object) }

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
        if let next = requests.removeIfIdle(object), mayBlock, isBlocked(next) { expediteRecovery(next) }
    }

    /// Reports the client of each waiting request, and how many bytes the request carries.
    public func reportWaitingRequests(_ count: (SessionID, Int) -> Void) {
        requests.forEachWaiting { count($0.client, $0.request.carried) }
    }

    func perform(_ request: OperationRequest, _ client: SessionID) {
        guard !tryFlatWrite(request, client), loadIfNeeded(for: request, client) else { return }
        if request.isWrite {
            // Both the request and its resend may have waited here.
            if handleIfDuplicate(request, client) { return wakeAfterNoOpWrite(request.object) }
            executeWrite(request, client)
        } else if let errno = postponed.blockingErrno(to: request) {
            sendReply(request, client, errno: errno)
        } else {
            requests.begin(.read(request.span), of: request.object)
            executeRead(request, client, outputs: [], step: 0)
        }
    }

    func sendReply(
        _ request: OperationRequest, _ client: SessionID, errno: Int32 = 0, outputs: [Bytes] = []
    ) {
        let version = request.dialect == nil ? copy.info.lastUpdate : versionSeen(by: request, errno: errno)
        host.reply(
            OperationReply(number: request.id.number, outcome: .done(errno: errno), version: version, outputs: outputs),
            to: client)
    }

    /// The object's version for a reply. A read of a clone gets the clone's, which is what a guard compares. A read
    /// that has overtaken writes gets the version before them, because they may still be lost.
    private func versionSeen(by request: OperationRequest, errno: Int32) -> Version {
        let object = errno == 0 && request.snap != .head ? store.makeDraft(of: request).object : request.object
        guard !request.isWrite, requests.isBeingWritten(object),
            let passed = writes.first(where: { $0.object == object })
        else { return store.clientVersion(of: object) }
        return passed.prior
    }

    /// Blocks all other requests on the object until `releaseHold`.
    func hold(_ object: ObjectID) { requests.begin(.hold, of: object) }

    func releaseHold(_ object: ObjectID) { release(.hold, of: object) }

    /// True if the object is locked, and the lock holder would not notice a change to the object. A write that is still
    /// waiting for data does not count: it restarts when its read is invalidated.
    func isHeldWithDraft(_ head: ObjectID) -> Bool {
        requests.isHeld(head)
            && !reads.values.contains {
                $0.purpose.request.map { $0.request.isWrite && $0.request.object == head } == true
            }
    }

    /// Restarts a held request, ahead of all others that wait for its object.
    func restartRequest(_ request: OperationRequest, _ client: SessionID) {
        requests.requeueAtFront(request, client)
        releaseHold(request.object)
    }

    /// Resumes the requests behind one that changed nothing.
    func wakeAfterNoOpWrite(_ object: ObjectID) {
        hold(object)
        releaseHold(object)
    }
}
