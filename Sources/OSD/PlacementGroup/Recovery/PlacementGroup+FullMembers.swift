import Protocol
import Storage
import Wire

/// Members that have no space for the objects that they lack.
extension PlacementGroup {
    /// A member has no space for an object that it lacks. The others get the object; this member is asked again from
    /// time to time.
    func pushRefused(_ key: PushKey) {
        guard isActivated, recovery.endPush(key.object, to: key.target) else { return }
        // The transfer of a single-chunk push has already been removed.
        transfers.end(key)
        deferForSpace(key.object, without: key.target)
        pauseBackfill(of: key.target)
        if recovery.hasFinishedPushes(key.object) { finishOrPushObject(key.object) }
    }

    /// Handles a pull for which this member has no space. Clients would have to wait for the object, so a member with a
    /// complete copy takes over as primary.
    func pullRefused(_ object: ObjectID) {
        guard let work = recovery.removeInProgress(object) else { return }
        if work.isCounted { host.endRecovery() }
        recovery.markFound(object)
        deferForSpace(object, without: me)
        handOverPrimaryRole()
        finishBackfillWindowIfDone()
        resumeWaitingRequests(object.head)
        continueRecovery()
    }

    /// Lets another member lead the PG, if one can.
    func handOverPrimaryRole() {
        guard let successor else { return }
        host.occurred(.handedOver)
        rechooseActingSet(ledBy: successor)
    }

    /// A member that could lead the PG instead of this one, because it has every object and space for its shards.
    var successor: OSDID? {
        guard host.flags.level.supports(.primaryHandover) else { return nil }
        return members.first {
            $0.osd != me && acting.contains($0.osd) && $0.isComplete && $0.missing.isEmpty
                && erasure?.isAwaitingSpace($0.osd) != true
        }?.osd
    }

    /// True while the primary of an erasure-coded PG must not hand over to the first shard holder. That OSD may run out
    /// of space for its shards. It must then refuse overlays, which only a replica can do.
    var awaitsShardsToHandOver: Bool {
        erasure?.hasAllShards == false && host.flags.level.supports(.primaryHandover)
    }

    /// True if too few members have the object, and no other has space for it.
    func lacksSpaceForEnoughCopies(_ object: ObjectID) -> Bool {
        recovery.lacksSpace(for: object) && !hasEnoughCopies(object) && host.flags.level.supports(.writeRefusals)
    }

    /// True if the member has no space for an older clone of the object. The object must wait: if it were sent first,
    /// it could not share blocks with the clone.
    func awaitsOlderClone(_ object: ObjectID, on osd: OSDID) -> Bool {
        guard recovery.lacksSpace, host.flags.level.supports(.deltaTransfers), hasEnoughCopies(object),
            missing[object.head] == nil, host.size(of: object) ?? 0 > 0
        else { return false }
        return store.snapSet(of: object.head).clones.contains {
            $0 < object.snap && recovery.lacksSpace(for: object.at($0), on: osd)
        }
    }

    private func deferForSpace(_ object: ObjectID, without osd: OSDID) {
        host.occurred(.recoveryTooFull)
        recovery.deferForSpace(object, without: osd)
    }

    /// Retries pushes and backfills to members that were full.
    func retryFullMembers() {
        backfills.retryFullTargets()
        recovery.retryFullMembers()
        // Clients may have removed the data of such objects, which need no space now.
        for object in recovery.nextDeferredForSpace()
        where host.size(of: object) == 0 && !recovery.lacksSpace(for: object, on: me) {
            recovery.retry(object)
        }
        // If an object was being sent only to other members when backfill reached it, it still has to be sent to the
        // member that is being backfilled.
        if let backfill = backfills.current {
            recovery.retryFullMembers(for: backfill.pending, on: backfill.target, from: me)
        }
    }
}
