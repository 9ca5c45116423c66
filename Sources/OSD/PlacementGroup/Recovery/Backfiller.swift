import Protocol
import Storage
import Wire

/// Backfills members one at a time, on the primary; see `Backfill`.
final class Backfiller<Host: PGHost>: PGComponent<Host>, ChangesMembers, UsesPeerer, UsesScheduler, UsesReplicator,
    ReadsRecovery, UsesRecoverer, ReadsDamage
{
    /// In an activated PG, each incomplete member is the current target, or is queued.
    private(set) var backfills = Backfills()

    func queueIncompleteMembers() {
        backfills = Backfills(of: members.filter { !$0.isComplete }.map(\.osd))
        for member in members where !member.isComplete {
            host.occurred(member.position == .nothing ? .backfillStarted : .backfillResumed)
        }
    }

    func cancel() {
        host.releaseReservation(.backfilling, for: slot)
        backfills = Backfills()
    }

    // `Backfills` documents these.
    func retryFullTargets() { backfills.retryFullTargets() }
    func markMissing(_ object: ObjectID, on osd: OSDID) -> Bool { backfills.markMissing(object, on: osd) }
    func markPushed(_ object: ObjectID, on osd: OSDID) { backfills.markPushed(object, on: osd) }
    func forgetReportedVersion(_ object: ObjectID, on osd: OSDID) { backfills.forgetReportedVersion(object, on: osd) }

    /// True if the member's backfill has passed the object, or the member needs no backfill.
    func isBackfilled(_ member: Member, upTo object: ObjectID) -> Bool {
        member.position.covers(object)
            || (backfills.current.map { $0.target == member.osd && $0.isInSync(object) } ?? false)
    }

    func beginBackfill(of target: OSDID) {
        assert(members[target]?.isComplete == false)
        precondition(target != me, "group \(id): \(target) would backfill itself")
        var cursor: ObjectID?
        if case .upTo(let object)? = members[target]?.position { cursor = object }
        backfills.begin(after: cursor)
        host.requestReservation(.backfilling, for: slot)
    }

    func reservationGranted() {
        guard isActivated, let backfill = backfills.current, backfill.stage == .waitingHere else {
            return host.releaseReservation(.backfilling, for: slot)
        }
        guard recoverer.mayBeginBackfill else {
            // Release the reservation for other PGs. This PG requests another when backfill is allowed again.
            backfills.requeueCurrent()
            return host.releaseReservation(.backfilling, for: slot)
        }
        backfills.reservationGranted()
        send(.reserve, to: backfill.target)
    }

    func receivedReservation(_ isGranted: Bool, from osd: OSDID) {
        guard backfills.current(of: osd, at: .waitingThere) != nil else { return }
        if isGranted {
            backfills.run()
            scanForBackfill()
        } else if phase == .active, backfills.beginPruning(at: info.lastUpdate, now: host.nowMilliseconds) {
            scanForPruning()
        } else {
            postponeBackfill()
        }
    }

    private func scanForPruning() {
        guard let backfill = backfills.current, case .pruning(let after) = backfill.stage else { return }
        send(.scan(after: after, limit: host.tuning.scan), to: backfill.target)
    }

    /// Removes the member's objects that backfill would remove or replace anyway. This may free enough space for the
    /// backfill.
    private func pruneBackfillTarget(_ remote: [ObjectVersion], more: Bool, after: ObjectID?, on osd: OSDID) {
        if let first = remote.first, let after, first.object <= after { return }
        let outdated = remote.filter { entry in
            guard !recoverer.isMissingOnAnyMember(entry.object), !scheduler.isBeingWritten(entry.object) else {
                return false
            }
            let present = store.version(of: entry.object)
            // Keep an outdated version while the current one has only one copy.
            return present == .zero
                || present != entry.version && recoverer.copyCount(of: entry.object) >= 2
                    && damage.objects[entry.object] == nil
        }
        for entry in outdated {
            host.occurred(.prunedOutdated)
            send(.push(ObjectPart(object: entry.object, version: .zero, exists: false, size: 0)), to: osd)
        }
        backfills.recordPruneProgress(through: remote.last?.object, keeping: remote.count - outdated.count)
        more ? scanForPruning() : postponeBackfill()
    }

    /// Postpones the backfill of a full member, and retries from time to time. Meanwhile, neither other members nor the
    /// OSD's other PGs wait for it.
    private func postponeBackfill() {
        backfills.deferUntilSpace()
        host.releaseReservation(.backfilling, for: slot)
        // If only full targets are left, the members that are already backfilled start serving without them.
        if backfills.areAllFull, members.contains(where: { $0.isComplete && !acting.contains($0.osd) }) {
            peerer.rechooseActingSet()
        }
        recoverer.continueRecovery()
    }

    /// Pauses the backfill of a member that has run out of space. Once no pushes to the member are in flight, its
    /// reservation is requested again. The member refuses that request, and releases its old reservation.
    func pauseBackfill(of osd: OSDID) {
        guard let backfill = backfills.current(of: osd, at: .running),
            backfill.pending.contains(where: { recovery.lacksSpace(for: $0, on: osd) }), !recovery.isPushing(to: osd)
        else { return }
        recoverer.forget(unlessMissing: backfill.pending)
        // When backfill resumes, it rescans the current window.
        backfills.pause()
        send(.reserve, to: osd)
        // A rollback may have waited for a clone of the window.
        for object in backfill.pending.sorted() { scheduler.resumeWaitingRequests(object.head) }
        scheduler.wakeWriters(without: osd)
    }

    /// Asks the member which objects it has after the cursor. Until it answers, it only logs writes to objects after
    /// the cursor.
    private func scanForBackfill() {
        guard let backfill = backfills.current, backfill.stage == .running, !backfill.isOpen else { return }
        send(.scan(after: backfill.cursor, limit: host.tuning.scan), to: backfill.target)
    }

    /// Repeats the current backfill step after the session to the target was lost.
    func repeatBackfillStep() {
        guard let backfill = backfills.current else { return }
        let target = backfill.target
        switch backfill.stage {
        case .waitingHere: break
        case .waitingThere: send(.reserve, to: target)
        case .running:
            // The list of the target's missing objects may have been lost, and later messages do not repeat it.
            if let cursor = backfill.cursor {
                send(.backfillProgress(cursor, missing: missingObjects(by: target)), to: target)
            }
            scanForBackfill()
        case .pruning: scanForPruning()
        case .storing: send(.backfilled(missing: missingObjects(by: target)), to: target)
        }
    }

    /// A member's missing objects up to its backfill position.
    private func missingObjects(by osd: OSDID) -> [MissingObject] {
        let missing = members[osd]?.missing.values.sorted { $0.object < $1.object }
        return Array(missing?.prefix(PGLimits.missingObjects) ?? [])
    }

    /// The pending objects that become missing on the target when its window ends. If the target is the only OSD with
    /// the needed version of an object, the object is not missing there, unless the target has failed to send it.
    private func missingObjects(in backfill: Backfill) -> [MissingObject] {
        backfill.pending.sorted().compactMap { object in
            let (need, have) = (neededVersion(object), backfill.reportedVersions[object] ?? .zero)
            if have == need, !recovery.hasFailed(backfill.target, toSend: object) { return nil }
            return MissingObject(object: object, need: need, have: have < need ? have : .zero)
        }
    }

    /// This member's objects after `after`, with their versions.
    private func localObjects(after: ObjectID?, limit: UInt32) -> (objects: [ObjectVersion], more: Bool) {
        var objects = host.objects(in: range, after: after, limit: Int(limit))
        let more = objects.count == Int(limit)
        // A window never ends between the versions of an object: they change together.
        while more, let last = objects.last, last.snap != .head {
            let rest = host.objects(in: range, after: last, limit: Int(limit))
            let clones = rest.prefix { $0.isSameObject(as: last) }
            objects += clones
            if clones.count < rest.count || rest.count < Int(limit) { break }
        }
        return (objects.map { ObjectVersion($0, store.version(of: $0)) }, more)
    }

    func replyToScan(after: ObjectID?, limit: UInt32, to osd: OSDID) {
        guard phase == .replica(activated: true) else { return }
        let (objects, more) = localObjects(after: after, limit: max(1, limit))
        send(.scanned(objects, more: more), to: osd)
    }

    func receivedScan(_ remote: [ObjectVersion], more: Bool, from osd: OSDID) {
        if let backfill = backfills.current, backfill.target == osd, case .pruning(let after) = backfill.stage {
            return pruneBackfillTarget(remote, more: more, after: after, on: osd)
        }
        guard isActivated, let before = backfills.current(of: osd, at: .running), !before.isOpen,
            // Ignore a reply to the scan of an older window.
            remote.first.map({ first in before.cursor.map { first.object > $0 } ?? true }) ?? true
        else { return }
        let (local, hasMoreLocal) = localObjects(after: before.cursor, limit: host.tuning.scan)
        // An object's absence from a list is meaningful only within the range that both lists cover.
        let ends = [more ? remote.last?.object : nil, hasMoreLocal ? local.last?.object : nil].compactMap { $0 }
        let boundary = ends.min()?.head
        backfills.openWindow(through: boundary)
        func window(_ list: [ObjectVersion]) -> [ObjectID: Version] {
            let within = list.filter { entry in boundary.map { entry.object <= $0 } ?? true }
            return Dictionary(within.map { ($0.object, $0.version) }, uniquingKeysWith: { $1 })
        }
        let (current, old) = (window(local), window(remote))
        // If this copy lacks an object, its version on disk is wrong, so a member with the same version may be wrong
        // too.
        let lacked = missing.keys.filter { backfills.current?.isInWindow($0) == true }
        for object in Set(current.keys).union(old.keys).union(lacked).sorted()
        where current[object] != old[object] || current[object] == .zero || missing[object] != nil {
            backfills.recordDifference(in: object, had: old[object])
            // Another member may be too full for the object, but this one may have space.
            recoverer.retry(object)
        }
        finishBackfillWindowIfDone()
        recoverer.continueRecovery()
    }

    /// When the member has every object of the window, backfill continues with the next window, or ends. Objects that
    /// are unfound, or that this OSD has no space to pull, do not delay that. They become missing on the member too,
    /// which stores them together with its new backfill position.
    func finishBackfillWindowIfDone() {
        guard let backfill = backfills.current, backfill.stage == .running, backfill.isOpen,
            backfill.pending.allSatisfy({
                recovery.unfound.isSearchExhausted($0) || recovery.lacksSpace(for: $0, on: me)
            }),
            let index = members.index(of: backfill.target),
            members[index].missing.count + backfill.pending.count <= PGLimits.missingObjects
        else { return }
        let target = backfill.target
        if backfill.boundary == nil {
            backfills.markLastWindowEnding()
            // A complete copy's log may become authoritative in the next interval, so other disks must first have the
            // data of its log-only writes.
            if replicator.writes.contains(where: { $0.loggedOnly.contains(target) }) { return }
        }
        let missingItems = missingObjects(in: backfill)
        for missing in missingItems { roster[index].markMissing(missing) }
        recoverer.markMissing(unavailable: missingItems.map(\.object))
        backfills.closeWindow()
        if let boundary = backfill.boundary {
            setBackfillPosition(of: target, .upTo(boundary))
            send(.backfillProgress(boundary, missing: missingItems), to: target)
            scanForBackfill()
        } else {
            send(.backfilled(missing: missingItems), to: target)
        }
    }

    /// True if a member whose backfill is about to end would get only the log entry of a write to the object.
    func isBackfillEnding(without object: ObjectID) -> Bool {
        guard let backfill = backfills.current, backfill.isEnding else { return false }
        return members[backfill.target]?.isMissing(object) == true
    }

    private func setBackfillPosition(of osd: OSDID, _ position: BackfillPosition) {
        if let index = members.index(of: osd) { roster[index].advanceBackfill(to: position) }
    }

    func backfillStored(by osd: OSDID) {
        guard isActivated, backfills.current(of: osd, at: .storing) != nil else { return }
        host.occurred(.backfillFinished)
        setBackfillPosition(of: osd, .complete)
        backfills.finish()
        host.releaseReservation(.backfilling, for: slot)
        scheduler.wakeWriters(without: osd)
        // The acting set is normally chosen again when recovery ends. Do not rely on that here: unfound objects or full
        // members can keep recovery from ending.
        let isWhole = backfills.targets.isEmpty && recovery.missing.isEmpty
        if phase == .peered || backfills.areAllFull && !isWhole { peerer.rechooseActingSet() }
        recoverer.continueRecovery()
    }

    func checkInvariants() {
        backfills.checkInvariants()
        let queued = backfills.targets.count + (backfills.current == nil ? 0 : 1)
        assert(queued == (isActivated ? members.count { !$0.isComplete } : 0))
    }
}
