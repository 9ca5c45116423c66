import Protocol
import Storage
import Wire

/// The known damage to copies, and its repair. A bad copy counts as missing, and recovery replaces it with a copy that
/// verifies. If there is none, the object stays listed, and reading its damaged data fails.
extension PlacementGroup {
    // MARK: The list

    /// Durably adds findings to this member's list, and removes objects from it. The other members get the list at the
    /// end of a scrub.
    func noteDamage(_ findings: [InconsistentObject], forget gone: [ObjectID]) {
        guard !findings.isEmpty || !gone.isEmpty else { return }
        commit(Transaction(damage.list(findings, forget: gone)), .note)
    }

    /// A damaged copy that has left the PG needs no repair. It may have been the source of a new one, so a scrub decides.
    func recheckDamageOfFormerMembers() {
        guard !damage.objects.isEmpty, isClean else { return }
        let bad = damage.objects.values.lazy.flatMap(\.shards).filter { !$0.errors.isEmpty }.map(\.osd)
        if bad.contains(where: { !acting.contains($0) && !keepers.contains($0) }) { scrub.recheck(in: interval) }
    }

    /// Sends the scrub record and the inconsistent objects to the members.
    func shareDamage() {
        for osd in others { sendDamage(to: osd) }
    }

    private func sendDamage(to osd: OSDID) {
        // Reads and merges can list more objects than a message holds.
        let listed = damage.objects.values.sorted { $0.object < $1.object }.prefix(ScrubLimits.inconsistent)
        send(.scrub(.state(damage.record, Array(listed))), to: osd)
    }

    /// Handles another member's scrub record, which may be newer or older than this member's.
    func receivedDamage(_ record: ScrubRecord, _ inconsistent: [InconsistentObject], from osd: OSDID) {
        if record.serial < damage.record.serial { return sendDamage(to: osd) }
        guard record.serial > damage.record.serial, inconsistent.allSatisfy({ range.contains($0.object) }) else {
            return
        }
        commit(Transaction(damage.adopt(record, inconsistent)), .note)
    }

    // MARK: Repair

    /// Repairs the listed objects that have a good copy. If the log no longer reaches back to the start of the scrub,
    /// it cannot tell what was written to an object since the comparison. Then the object is compared again.
    func repairListed(comparedSince begin: Version, where isChosen: (InconsistentObject) -> Bool) {
        for finding in damage.objects.values.sorted(by: { $0.object < $1.object }) where isChosen(finding) {
            if log.tail <= begin {
                repair(finding, afterDeepScrub: true)
            } else {
                repeatReadErrorCheck(finding.object)
            }
        }
        continueRecovery()
    }

    /// Replaces bad copies with the good one, or removes them. Anything written since the finding is also in the good
    /// copy.
    private func repair(_ finding: InconsistentObject, afterDeepScrub: Bool) {
        let object = finding.object
        let bad = finding.shards.filter { !$0.errors.isEmpty }.map(\.osd)
        if finding.isUnexpected {
            // An object with this name has been created since.
            if let newest = log.entries.last(where: { $0.object == object && $0.kind != .error }),
                newest.kind != .delete
            {
                return
            }
            return replace(bad, of: object, need: .zero, bad: [], afterDeepScrub: afterDeepScrub)
        }
        var need = finding.version ?? .zero
        if let newest = log.entries.last(where: { $0.object == object && $0.kind != .error }) {
            guard newest.kind != .delete else { return }
            need = newest.version
        }
        guard finding.good != nil, need != .zero else { return }
        replace(bad, of: object, need: need, bad: Set(bad), afterDeepScrub: afterDeepScrub)
    }

