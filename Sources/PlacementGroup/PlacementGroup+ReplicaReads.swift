import Protocol
import Storage
import Wire

/// Reads that a client sends to the replica on its own host. The replica returns what the primary would have returned
/// (invariant 8), or refuses at once with EAGAIN. The client then asks the primary.
extension PlacementGroup {
    /// A client's request with `isForReplica`. The OSD's map is at least as new as the client's.
    package func readAsReplica(_ request: OperationRequest, from client: SessionID) {
        guard phase == .replica(activated: true), info.isComplete, acting.contains(me), !isPausedForMerge,
            request.isPlainRead, range.contains(request.object), !isFenced(request),
            mayRead() || omits(.holdsLeases)
        else { return refuse(request, client) }
        let object = request.object
        let isConfirmed =
            unconfirmed.isServing && (!unconfirmed.mayOverlap(request.span, of: object) || omits(.confirmed))
        if let primary, unconfirmed.beginAsking(afterRefusal: !isConfirmed) { send(.queryCommitted, to: primary) }
        guard isConfirmed, copy.missing[object] == nil || omits(.hasObject), damage.objects[object] == nil else {
            return refuse(request, client)
        }
        guard load(.record(object), for: .replica(request, client)) else { return }
        // A removed object that still has clones has no size either.
        guard let size = host.size(of: object), size > 0, case .read(let offset, let length) = request.steps[0] else {
            return refuse(request, client)
        }
        let number = newRead(PendingRead(purpose: .replica(request, client)))
        host.read(
            object, offset: offset, length: Int(min(UInt64(length), size - min(size, offset))), number: number,
            for: slot)
    }

    /// The store has read the data. `isVoid` says that the object has changed in the meantime.
    func replicaReadCompleted(_ request: OperationRequest, _ client: SessionID, _ outcome: ReadOutcome, isVoid: Bool) {
        guard case .data(let data) = outcome, !isVoid else { return refuse(request, client) }
        host.occurred(.readFromReplica)
        answer(request, client, outputs: [data])
    }

    private func refuse(_ request: OperationRequest, _ client: SessionID) {
        host.occurred(.refusedByReplica)
        answer(request, client, errno: Errno.tryAgain)
    }

    /// The primary's side.
    func confirmWrites(to osd: OSDID) {
        if phase == .active { send(.committed(leastCommitted), to: osd) }
    }

    func omits(_ rule: ReplicaReadRule) -> Bool { host.tuning.omittedRule == rule }
}
