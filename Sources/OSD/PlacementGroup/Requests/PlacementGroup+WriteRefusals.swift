import Protocol
import Storage
import Wire

/// Writes that a member has no space for, although the primary has accepted them. Many writes may be in flight before
/// the primary learns that a member is full, and an overwrite on one copy may need new space on another.
///
/// The member refuses the write. It then gets only the log entry, like any member that lacks the object. If that leaves
/// too few copies, the reply waits until the object has been recovered. Further writes to it fail, except for its
/// removal.
extension PlacementGroup {
    /// Refuses a request that the primary, or too many members, have no space for. Nothing of it is applied.
    func refuseForSpace(_ request: OperationRequest, _ client: SessionID) {
        guard request.dialect?.waitsForSpace != true else {
            return refuseUntilRetry(request, client, errno: Errno.awaitsSpace)
        }
        logAndReplicate(
            [], kind: .error, prior: store.version(of: request.object), outputs: [], errno: Errno.noSpace, for: request,
            from: client)
    }

    /// False if this replica has no space for a write to the object.
    @inline(__always)
    func canAcceptWrite(_ transaction: Transaction, of object: ObjectID?) -> Bool {
        guard host.hasSpace(for: transaction) else { return false }
        guard let erasure, let object else { return true }
        return transaction.spaceNeeded.bytes == 0 || !erasure.shouldRefuseOverlayWrites(of: object)
    }

    /// True if the request removes its object, and leaves no clone. That needs no copy of the data.
    func removesWithoutClone(_ request: OperationRequest) -> Bool {
        guard request.steps.filter(\.mayWrite) == [.remove] else { return false }
        let set = store.snapSet(of: request.object)
        return set.clones.isEmpty && !request.context.snaps.contains { $0 > set.sequence && !isRemoved($0) }
    }

    /// Tells the primary that this replica has no space for a write. False if the primary may not understand that.
    func refuseWrite(_ version: Version, from primary: OSDID) -> Bool {
        guard host.flags.level.supports(.writeRefusals) else { return false }
        send(.writeRefused(version), to: primary)
        return true
    }

    /// A member has refused a write, and ignored the later ones. It gets all of them again, but without data.
    func writeRefused(_ version: Version, by osd: OSDID) {
        guard phase == .active, osd != me, let index = members.index(of: osd), version > members[index].committed,
            let first = writes.firstIndex(where: { $0.version == version }), !writes[first].loggedOnly.contains(osd)
        else { return }
        host.occurred(.writeRefused)
        _ = members[index].record(isFull: true)
        let wasIdle = !recovery.isWorking
        if wasIdle { recovery = Recovery(of: []) }
        missedChanges = MissedChanges()
        for position in first..<writes.count {
            let body = writes[position].message.body
            if !writes[position].loggedOnly.contains(osd) {
                let needsSpace = position == first || Transaction(body.operations).spaceNeeded.bytes > 0
                guard needsSpace || !canReceiveData(members[index], of: body.entries) else { continue }
                writes[position].loggedOnly.append(osd)
            }
            for entry in body.entries where entry.kind != .error { markMissing(entry, by: index) }
        }
        members[index].withholdWrites(from: version)
        sendWithheldWrites()
        if wasIdle { scrubber.pauseScrub() }
        continueRecovery()
    }

    /// Answers the writes to an object if enough members have it now. Call this when no write to it is in progress.
    func sendHeldReplies(for head: ObjectID) {
        guard !heldReplies.isEmpty, hasEnoughCopies(head) else { return }
        for (reply, client) in heldReplies.take(for: head) { host.reply(reply, to: client) }
    }
}
