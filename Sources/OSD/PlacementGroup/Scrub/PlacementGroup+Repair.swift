import ClusterMap
import Protocol
import Storage
import Wire

/// Updates copies and missing sets after damage is found. A bad copy counts as missing, and recovery replaces it with a
/// verified copy.
extension PlacementGroup {
    /// Marks the object missing on these members. Recovery restores it from other members, but not from `bad`.
    func replaceCopies(_ osds: [OSDID], of object: ObjectID, need: Version, bad: Set<OSDID>, afterDeepScrub: Bool) {
        var isMissingOnAnyMember = false
        for osd in osds {
            if osd == me {
                isMissingOnAnyMember = markOwnCopyCorrupt(object, need: need) || isMissingOnAnyMember
            } else if let index = members.index(of: osd) {
                let missingItem = MissingObject(object: object, need: need, have: .zero)
                members[index].markMissing(missingItem)
                if need != .zero { send(.scrub(.spoiled(missingItem)), to: osd) }
                isMissingOnAnyMember = true
            }
        }
        host.occurred(.copyReplaced)
        if osds.contains(me), missing[object] == nil { scrubber.copyReplaced(object, on: me) }
        guard isMissingOnAnyMember else { return }
        scrubber.beginRepair(of: object)
        let isIdle = !recovery.isWorking
        recovery.enqueueRepair(object, bad: bad, afterDeepScrub: afterDeepScrub)
        if isIdle { scrubber.pauseScrub() }
    }

    /// Marks the object missing in this copy, or removes it if `need` is zero. True if the object has to be pulled.
    private func markOwnCopyCorrupt(_ object: ObjectID, need: Version) -> Bool {
        invalidateReads(of: object)
        guard need != .zero else {
            commit(Transaction([.remove(object)]), .unawaited)
            return false
        }
        host.foundDamage(in: object)
        let missingItem = MissingObject(object: object, need: need, have: .zero)
        commit(Transaction([copy.markMissing(missingItem)]), .unawaited)
        return true
    }

    /// The store has lost a part of this copy's object. The object's info is intact, so the version to fetch is known.
    /// If there are more such objects than the limit, the rest is found when it is read.
    func recordLostData(of object: ObjectID) {
        let version = store.version(of: object)
        guard !info.isEmpty, version != .zero, missing[object] == nil else { return }
        guard info.lastBackfill.covers(object) else { return invalidateVersions(of: [object]) }
        guard missing.count < PGLimits.missingObjects else { return }
        _ = markOwnCopyCorrupt(object, need: version)
    }

    /// Invalidates the versions of missing objects beyond `position`. Call this when the copy becomes valid only up to
    /// there, which drops these objects from the missing set. Otherwise a bad object would keep its version, and
    /// backfill would treat it, or its data, as good.
    func invalidateVersions(of missing: MissingSet, beyond position: BackfillPosition) {
        let dropped = missing.values.filter { !position.covers($0.object) }
        let bad = dropped.filter { ![.zero, $0.have].contains(store.version(of: $0.object)) }
        invalidateVersions(of: bad.map(\.object).sorted())
    }

    /// Removes the versions of bad objects in the range where only versions are compared, so that they differ from
    /// every other copy.
    private func invalidateVersions(of objects: [ObjectID]) {
        for start in stride(from: 0, to: objects.count, by: PGLimits.removals) {
            let piece = objects[start..<min(start + PGLimits.removals, objects.count)]
            commit(Transaction(piece.map { .removeAttribute($0, name: ObjectInfo.attribute) }), .unawaited)
        }
    }

    /// Takes back this copy's bad object when no OSD could send another. If it is still unchanged here, it counts as
    /// present again, so that its readable parts can be read. False if it has changed.
    func restoreOwnCopy(of object: ObjectID) -> Bool {
        guard let missingItem = missing[object], missingItem.need == store.version(of: object),
            copy.arriving[object] == nil
        else {
            return false
        }
        commit(Transaction(copy.clearMissing(object)), .unawaited)
        return true
    }

    /// The primary reports that this member's copy of an object is bad.
    func markCorrupt(_ missingItem: MissingObject) {
        guard phase == .replica(activated: true), mayBeMissing(missingItem), missing.count < PGLimits.missingObjects
        else {
            return
        }
        _ = markOwnCopyCorrupt(missingItem.object, need: missingItem.need)
    }

    /// True for objects that a primary may report as missing on this member.
    func mayBeMissing(_ missingItem: MissingObject) -> Bool {
        range.contains(missingItem.object) && missingItem.need <= info.lastUpdate && missingItem.need != .zero
    }

    /// Continues the recovery of an object that could not be read, if a member waits for it. An object that is still
    /// unreadable counts as unfound until another copy turns up.
    func retryPush(of object: ObjectID, isReadable: Bool) {
        guard isMissingOnAnyMember(object), recovery.inProgress[object] == nil else { return }
        if isReadable {
            recovery.enqueue(object)
        } else {
            markUnfound(object)
            finishBackfillWindowIfDone()
        }
    }

    /// The OSDs whose copies of a window are compared.
    func comparedOSDs(of window: ScrubWindow) -> [OSDID] {
        guard case .object(let object) = window else { return members.map(\.osd) }
        let having = members.filter { member in
            member.osd == me
                ? missing[object] == nil
                : member.hasCurrentVersion(object)
        }
        let strays = peering.infos.filter { osd, info in
            !members.contains(osd) && host.isUp(osd) && !info.isEmpty
                && info.lastBackfill.covers(object)
        }
        return having.map(\.osd) + strays.keys
    }

    /// Runs a scrub step when the OSD has time.
    public func scrubMayResume() {
        continueCountingObjects()
        scrubber.resume()
    }

    /// Resumes the requests and trims that waited for the comparison of these objects.
    func wakeRequests(in window: ScrubWindow) {
        for object in requests.objects(touching: window) { resumeWaitingRequests(object) }
        trimmer.continueTrimming()
    }

    /// Orders a write that keeps the version's modification time. False if that is not possible now.
    func submitSalvage(_ operations: [Transaction.Operation], of object: ObjectID) -> Bool {
        let head = object.head
        guard phase == .active, !isPausedForMerge, writes.count < PGLimits.writesInFlight, !isHeldWithDraft(head),
            !isMissingOnAnyMember(object), !recovery.isWaitingForWrites(of: head),
            operations.count <= PGLimits.draftOperations, host.hasSpace(for: Transaction(operations))
        else { return false }
        let before = store.objectInfo(of: object)
        var changes = VersionChanges(operations: operations)
        setInfo(of: object, before.flags, &changes, modified: before.modified)
        invalidateReads(of: head)
        submitInternalWrite(.modify, object, changes.operations)
        return true
    }

    /// Changes this copy of an object without a log entry. False if that is not possible now.
    func patchLocalCopy(of object: ObjectID, with transaction: Transaction) -> Bool {
        guard missing[object] == nil, !transfers.isSending(object), host.hasSpace(for: transaction) else {
            return false
        }
        invalidateReads(of: object)
        commit(transaction, .unawaited)
        return true
    }
}