    /// Marks the object missing on these members. Recovery restores it from other members, but not from `bad`.
    private func replace(_ osds: [OSDID], of object: ObjectID, need: Version, bad: Set<OSDID>, afterDeepScrub: Bool) {
        var isMissingOnAnyMember = false
        for osd in osds {
            if osd == me {
                isMissingOnAnyMember = markOwnCopyCorrupt(object, need: need) || isMissingOnAnyMember
            } else if let index = members.index(of: osd) {
                let lacking = MissingObject(object: object, need: need, have: .zero)
                members[index].markMissing(lacking)
                if need != .zero { send(.scrub(.spoiled(lacking)), to: osd) }
                isMissingOnAnyMember = true
            }
        }
        host.occurred(.copyReplaced)
        if osds.contains(me), missing[object] == nil { copyReplaced(object, on: me) }
        guard isMissingOnAnyMember else { return }
        scrub.repair(object)
        let isIdle = !recovery.isWorking
        recovery.replace(object, bad: bad, afterDeepScrub: afterDeepScrub)
        if isIdle { pauseScrub() }
    }

    /// Marks the object missing in this copy, or removes it if `need` is zero. True if the object has to be pulled.
    private func markOwnCopyCorrupt(_ object: ObjectID, need: Version) -> Bool {
        invalidateReads(of: object)
        guard need != .zero else {
            commit(Transaction([.remove(object)]), .note)
            return false
        }
        host.foundDamage(in: object)
        let lacking = MissingObject(object: object, need: need, have: .zero)
        commit(Transaction([copy.markMissing(lacking)]), .note)
        return true
    }

    /// The store has lost a part of this copy's object. The object's info is intact, so the version to fetch is known.
    /// If there are more such objects than the limit, the rest is found when it is read.
    func noteLostData(of object: ObjectID) {
        let version = version(of: object)
        guard !info.isEmpty, version != .zero, missing[object] == nil else { return }
        guard info.lastBackfill.covers(object) else { return invalidateVersions(of: [object]) }
        guard missing.count < PGLimits.missingObjects else { return }
        _ = markOwnCopyCorrupt(object, need: version)
    }

    /// Call this when the copy becomes valid only up to `position`, so that missing objects beyond it are forgotten. A
    /// bad object there would keep its version, and be mistaken for a good one.
    func invalidateVersions(of missing: MissingSet, beyond position: BackfillPosition) {
        let bad = missing.values.filter { !position.covers($0.object) && version(of: $0.object) == $0.need }
        invalidateVersions(of: bad.map(\.object).sorted())
    }

    /// Removes the versions of bad objects in the range where only versions are compared, so that they differ from
    /// every other copy.
    private func invalidateVersions(of objects: [ObjectID]) {
        for start in stride(from: 0, to: objects.count, by: PGLimits.removals) {
            let piece = objects[start..<min(start + PGLimits.removals, objects.count)]
            commit(Transaction(piece.map { .removeAttribute($0, name: ObjectInfo.attribute) }), .note)
        }
    }

    /// Takes back this copy's bad object when no OSD could send another. If it is still unchanged here, it counts as
    /// present again, so that its readable parts can be read. False if it has changed.
    func restoreOwnCopy(of object: ObjectID) -> Bool {
        guard let lacking = missing[object], lacking.need == version(of: object), copy.arriving[object] == nil else {
            return false
        }
        commit(Transaction(copy.have(object)), .note)
        return true
    }

    /// The primary reports that this member's copy of an object is bad.
    func markCorrupt(_ lacking: MissingObject) {
        guard phase == .replica(activated: true), mayBeMissing(lacking), missing.count < PGLimits.missingObjects else {
            return
        }
        _ = markOwnCopyCorrupt(lacking.object, need: lacking.need)
    }

    /// True for objects that a primary may report as missing on this member.
    func mayBeMissing(_ lacking: MissingObject) -> Bool {
        range.contains(lacking.object) && lacking.need <= info.lastUpdate && lacking.need != .zero
    }

    /// Clears a member's errors for an object, once it has a copy that was verified at its source.
    func copyReplaced(_ object: ObjectID, on osd: OSDID) {
        guard let finding = damage.copyReplaced(object, on: osd) else { return }
        guard !finding.hasErrors else { return noteDamage([finding], forget: []) }
        scrub.endRepair(of: object)
        noteDamage([], forget: [object])
        if scrub.repairing.isEmpty { shareDamage() }
    }

