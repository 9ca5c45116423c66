import Protocol
import Storage
import Wire

/// Reads that a client sends to the replica on its own host. The replica returns what the primary would have returned
/// (invariant 8), or refuses at once with EAGAIN. The client then asks the primary.
extension PlacementGroup {
    /// Handles a client's request with `isForReplica`. The OSD's map is at least as new as the client's. False if the
    /// request is refused at once.
    @discardableResult
    public func readAsReplica(_ request: OperationRequest, from client: SessionID) -> Bool {
        if beginReplicaRead(request, client) { return true }
        refuseReplicaRead(request, client)
        return false
    }

    private func beginReplicaRead(_ request: OperationRequest, _ client: SessionID) -> Bool {
        guard case .replica(activated: true) = phase, info.isComplete, acting.contains(me), !isPausedForMerge,
            !isErasureCoded,
            request.isPlainRead, case .read(let offset, let length) = request.steps[0], range.contains(request.object),
            !isFenced(request), hasValidReadLease() || isRuleDisabled(.holdsLeases)
        else { return false }
        let object = request.object
        let isConfirmed =
            unconfirmed.hasReceivedWrites(before: request.epoch, received: info.lastUpdate)
            && (!unconfirmed.mayOverlap(request.span, of: object) || isRuleDisabled(.confirmed))
        if let primary, unconfirmed.beginQuery(afterRefusal: !isConfirmed) { send(.queryCommitted, to: primary) }
        guard isConfirmed, copy.missing[object] == nil || isRuleDisabled(.hasObject), damage.objects[object] == nil
        else {
            return false
        }
        guard ensureLoaded(.record(object), for: .replica(request, client)) else { return true }
        // A whiteout has no size. The primary answers for it, and for an object with lost blocks.
        guard let size = host.size(of: object), size > 0, store.lostBlocks(of: object) == nil else { return false }
        let number = registerRead(PendingRead(purpose: .replica(request, client)))
        host.read(
            object, offset: offset, length: Int(min(UInt64(length), size - min(size, offset))), number: number,
            for: slot)
        return true
    }

    /// The store has read the data. `isInvalidated` says that the object has changed in the meantime.
    func replicaReadCompleted(
        _ request: OperationRequest, _ client: SessionID, _ outcome: ReadOutcome, isInvalidated: Bool
    ) {
        guard !isInvalidated else { return refuseReplicaRead(request, client) }
        switch outcome {
        case .data(let data):
            host.occurred(.readFromReplica)
            sendReply(request, client, outputs: [data])
        case .failed:
            if let primary { send(.readFailed(request.object), to: primary) }
            refuseReplicaRead(request, client)
        }
    }

    private func refuseReplicaRead(_ request: OperationRequest, _ client: SessionID) {
        host.occurred(.refusedByReplica)
        sendReply(request, client, errno: Errno.tryAgain)
    }

    // MARK: The primary

    func confirmWrites(to osd: OSDID) {
        guard phase == .active else { return }
        send(.committed(Confirmation(committed: leastCommitted, epoch: host.epoch, ordered: info.lastUpdate)), to: osd)
    }

    /// Handles a replica's read error: the copies are compared, and the bad one is replaced. An object that members
    /// lack is left to recovery.
    func replicaFailedToRead(_ object: ObjectID) {
        if phase == .active, range.contains(object), !isMissingOnAnyMember(object) {
            _ = scrubber.beginReadErrorCheck(object)
        }
    }

    func isRuleDisabled(_ rule: ReplicaReadRule) -> Bool { host.tuning.omittedRule == rule }
}
