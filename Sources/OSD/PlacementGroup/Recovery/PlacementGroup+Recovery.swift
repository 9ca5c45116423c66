import DequeModule
import Protocol
import Storage
import Wire

extension PlacementGroup {
    func startRecovery() {
        var missingItems = Set(copy.missing.keys)
        for member in members where member.osd != me { missingItems.formUnion(member.missing.keys) }
        recovery = Recovery(of: missingItems)
        backfills = Backfills(of: members.filter { !$0.isComplete }.map(\.osd))
        for member in members where !member.isComplete {
            host.occurred(member.position == .nothing ? .backfillStarted : .backfillResumed)
        }
        startCountingObjects()
        continueRecovery()
    }

    /// Ends all recovery in progress, because the interval ends.
    func cancelRecovery() {
        for _ in 0..<recovery.counted { host.endRecovery() }
        host.releaseReservation(.backfilling, for: slot)
        recovery = Recovery()
        backfills = Backfills()
        transfers = Transfers()
        missedChanges = MissedChanges()
        unfoundResolution = nil
        erasure?.cancel()
    }

    /// Continues recovery when the OSD has a free recovery slot.
    public func recoveryMayResume() {
        continueRecovery()
        erasure?.recoveryMayResume()
        trimmer.continueTrimming()
    }

    func continueRecovery() {
        // An object that finishes immediately calls this method again. The nested call leaves the next object to the
        // running loop. Otherwise the stack would grow with each object that was removed since it was queued.
        guard isActivated, recovery.isWorking, recovery.enterDispatchLoop() else { return }
        defer { recovery.leaveDispatchLoop() }
        while let queued = recovery.next() {
            guard isMissingOnAnyMember(queued), recovery.mayStart(queued) else {
                recovery.dequeue()
                continue
            }
            let object = olderVersion(toRecoverBefore: queued) ?? queued
            guard recovery.mayStart(object) else {
                recovery.parkNext()
                continue
            }
            guard !isSuspendedByFlags(backfill: !recovery.missing.contains(object)), host.beginRecovery(for: slot)
            else {
                return
            }
            if object == queued { recovery.dequeue() }
            recover(object, isCounted: true)
        }
        guard recovery.isExhausted, backfills.current == nil else { return }
        if backfills.targets.isEmpty {
            // The last object's removal may still be withheld from members.
            if !isWithholding, recovery.missing.isEmpty { finishRecovery() }
        } else if let next = backfills.next, mayBeginBackfill {
            beginBackfill(of: next)
        }
    }

    /// The older version to recover first, so that it can be the object's base. This is a version already in recovery,
    /// or else the oldest version that can start.
    private func olderVersion(toRecoverBefore object: ObjectID) -> ObjectID? {
        guard host.flags.level.supports(.deltaTransfers) else { return nil }
        return recovery.busyVersions(of: object).filter { $0.snap < object.snap }.min()
            ?? recovery.queuedClones(before: object).first { isMissingOnAnyMember($0) && recovery.mayStart($0) }
    }

    /// True while an administrator has stopped this kind of work. Objects that clients wait for are still recovered.
    private func isSuspendedByFlags(backfill: Bool) -> Bool {
        let flags = host.flags
        return flags.contains(.noRecover) || backfill && flags.contains(.noBackfill)
    }

    /// False while no backfill may begin. A backfill in progress continues under `noRebalance`, because PGs with too
    /// few copies wait for the reservations that it holds.
    var mayBeginBackfill: Bool {
        let isRebalance = acting.count >= Int(intervals.current.size)
        return !isSuspendedByFlags(backfill: true) && !(isRebalance && host.flags.contains(.noRebalance))
    }

    /// True when the object has to be sent to some member, so that it must not change meanwhile.
    func isMissingOnAnyMember(_ object: ObjectID) -> Bool {
        recovery.missing.contains(object) || backfills.isPending(object)
    }

    /// True while versions of the object are being written.
    func isBeingWritten(_ object: ObjectID) -> Bool { requests.isBeingWritten(object.head) }

