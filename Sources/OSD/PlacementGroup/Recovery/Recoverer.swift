import Protocol
import Storage
import Wire

/// Restores the objects that members lack, on the primary. It decides which object comes next, and where it comes from.
/// A bad copy counts as missing, and is replaced with a verified one.
final class Recoverer<Host: PGHost>: PGComponent<Host>, ChangesMembers, UsesKeeper, UsesCounter, ReadsPeering,
    UsesPeerer, UsesScheduler, UsesReplicator, ReadsBackfills, UsesBackfiller, UsesResolver, UsesSender, ReadsDamage,
    UsesScrubber, UsesSalvager, UsesErasure
{
    /// Only an activated PG has objects in progress. If it is activated and not working, every member has every object.
    private(set) var recovery = Recovery()

    // MARK: Queries

    /// True when every copy and shard is complete and on the right OSD.
    var isClean: Bool {
        phase == .active && !recovery.isWorking && acting == up && acting.count == Int(intervals.current.size)
            && erasure?.isComplete != false
    }

    /// True while recovery or a backfill waits for space.
    var isTooFull: Bool { recovery.awaitsSpace || !backfills.full.isEmpty }

    /// True when the object has to be sent to some member, so that it must not change meanwhile.
    func isMissingOnAnyMember(_ object: ObjectID) -> Bool {
        recovery.missing.contains(object) || backfills.isPending(object)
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

    /// True if too few members have the object, and no other has space for it.
    func lacksSpaceForEnoughCopies(_ object: ObjectID) -> Bool {
        recovery.lacksSpace(for: object) && !hasEnoughCopies(object) && host.flags.level.supports(.writeRefusals)
    }

    /// True if enough members have every version of the object, so that peering cannot bring back an older layout. It
    /// does not wait for all members, because some may need the space that dropping old shards frees.
    func isLayoutDurable(_ head: ObjectID) -> Bool {
        guard phase == .active,
            !damage.objects.contains(where: { $0.key.isSameObject(as: head) && !$0.value.isOfShards })
        else { return false }
        guard recovery.isWorking else { return true }
        return !recovery.missing.contains {
            $0.isSameObject(as: head)
                && (missing[$0] != nil || recovery.unfound.all.contains($0) || !hasEnoughCopies($0))
        }
    }

    // MARK: What comes next

    func startRecovery() {
        assert(isActivated && recovery.inProgress.isEmpty)
        var missingItems = Set(missing.keys)
        for member in members where member.osd != me { missingItems.formUnion(member.missing.keys) }
        recovery = Recovery(of: missingItems)
        backfiller.queueIncompleteMembers()
        counter.startCountingObjects()
        continueRecovery()
    }

    /// Starts an empty recovery, because a member is about to lack objects.
    func startIfIdle() { if !recovery.isWorking { recovery = Recovery(of: []) } }

    /// Ends all recovery in progress, because the interval ends.
    func cancelRecovery() {
        for _ in 0..<recovery.counted { host.endRecovery() }
        recovery = Recovery()
        backfiller.cancel()
        sender.cancel()
        resolver.cancel()
        erasure?.cancel()
    }

    /// Call this every second on the primary.
    func tick() {
        guard recovery.isWorking else { return }
        retryFullMembers()
        recovery.searchForNextUnfound()
        continueRecovery()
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
            guard !isSuspendedByFlags(backfill: !recovery.missing.contains(object)),
                host.beginRecovery(for: slot, as: .recovery)
            else { return }
            if object == queued { recovery.dequeue() }
            recover(object, isCounted: true)
        }
        guard recovery.isExhausted, backfills.current == nil else { return }
        if backfills.targets.isEmpty {
            // The last object's removal may still be withheld from members.
            if !replicator.isWithholding, recovery.missing.isEmpty { finishRecovery() }
        } else if let next = backfills.next, mayBeginBackfill {
            backfiller.beginBackfill(of: next)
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

    /// A client waits for an object: it is recovered before all others, together with its older versions.
    func expediteRecovery(_ request: OperationRequest) {
        host.occurred(scheduler.blockingObject(request) == nil ? .waitedForScrub : .waitedForObject)
        while let object = scheduler.blockingObject(request) {
            guard recovery.inProgress[object] == nil else { return expediteTransfer(of: object) }
            guard !recovery.isWaitingForWrites(of: object), !recovery.unfound.isSearchExhausted(object),
                !recovery.lacksSpace(for: object)
            else { return }
            guard let older = olderVersion(toRecoverBefore: object) else { return recover(object, isCounted: false) }
            guard recovery.mayStart(older) else { return expediteTransfer(of: older) }
            recover(older, isCounted: false)
        }
    }

    /// A client waits for the object: its transfer no longer pauses.
    private func expediteTransfer(of object: ObjectID) {
        recovery.expedite(object)
        sender.endPauses(of: object)
    }

    /// Resumes recovery of an object and its clones, after the writes that it waited for have finished.
    func resumeRecovery(of head: ObjectID) {
        for object in recovery.versionsAwaitingLock(of: head) {
            recovery.endLockWait(of: object)
            sender.resumePushes(of: object)
        }
        for object in recovery.delayedVersions(of: head) {
            recover(object, isCounted: recovery.endDelay(of: object))
        }
    }

    /// Restarts transfers with an OSD that is down, or whose session was lost. Searches again for unfound objects.
    func recoveryPeersChanged(reset: OSDID? = nil) {
        guard recovery.isWorking else { return }
        // Repeat the backfill step before the missing objects are resent, because each counts as missing until it has
        // arrived.
        if let reset, backfills.current?.target == reset { backfiller.repeatBackfillStep() }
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

    /// Ends recovery, once no member lacks anything.
    private func finishRecovery() {
        assert(missing.isEmpty && members.allSatisfy { $0.isComplete && $0.missing.isEmpty })
        precondition(members.allSatisfy { $0.withheld == nil }, "PG \(id) withholds writes from \(members)")
        recovery.finish()
        sender.forgetMissedChanges()
        erasure?.copiesRecovered()
        counter.startCountingObjects()
        peerer.rechooseActingSet()
        if isClean { peerer.becomeClean() }
    }

    // MARK: What other components report

    // `Recovery` documents these.
    func retry(_ object: ObjectID) { recovery.retry(object) }
    func forget(unlessMissing objects: Set<ObjectID>) { recovery.forget(unlessMissing: objects) }
    func markMissing(unavailable objects: [ObjectID]) { recovery.markMissing(unavailable: objects) }
    func lock(_ object: ObjectID) { recovery.lock(object) }
    func beginLockWait(of object: ObjectID) { recovery.beginLockWait(of: object) }
    func recordPartRequest(of object: ObjectID) { recovery.recordPartRequest(of: object, now: host.nowMilliseconds) }
    func recordGivenUp(_ object: ObjectID) { recovery.recordGivenUp(object) }
    func searchForUnfound(notSince time: UInt64) { recovery.searchForUnfound(notSince: time) }

    /// A member did not get the data of a write, so the object has to be sent to it: by recovery, or with the window of
    /// its backfill.
    func markMissing(_ entry: LogEntry, by index: Int) {
        assert(recovery.isWorking && members[index].osd != me && entry.kind != .error)
        let object = entry.object
        recovery.recordChange(object)
        let isBackfillDone = backfills.current(of: members[index].osd, at: .storing) != nil
        if members[index].position.covers(object) || members[index].isMissing(object) || isBackfillDone {
            if entry.kind == .delete {
                roster[index].clearMissing(object)
                recovery.recordRemoval(object)
            } else {
                let have = members[index].missing[object]?.have ?? entry.prior
                roster[index].markMissing(MissingObject(object: object, need: entry.version, have: have))
                recovery.markMissing(object)
            }
        } else if backfiller.markMissing(object, on: members[index].osd) {
            recovery.retry(object)
        }
    }

    /// Marks the object missing on these members. Recovery restores it from other members, but not from `bad`.
    func replaceCopies(_ osds: [OSDID], of object: ObjectID, need: Version, bad: Set<OSDID>, afterDeepScrub: Bool) {
        assert(isPrimary)
        var needsRecovery = false
        for osd in osds {
            if osd == me {
                needsRecovery = keeper.markOwnCopyCorrupt(object, need: need) || needsRecovery
            } else if let index = members.index(of: osd) {
                let missingItem = MissingObject(object: object, need: need, have: .zero)
                roster[index].markMissing(missingItem)
                if need != .zero { send(.scrub(.spoiled(missingItem)), to: osd) }
                needsRecovery = true
            }
        }
        host.occurred(.copyReplaced)
        if osds.contains(me), missing[object] == nil { scrubber.copyReplaced(object, on: me) }
        guard needsRecovery else { return }
        scrubber.beginRepair(of: object)
        let isIdle = !recovery.isWorking
        recovery.enqueueRepair(object, bad: bad, afterDeepScrub: afterDeepScrub)
        if isIdle { scrubber.pauseScrub() }
    }

    /// Handles a replica's read error: the copies are compared, and the bad one is replaced. An object that members
    /// lack is left to recovery.
    func replicaFailedToRead(_ object: ObjectID) {
        if phase == .active, range.contains(object), !isMissingOnAnyMember(object) {
            _ = scrubber.beginReadErrorCheck(object)
        }
    }

    /// Continues the recovery of an object that could not be read, if a member waits for it. An object that is still
    /// unreadable counts as unfound until another copy turns up.
    func retryPush(of object: ObjectID, isReadable: Bool) {
        guard isMissingOnAnyMember(object), recovery.inProgress[object] == nil else { return }
        if isReadable {
            recovery.enqueue(object)
        } else {
            markUnfound(object)
            backfiller.finishBackfillWindowIfDone()
        }
    }

    // MARK: One object

    /// Pulls an object that this member lacks, or pushes it to the members that lack it.
    private func recover(_ object: ObjectID, isCounted: Bool) {
        assert(isActivated && recovery.isWorking && recovery.inProgress[object] == nil)
        recovery.markStarted(object)
        if missing[object] != nil, scheduler.isBeingWritten(object) {
            if recovery.delayForWrites(object, isCounted: isCounted) { host.endRecovery() }
            return
        }
        if let missingItem = missing[object] {
            guard let source = choosePullSource(of: object) else {
                host.occurred(.unfound)
                if isCounted { host.endRecovery() }
                markUnfound(object)
                backfiller.finishBackfillWindowIfDone()
                queryPriorOSDs()
                salvager.handOverToDamagedCopy(of: object)
                guard !hasUnreportedWitness(missingItem), keeper.restoreOwnCopy(of: object) else { return }
                if !needsPush(object) {
                    // This is the only copy, or what is left of it.
                    recovery.acceptOwnCopy(of: object)
                    scrubber.endRepair(of: object)
                    // Inspect it now: otherwise it might not be read for months, while the health status reports no
                    // problem.
                    _ = scrubber.beginReadErrorCheck(object)
                }
                return scheduler.resumeWaitingRequests(object.head)
            }
            recovery.recordPull(object, from: source, isCounted: isCounted, now: host.nowMilliseconds)
            let isOnlyCopy = missingItem.have != .zero && !hasOtherSource(object, besides: source)
            let options = sender.pushOptions(for: object, to: me)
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
    private func pushOwnCopy(_ object: ObjectID, to osd: OSDID) {
        assert(osd != me && members.contains(osd))
        let hasOlder =
            (members[osd]?.missing[object]?.have ?? .zero) != .zero
            || backfills.current?.target == osd && (backfills.current?.reportedVersions[object] ?? .zero) != .zero
        sender.startPush(
            of: object, at: nil, isOnlyCopy: hasOlder && !hasOtherSource(object, besides: osd),
            options: sender.pushOptions(for: object, to: osd), to: osd)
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
        intervals.past.contains { $0.last >= missingItem.need.epoch && !peerer.unreportedMembers(in: $0).isEmpty }
    }

    /// True when another member does not have the object, but should.
    private func needsPush(_ object: ObjectID) -> Bool {
        backfills.isPending(object) || members.contains { $0.isMissing(object) }
    }

    /// Finishes an object's recovery, or pushes it to the members that still lack it.
    private func finishOrPushObject(_ object: ObjectID) {
        guard let work = recovery.removeInProgress(object) else { return }
        if recovery.lacksSpace(for: object) {
            // The object is here, and could be read.
            if missing[object] == nil { recovery.markFound(object) }
            if work.isCounted { host.endRecovery() }
            backfiller.finishBackfillWindowIfDone()
            scheduler.resumeWaitingRequests(object.head)
            return continueRecovery()
        }
        if missing[object] != nil || needsPush(object) {
            return recover(object, isCounted: work.isCounted)
        }
        if work.isCounted { host.endRecovery() }
        if recovery.markRecovered(object) { host.occurred(.recoveredObject) }
        scrubber.endRepair(of: object)
        if object.snap != .head { host.occurred(.cloneRecovered) }
        // The other unfound objects may be readable now, too.
        if recovery.markFound(object), recovery.unfound.wasLastProbed(object) { recovery.searchForUnfound() }
        backfiller.finishBackfillWindowIfDone()
        scheduler.resumeWaitingRequests(object.head)
        continueRecovery()
    }

    /// Handles a pulled object that is now on the primary's disk.
    func pullStored(_ object: ObjectID, _ version: Version) {
        guard isActivated, recovery.inProgress[object]?.source != nil, missing[object] == nil else { return }
        host.recovered(bytes: host.size(of: object) ?? 0)
        scrubber.copyReplaced(object, on: me)
        recovery.markSpaceAvailable(on: me)
        scheduler.resumeWaitingRequests(object.head)
        finishOrPushObject(object)
        peerer.repeerIfUnfoundMayResolve()
    }

    func pullFailed(_ object: ObjectID, from osd: OSDID) {
        guard isActivated, recovery.inProgress[object]?.source == osd else { return }
        recovery.recordFailedSource(object, from: osd)
        restartPull(of: object)
    }

    /// Pulls the object again, from the best source now.
    private func restartPull(of object: ObjectID) {
        guard let work = recovery.removeInProgress(object) else { return }
        recover(object, isCounted: work.isCounted)
        // A client may wait for a newer version.
        if object.snap != .head { scheduler.resumeWaitingRequests(object.head) }
        continueRecovery()
    }

    /// A member has stored an object that this one sent.
    func pushStored(_ object: ObjectID, _ version: Version, by osd: OSDID) {
        // The ack may belong to a push from before the session was lost, while another push is in progress.
        guard isActivated, !sender.isSending(PushKey(target: osd, object: object)),
            version == store.version(of: object), recovery.endPush(object, to: osd)
        else { return }
        if let index = members.index(of: osd) { roster[index].clearMissing(object) }
        let size = host.size(of: object) ?? 0
        host.recovered(bytes: size)
        scrubber.copyReplaced(object, on: osd)
        backfiller.markPushed(object, on: osd)
        // Members accept an object without data even if they are full.
        if size > 0 { recovery.markSpaceAvailable(on: osd) }
        replicator.sendHeldReplies(for: object.head)
        if recovery.hasFinishedPushes(object) { finishOrPushObject(object) }
    }

    /// Handles a failure to read an object that this member has to push. The members' copies are compared before any
    /// copy is given up.
    func ownCopyFailed(_ object: ObjectID) {
        guard isActivated, let work = recovery.inProgress[object], work.source == nil else { return }
        recovery.removeInProgress(object)
        for osd in work.pushing { sender.endPush(PushKey(target: osd, object: object)) }
        if missing[object] != nil {
            // A client's read found the damage first, and another copy is known to be good.
            recover(object, isCounted: work.isCounted)
            return continueRecovery()
        }
        if work.isCounted { host.endRecovery() }
        if !scrubber.beginReadErrorCheck(object) {
            host.occurred(.unfound)
            markUnfound(object)
            backfiller.finishBackfillWindowIfDone()
            scheduler.resumeWaitingRequests(object.head)
        }
        continueRecovery()
    }

    /// The receiver, which may be this member, cannot use the base. The push begins again without it.
    func baseRefused(_ base: ObjectID, for object: ObjectID, by osd: OSDID) {
        guard isActivated, let work = recovery.inProgress[object], osd == me || work.pushing.contains(osd) else {
            return
        }
        host.occurred(.baseRefused)
        if let index = members.index(of: osd), var missingItem = members[index].missing[base], missingItem.have != .zero
        {
            // An earlier push has begun to replace that copy.
            missingItem.have = .zero
            roster[index].markMissing(missingItem)
        } else {
            recovery.disableDeltaPush(for: object)
        }
        osd == me ? restartPull(of: object) : pushOwnCopy(object, to: osd)
    }

    // MARK: Unfound objects

    /// Queries the OSDs of older intervals that were not queried yet, because they were down or took no writes alone.
    private func queryPriorOSDs() {
        for osd in intervals.holders.keys.sorted()
        where peering.infos[osd] == nil && host.isUp(osd) && recovery.markQueried(osd) {
            send(.queryInfo, to: osd)
        }
    }

    /// Marks an object unfound: no reachable OSD has it.
    private func markUnfound(_ object: ObjectID) { recovery.markUnfound(object, now: host.nowMilliseconds) }

    /// Searches again for unfound objects.
    func retryUnfound() {
        guard !recovery.unfound.isEmpty else { return }
        recovery.searchForUnfound()
        continueRecovery()
    }

    // MARK: Full members

    /// A member has no space for an object that it lacks. The others get the object; this member is asked again from
    /// time to time.
    func pushRefused(_ key: PushKey) {
        guard isActivated, recovery.endPush(key.object, to: key.target) else { return }
        // The transfer of a single-chunk push has already been removed.
        sender.endPush(key)
        deferForSpace(key.object, without: key.target)
        backfiller.pauseBackfill(of: key.target)
        if recovery.hasFinishedPushes(key.object) { finishOrPushObject(key.object) }
    }

    /// Handles a pull for which this member has no space. Clients would have to wait for the object, so a member with a
    /// complete copy takes over as primary.
    func pullRefused(_ object: ObjectID) {
        guard let work = recovery.removeInProgress(object) else { return }
        if work.isCounted { host.endRecovery() }
        recovery.markFound(object)
        deferForSpace(object, without: me)
        peerer.handOverPrimaryRole()
        backfiller.finishBackfillWindowIfDone()
        scheduler.resumeWaitingRequests(object.head)
        continueRecovery()
    }

    /// True if the member has no space for an older clone of the object. The object must wait: if it were sent first,
    /// it could not share blocks with the clone.
    private func awaitsOlderClone(_ object: ObjectID, on osd: OSDID) -> Bool {
        guard recovery.lacksSpace, host.flags.level.supports(.deltaTransfers), hasEnoughCopies(object),
            missing[object.head] == nil, host.size(of: object) ?? 0 > 0
        else { return false }
        return store.snapSet(of: object.head).clones.contains {
            $0 < object.snap && recovery.lacksSpace(for: object.at($0), on: osd)
        }
    }

    private func deferForSpace(_ object: ObjectID, without osd: OSDID) {
        assert(recovery.isWorking)
        host.occurred(.recoveryTooFull)
        recovery.deferForSpace(object, without: osd)
    }

    /// Retries pushes and backfills to members that were full.
    private func retryFullMembers() {
        backfiller.retryFullTargets()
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

    func checkInvariants() {
        recovery.checkInvariants()
        assert(isPrimary || !recovery.isWorking)
        assert(isActivated || recovery.inProgress.isEmpty)
        guard isActivated, !recovery.isWorking else { return }
        assert(missing.isEmpty && backfills.current == nil && backfills.targets.isEmpty)
        assert(members.allSatisfy { $0.isComplete && $0.missing.isEmpty && $0.withheld == nil })
    }
}
