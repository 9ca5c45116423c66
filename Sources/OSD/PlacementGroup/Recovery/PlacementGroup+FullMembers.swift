import Protocol
import Storage
import Wire

/// Members that have no space for the objects that they lack.
extension PlacementGroup {
    /// A member has no space for an object that it lacks. The others get the object; this member is asked again from
    /// time to time.
    func pushRefused(_ key: PushKey) {
        guard isActivated, recovery.endSending(key.object, to: key.target) else { return }
        // The transfer of a single-chunk push has already been removed.
        transfers.end(key)
        deferForSpace(key.object, without: key.target)
        pauseBackfill(of: key.target)
        if recovery.isSent(key.object) { objectDone(key.object) }
    }

    /// This member has no space for an object that it pulls. Clients would wait for it, so a complete copy takes over.
    func pullRefused(_ object: ObjectID) {
        guard let work = recovery.end(object) else { return }
        if work.isCounted { host.endRecovery() }
        recovery.found(object)
        deferForSpace(object, without: me)
        if let successor {
            host.occurred(.handedOver)
            rechooseActingSet(ledBy: successor)
        }
        finishWindow()
        wake(object.head)
        continueRecovery()
    }

    /// A member that could lead the PG instead of this one, because it has every object.
    var successor: OSDID? {
        guard host.flags.level.supports(.primaryHandover) else { return nil }
        return members.first { $0.osd != me && acting.contains($0.osd) && $0.isComplete && $0.missing.isEmpty }?.osd
    }

    private func deferForSpace(_ object: ObjectID, without osd: OSDID) {
        host.occurred(.recoveryTooFull)
        recovery.deferForSpace(object, without: osd)
    }

    /// Retries pushes and backfills to members that were full.
    func retryFullMembers() {
        backfills.retryAll()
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