    /// True when a write must wait for its object. If enough members have the object, a write need not wait: members
    /// that lack it get only the log entry, until the last part of the object is sent. The write is then as safe as in
    /// a PG of only the members that have it.
    private func mustWaitForRecovery(_ request: OperationRequest) -> Bool {
        let object = request.object
        if copy.missing[object] != nil || recovery.isWaitingForWrites(of: object) { return true }
        guard isMissingOnAnyMember(object) else { return false }
        if let work = recovery.inProgress[object], work.source != nil || work.isLocked || !isPlainDataWrite(request) {
            return true
        }
        let awaitsCopies =
            !hasEnoughCopies(object) && (!lacksSpaceForEnoughCopies(object) || copy.log.outcome(of: request.id) != nil)
        return awaitsCopies || isBackfillEnding(without: object)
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

    /// How many members of the acting set must have the data of a write: as many as the PG needs to serve, and at least
    /// two if there are two. In an erasure-coded pool, at least m + 1 if there are so many.
    var copiesNeeded: Int {
        // One copy is not enough, whatever the pool's `min_size` is: the acknowledged write would depend on one disk.
        let needed = erasure.map { $0.scheme.parityShards + 1 } ?? 2
        return min(acting.count, max(needed, Int(intervals.current.minSize)))
    }

    /// How many members of the acting set have the object.
    func copyCount(of object: ObjectID) -> Int {
        members.count { member in
            member.isComplete && acting.contains(member.osd)
                && !(member.osd == me ? missing[object] != nil : member.isMissing(object))
        }
    }

    func hasEnoughCopies(_ object: ObjectID) -> Bool {
        !recovery.missing.contains(object) || copyCount(of: object) >= copiesNeeded
    }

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

    private func blockingObject(_ request: OperationRequest) -> ObjectID? {
        let object = request.object
        guard request.isWrite else {
            guard !copy.missing.isEmpty else { return nil }
            if copy.missing[object] != nil { return object }
            return clone(neededBy: request).flatMap { copy.missing[$0] != nil ? $0 : nil }
        }
        if mustWaitForRecovery(request) { return object }
        return clone(neededBy: request).flatMap { isRollbackSourceMissing($0) ? $0 : nil }
    }

    /// True while a rollback needs this clone, and some member that applies the write lacks it. Members that get only
    /// the log entry do not need it.
    private func isRollbackSourceMissing(_ clone: ObjectID) -> Bool {
        guard isMissingOnAnyMember(clone) else { return false }
        return copy.missing[clone] != nil || backfills.isPending(clone)
            || members.contains { $0.isMissing(clone) && canReceiveData($0, of: clone.head) }
    }

    /// A client waits for an object: it is recovered before all others, together with its older versions.
    func expediteRecovery(_ request: OperationRequest) {
        host.occurred(blockingObject(request) == nil ? .waitedForScrub : .waitedForObject)
        while let object = blockingObject(request) {
            guard recovery.inProgress[object] == nil else { return expediteTransfer(of: object) }
            guard !recovery.isWaitingForWrites(of: object), !recovery.unfound.isSearchExhausted(object),
                !recovery.lacksSpace(for: object)
            else { return }
            guard let older = olderVersion(toRecoverBefore: object) else { return recover(object, isCounted: false) }
            guard recovery.mayStart(older) else { return expediteTransfer(of: older) }
            recover(older, isCounted: false)
        }
    }

    /// Resumes recovery of an object and its clones, after the writes that it waited for have finished.
    func resumeRecovery(of head: ObjectID) {
        for object in recovery.versionsAwaitingLock(of: head) {
            recovery.endLockWait(of: object)
            for key in transfers.keys(of: object) where transfers[key]?.stage == .awaitingWrites { continuePush(key) }
        }
        for object in recovery.delayedVersions(of: head) {
            recover(object, isCounted: recovery.endDelay(of: object))
        }
    }

    /// Pulls an object that this member lacks, or pushes it to the members that lack it.
    private func recover(_ object: ObjectID, isCounted: Bool) {
        recovery.markStarted(object)
        if copy.missing[object] != nil, isBeingWritten(object) {
            if recovery.delayForWrites(object, isCounted: isCounted) { host.endRecovery() }
            return
        }
        if let missingItem = copy.missing[object] {
            guard let source = choosePullSource(of: object) else {
                host.occurred(.unfound)
                if isCounted { host.endRecovery() }
                markUnfound(object)
                finishBackfillWindowIfDone()
                queryPriorOSDs()
                salvager.handOverToDamagedCopy(of: object)
                guard !hasUnreportedWitness(missingItem), restoreOwnCopy(of: object) else { return }
                if !needsPush(object) {
                    // This is the only copy, or what is left of it.
                    recovery.acceptOwnCopy(of: object)
                    scrubber.endRepair(of: object)
                    // Inspect it now: otherwise it might not be read for months, while the health status reports no
                    // problem.
                    _ = scrubber.beginReadErrorCheck(object)
                }
                return resumeWaitingRequests(object.head)
            }
            recovery.recordPull(object, from: source, isCounted: isCounted, now: host.nowMilliseconds)
            let isOnlyCopy = missingItem.have != .zero && !hasOtherSource(object, besides: source)
            let options = pushOptions(for: object, to: me)
            return send(.pull(object, need: missingItem.need, isOnlyCopy: isOnlyCopy, options: options), to: source)
        }
        let targets = members.filter { member in
            member.osd != me && (member.isMissing(object) || backfills.isPending(object, on: member.osd))
        }.map(\.osd)
        recovery.recordPushes(object, to: Set(targets), isCounted: isCounted)
        guard !targets.isEmpty else { return finishOrPushObject(object) }
        let deferred = targets.filter { awaitsOlderClone(object, on: $0) }
        for osd in targets.sorted() where !deferred.contains(osd) { pushOwnCopy(object, to: osd) }
        for osd in deferred { pushRefused(PushKey(target: osd, object: object)) }
    }

    /// Pushes this member's version of an object.
    func pushOwnCopy(_ object: ObjectID, to osd: OSDID) {
        let hasOlder =
            (members[osd]?.missing[object]?.have ?? .zero) != .zero
            || backfills.current?.target == osd && (backfills.current?.reportedVersions[object] ?? .zero) != .zero
        startPush(
            of: object, at: nil, isOnlyCopy: hasOlder && !hasOtherSource(object, besides: osd),
            options: pushOptions(for: object, to: osd), to: osd)
    }

    /// Whether a member other than this one and `osd` should have the object, and has not failed to send it.
    private func hasOtherSource(_ object: ObjectID, besides osd: OSDID) -> Bool {
        members.contains { member in
            member.osd != me && member.osd != osd && member.hasCurrentVersion(object)
                && !recovery.hasFailed(member.osd, toSend: object)
        }
    }

    /// Chooses an OSD to pull the object from; nil if no reachable OSD should have it. Members come first. OSDs with an
    /// invalid PG copy come last: their object is still correct if it has the needed version. They may be the only
    /// source, if the object's last holders were down while the log moved on.
    private func choosePullSource(of object: ObjectID) -> OSDID? {
        func hasFailed(_ osd: OSDID) -> Bool { recovery.hasFailed(osd, toSend: object) }
        for member in members where member.osd != me && !hasFailed(member.osd) {
            if member.hasCurrentVersion(object) { return member.osd }
        }
        let others = peering.infos.keys.sorted().filter { osd in
            !members.contains(osd) && !hasFailed(osd) && host.isUp(osd)
                && peering.infos[osd]?.isEmpty == false
        }
        return others.first { peering.infos[$0]?.lastBackfill.covers(object) == true }
            ?? members.first { $0.osd != me && !hasFailed($0.osd) && !$0.position.covers(object) }?.osd
            ?? others.first
    }

    /// True while a member of an interval that may have written this version has not answered.
    private func hasUnreportedWitness(_ missingItem: MissingObject) -> Bool {
        intervals.past.contains { $0.last >= missingItem.need.epoch && !unreportedMembers(in: $0).isEmpty }
    }

    /// True when another member does not have the object, but should.
    private func needsPush(_ object: ObjectID) -> Bool {
        backfills.isPending(object) || members.contains { $0.isMissing(object) }
    }

    /// Finishes an object's recovery, or pushes it to the members that still lack it.
    func finishOrPushObject(_ object: ObjectID) {
        guard let work = recovery.removeInProgress(object) else { return }
        if recovery.lacksSpace(for: object) {
            // The object is here, and could be read.
            if copy.missing[object] == nil { recovery.markFound(object) }
            if work.isCounted { host.endRecovery() }
            finishBackfillWindowIfDone()
            resumeWaitingRequests(object.head)
            return continueRecovery()
        }
        if copy.missing[object] != nil || needsPush(object) {
            return recover(object, isCounted: work.isCounted)
        }
        if work.isCounted { host.endRecovery() }
        if recovery.markRecovered(object) { host.occurred(.recoveredObject) }
        scrubber.endRepair(of: object)
        if object.snap != .head { host.occurred(.cloneRecovered) }
        // The other unfound objects may be readable now, too.
        if recovery.markFound(object), recovery.unfound.wasLastProbed(object) { recovery.searchForUnfound() }
        finishBackfillWindowIfDone()
        resumeWaitingRequests(object.head)
        continueRecovery()
    }

    /// Handles a pulled object that is now on the primary's disk.
    func pullStored(_ object: ObjectID, _ version: Version) {
        guard isActivated, recovery.inProgress[object]?.source != nil, copy.missing[object] == nil else { return }
        host.recovered(bytes: host.size(of: object) ?? 0)
        scrubber.copyReplaced(object, on: me)
        recovery.markSpaceAvailable(on: me)
        resumeWaitingRequests(object.head)
        finishOrPushObject(object)
        repeerIfUnfoundMayResolve()
    }

    func pullFailed(_ object: ObjectID, from osd: OSDID) {
        guard isActivated, recovery.inProgress[object]?.source == osd else { return }
        recovery.recordFailedSource(object, from: osd)
        restartPull(of: object)
    }

    /// Pulls the object again, from the best source now.
    func restartPull(of object: ObjectID) {
        guard let work = recovery.removeInProgress(object) else { return }
        recover(object, isCounted: work.isCounted)
        // A client may wait for a newer version.
        if object.snap != .head { resumeWaitingRequests(object.head) }
        continueRecovery()
    }

    /// A member has stored an object that this one sent.
    func pushStored(_ object: ObjectID, _ version: Version, by osd: OSDID) {
        // The ack may belong to a push from before the session was lost, while another push is in progress.
        guard isActivated, transfers[PushKey(target: osd, object: object)] == nil,
            version == self.store.version(of: object), recovery.endPush(object, to: osd)
        else { return }
        if let index = members.index(of: osd) { members[index].clearMissing(object) }
        let size = host.size(of: object) ?? 0
        host.recovered(bytes: size)
        scrubber.copyReplaced(object, on: osd)
        backfills.markPushed(object, on: osd)
        // Members accept an object without data even if they are full.
        if size > 0 { recovery.markSpaceAvailable(on: osd) }
        sendHeldReplies(for: object.head)
        if recovery.hasFinishedPushes(object) { finishOrPushObject(object) }
    }

    /// Handles a failure to read an object that this member has to push. The members' copies are compared before any
    /// copy is given up.
    func ownCopyFailed(_ object: ObjectID) {
        guard isActivated, let work = recovery.inProgress[object], work.source == nil else { return }
        recovery.removeInProgress(object)
        for osd in work.pushing { transfers.end(PushKey(target: osd, object: object)) }
        if copy.missing[object] != nil {
            // A client's read found the damage first, and another copy is known to be good.
            recover(object, isCounted: work.isCounted)
            return continueRecovery()
        }
        if work.isCounted { host.endRecovery() }
        if !scrubber.beginReadErrorCheck(object) {
            host.occurred(.unfound)
            markUnfound(object)
            finishBackfillWindowIfDone()
            resumeWaitingRequests(object.head)
        }
        continueRecovery()
    }

    /// Restarts transfers with an OSD that is down, or whose session was lost. Searches again for unfound objects.
    func recoveryPeersChanged(reset: OSDID? = nil) {
        guard recovery.isWorking else { return }
        // Repeat the backfill step before the missing objects are resent, because each counts as missing until it has
        // arrived.
        if let reset, backfills.current?.target == reset { repeatBackfillStep() }
        for (object, work) in recovery.inProgress.sorted(by: { $0.key < $1.key }) {
            if let source = work.source, source == reset || !host.isUp(source) {
                recovery.removeInProgress(object)
                recover(object, isCounted: work.isCounted)
            } else if let reset, work.pushing.contains(reset) {
                pushOwnCopy(object, to: reset)
            }
        }
        if reset == nil, !recovery.unfound.isEmpty {
            recovery.clearQueried()
            queryPriorOSDs()
        }
        retryUnfound()
        continueRecovery()
    }

    /// Queries the OSDs of older intervals that were not queried yet, because they were down or took no writes alone.
    private func queryPriorOSDs() {
        for osd in intervals.holders.keys.sorted()
        where peering.infos[osd] == nil && host.isUp(osd) && recovery.markQueried(osd) {
            send(.queryInfo, to: osd)
        }
    }

    /// Marks an object unfound: no reachable OSD has it.
    func markUnfound(_ object: ObjectID) {
        recovery.markUnfound(object, now: host.nowMilliseconds)
    }

    /// Searches again for unfound objects.
    func retryUnfound() {
        guard !recovery.unfound.isEmpty else { return }
        recovery.searchForUnfound()
        continueRecovery()
    }

    /// Ends recovery, once no member lacks anything.
    private func finishRecovery() {
        precondition(
            members.allSatisfy { $0.withheld == nil }, "PG \(id) withholds writes from whole members: \(summary)")
        recovery.finish()
        missedChanges = MissedChanges()
        erasure?.copiesRecovered()
        startCountingObjects()
        rechooseActingSet()
        if isClean { becomeClean() }
    }

    /// Chooses the acting set again, after some members have become complete, or so that another member leads.
    func rechooseActingSet(ledBy leader: OSDID? = nil) {
        var infos = peering.infos.filter { osd, _ in host.isUp(osd) && !acting.contains(osd) && !up.contains(osd)
        }
        for member in members {
            var remote = info
            remote.lastBackfill = member.position
            if member.osd != me { remote.missingCount = UInt32(member.missing.count) }
            infos[member.osd] = remote
        }
        var interval = intervals.current
        interval.primary = leader ?? me
        let candidates = Authority.actingCandidates(
            infos, authority: me, interval: interval, mayLackShards: awaitsShardsToHandOver, rooms: host.rooms)
        if !isServedBy(candidates) { requestActingChange(for: candidates) }
    }
}