    // MARK: Reads that fail

    /// A read of a copy failed, so the members' copies are compared. The read is repeated when this copy is good, or
    /// known to be beyond repair. False when the copies have already been compared.
    func beginReadErrorCheck(_ object: ObjectID) -> Bool {
        guard isActivated, !scrub.isUnreadable(object) else { return false }
        guard scrub.readErrorChecks[object] == nil else { return true }
        scrub.beginReadErrorCheck(object, version: newestWrite(to: .object(object)), now: host.nowMilliseconds)
        beginComparisons()
        return true
    }

    /// Compares the copies, even if they were compared a moment ago.
    func repeatReadErrorCheck(_ object: ObjectID) {
        scrub.retryReads(of: object)
        _ = beginReadErrorCheck(object)
    }

    /// Stops waiting for strays that do not reply.
    func stopWaitingForStrays() {
        for (object, examination) in scrub.readErrorChecks.sorted(by: { $0.key < $1.key }) where examination.hasStarted
        {
            guard examination.isOverdue else {
                scrub.setOverdue(object)
                continue
            }
            let left = examination.awaiting.filter { osd in members.contains(osd) }
            scrub.awaitOnly(left, for: object)
            if left.isEmpty { finishReadErrorCheck(object) }
        }
    }

    /// The finding without bad strays, because they are never repaired. A good stray is kept.
    private func withoutBadStrays(_ finding: InconsistentObject?) -> InconsistentObject? {
        guard var finding else { return nil }
        finding.shards.removeAll { shard in
            shard.osd != finding.good && !members.contains(shard.osd)
        }
        return finding.hasErrors ? finding : nil
    }

    /// True when all members that were asked report that there is no such object, and nothing suggests that there
    /// should be one. A stray's copy may be from before the object was removed.
    private func isGone(_ object: ObjectID, _ examination: Scrub.Comparison) -> Bool {
        let answers = members.compactMap { examination.entries[$0.osd] }
        // An object that members lack is not gone: a stray may have the only copy.
        return !answers.isEmpty && answers.allSatisfy(\.isEmpty) && !isMissingOnAnyMember(object)
            && !log.entries.contains { $0.object == object && $0.kind != .error }
    }

    private func finding(of object: ObjectID, in examination: Scrub.Comparison) -> InconsistentObject? {
        isGone(object, examination) ? nil : findings(of: examination, in: examination.window).first
    }

    /// Compares the copies of an object whose read failed, once all members have reported them.
    func finishReadErrorCheck(_ object: ObjectID) {
        guard let examination = scrub.readErrorChecks[object], salvage.copySearches[object] == nil else { return }
        if !beginCopySearch(for: finding(of: object, in: examination), of: object) { concludeReadErrorCheck(object) }
    }

    /// Acts on the result of the comparison, and lets requests continue.
    func concludeReadErrorCheck(_ object: ObjectID) {
        guard let examination = scrub.endReadErrorCheck(of: object) else { return }
        let (finding, wasListed) = (
            withoutBadStrays(finding(of: object, in: examination)), damage.objects[object] != nil
        )
        if let finding {
            noteDamage([finding], forget: [])
            host.occurred(finding.isRepairable ? .readRepaired : .nothingToRepairFrom)
        }
        if finding == nil, damage.objects[object]?.isOfShards == false, !scrub.repairing.contains(object) {
            // The object has been rewritten since it was listed.
            noteDamage([], forget: [object])
        }
        if let finding, finding.isRepairable {
            scrub.retryReads(of: object)
            repair(finding, afterDeepScrub: wasListed)
        } else if isMissingOnAnyMember(object), recovery.inProgress[object] == nil {
            // A member waits for the object. It is pushed when it can be read, or when another copy turns up.
            if finding == nil {
                recovery.enqueue(object)
            } else {
                notFound(object)
                finishWindow()
            }
        }
        unblock(examination.window)
        beginComparisons()
        continueRecovery()
    }
}
