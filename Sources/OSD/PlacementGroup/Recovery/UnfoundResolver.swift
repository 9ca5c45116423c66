import Protocol
import Storage
import Wire

/// The state of a `mark_unfound_lost` command.
private struct UnfoundResolution {
    let decision: UnfoundDecision
    /// The request that gets the reply when the command is done.
    let request: RequestID
    var client: SessionID
    var counts = UnfoundCounts()
    /// Entries that some member has not committed yet.
    var ordered: Set<Version> = []
    /// The objects whose local copies take these entries' versions once they are committed. A partly readable object
    /// comes with the changes that give up its other blocks.
    var restorations: [Version: (object: ObjectID, salvage: [Transaction.Operation]?)] = [:]

    mutating func add(_ more: UnfoundCounts) {
        counts.removed += more.removed
        counts.reverted += more.reverted
        counts.kept += more.kept
        counts.left += more.left
    }
}

/// Gives up unfound objects, which no reachable OSD has, at an administrator's command. They are removed, or reverted
/// to the older version that this copy has. An object that is partly readable only loses its other blocks.
///
/// A removal is a log entry that every member can apply. But only this copy has the data to which an object is
/// reverted, so a revert takes two steps. First, a log-only entry makes the object missing on every member, at a new
/// version. When all have stored it, this copy's object becomes that version, and recovery sends it to the others.
/// After a crash in between, the object is unfound as before, and this copy still has its old data.
final class UnfoundResolver<Host: PGHost>: PGComponent<Host>, ChangesCopy, ChangesMembers, UsesKeeper, ReadsPeering,
    UsesPeerer, UsesScheduler, UsesExecutor, UsesReader, UsesReplicator, UsesWatches, ReadsRecovery, UsesRecoverer,
    ReadsBackfills, UsesBackfiller, UsesScrubber, UsesSalvager, UsesErasure
{
    /// The `mark_unfound_lost` command in progress. It waits for at least one write.
    private var resolution: UnfoundResolution?

    func cancel() { resolution = nil }

    // MARK: What is unfound

    /// Unfound objects after `after`, in storage order.
    func listUnfound(after: ObjectID?) -> UnfoundListing {
        let listed = recovery.unfound.all.union((erasure?.versionsWithoutBase ?? []) + salvager.partlyReadable).filter {
            object in
            after.map { object > $0 } ?? true
        }
        var (objects, spans) = ([UnfoundObject](), 0)
        for object in listed.sorted().prefix(UnfoundLimits.listing) where spans <= UnfoundLimits.listedSpans {
            objects.append(describeUnfound(object))
            spans += objects[objects.count - 1].unreadable.count
        }
        return UnfoundListing(objects: objects, hasMore: objects.count < listed.count)
    }

    private func describeUnfound(_ object: ObjectID) -> UnfoundObject {
        let need = neededVersion(object)
        if let loss = salvager.loss(of: object), !loss.isTotal {
            var found = UnfoundObject(
                object: object, need: need, have: need, holder: me, holders: salvager.absentHolders(ofBlocksOf: object))
            found.unreadable = loss.ranges.ranges.map { BlockSpan(touching: $0) }
            return found
        }
        guard recovery.unfound.all.contains(object) else {
            // A holder of `.none` tells the client that the search is still running.
            let holder = erasure?.isAwaitingBlockSearch(object) == true ? OSDID.none : me
            return UnfoundObject(
                object: object, need: need, have: .zero, holder: holder, holders: erasure?.downShardHolders ?? [])
        }
        // A member that has failed to send the needed version may still read a part of it.
        let damaged = members.first { $0.osd != me && $0.isComplete && $0.hasCurrentVersion(object) }
        let (have, holder) =
            damaged.flatMap { missing[object] == nil ? nil : (need, $0.osd) } ?? newestAvailable(of: object)
        return UnfoundObject(
            object: object, need: need, have: have, holder: holder, holders: peerer.absentHolders(since: need.epoch))
    }

    /// The version of an unfound object in this copy: an older one, none, or the needed one if it cannot be read.
    private func localVersion(of object: ObjectID) -> Version {
        let version = store.version(of: object)
        guard let missingItem = missing[object], version != missingItem.need, version != missingItem.have else {
            return version
        }
        return .zero
    }

    /// The newest version of the object on any member, and which member has it. This member wins a tie.
    private func newestAvailable(of object: ObjectID) -> (Version, OSDID) {
        var newest = (localVersion(of: object), me)
        for member in members {
            guard let have = member.missing[object]?.have, have > newest.0, have < neededVersion(object) else {
                continue
            }
            newest = (have, member.osd)
        }
        return newest
    }

    private func hasOlderVersion(_ object: ObjectID) -> Bool {
        let version = localVersion(of: object)
        return version != .zero && version != neededVersion(object)
    }

    // MARK: Giving up

    /// Gives up as many unfound objects as fit into one step. The reply comes when every member has stored the result;
    /// in any other case, nothing is changed.
    func giveUpUnfound(
        _ decision: UnfoundDecision, _ request: OperationRequest, _ client: SessionID, statistics: () -> PGStatistics
    ) {
        // The administrator's client repeats its request on its present session.
        guard resolution?.request != request.id else {
            resolution?.client = client
            return
        }
        func tell(_ result: UnfoundReply) { sendUnfoundReply(result, request.id, client) }
        guard phase == .active, !isPausedForMerge else {
            let statistics = statistics()
            return tell(.idle(statistics.state, waitingFor: statistics.waitingFor))
        }
        let lost = decision == .revert ? firstLostVersions(of: recovery.unfound.all) : [:]
        let oldest = recovery.unfound.all.lazy.map { (lost[$0] ?? self.neededVersion($0)).epoch }.min()
        var absent = oldest.map { peerer.absentHolders(since: $0) } ?? []
        if let erasure, erasure.hasUnfoundBases { absent += erasure.downShardHolders }
        let salvaged = salvager.salvageableVersions
        absent += salvaged.flatMap(salvager.absentHolders(ofBlocksOf:))
        guard absent.isEmpty else { return tell(.awaits(Set(absent).sorted())) }
        guard resolution == nil, replicator.writes.count < PGLimits.writesInFlight / 2 else {
            let underway = resolution?.ordered.count ?? 0
            return tell(.done(UnfoundCounts(left: UInt32(recovery.unfound.all.union(salvaged).count + underway))))
        }
        resolution = UnfoundResolution(decision: decision, request: request.id, client: client)
        let prepared = salvaged.filter { salvager.isPreparedForLoss($0) && !isInUse($0.head) }.sorted().prefix(
            UnfoundLimits.batchSize)
        prepared.forEach(markBlocksLost)
        let confirmed = salvager.confirmLosses(of: salvaged.subtracting(prepared))
        resolution?.add(confirmed)
        // A disk that failed to read an object a while ago may work again: an object is given up only if it was
        // searched for recently.
        let now = host.nowMilliseconds
        recoverer.searchForUnfound(notSince: now - min(now, PGLimits.maxSearchAge))
        // The outcome for a version depends on its neighbours, which must be present and not in use.
        let coming = Set(
            recovery.missing.union(backfills.current?.pending ?? []).filter { !recovery.unfound.isSearchExhausted($0) }
                .map(\.head) + salvaged.map(\.head))
        let unfound = Dictionary(grouping: recovery.unfound.all.subtracting(salvaged), by: \.head)
        for (head, versions) in unfound.sorted(by: { $0.key < $1.key }) {
            let count = UInt32(versions.count)
            if coming.contains(head) || isInUse(head) {
                resolution?.add(UnfoundCounts(left: count))
            } else if decision == .revert, !versions.allSatisfy({ mayRevert($0, firstLost: lost[$0]) }) {
                resolution?.add(UnfoundCounts(kept: count))
            } else {
                markLost(versions.sorted(), of: head)
            }
        }
        if let counts = erasure?.giveUpUnfound(decision, except: salvaged) { resolution?.add(counts) }
        endUnfoundResolution()
        recoverer.continueRecovery()
    }

    private func sendUnfoundReply(_ result: UnfoundReply, _ request: RequestID, _ client: SessionID) {
        host.reply(
            OperationReply(
                number: request.number, outcome: .done(errno: 0), version: info.lastUpdate, outputs: [result.encoded]),
            to: client)
    }

    /// For each object, the first change that this copy does not have. If the log does not reach back to that change,
    /// the version that this copy has. Objects without a lost change have no entry.
    private func firstLostVersions(of objects: Set<ObjectID>) -> [ObjectID: Version] {
        var first: [ObjectID: Version] = [:]
        for entry in log.entries where entry.kind != .error && objects.contains(entry.object) {
            let here = localVersion(of: entry.object)
            guard entry.version > here else { continue }
            if entry.kind == .delete {
                first[entry.object] = nil
            } else if first[entry.object] == nil {
                first[entry.object] = entry.prior == here || entry.prior == .zero ? entry.version : here
            }
        }
        // If an object is older than the log and not here, its first lost change is unknown.
        return first.filter { $1 != .zero }
    }

    /// True when no other OSD has a newer version than this copy, as far as this member knows. This copy need not have
    /// the object if the log says that it did not exist before.
    private func mayRevert(_ object: ObjectID, firstLost: Version?) -> Bool {
        guard let firstLost, newestAvailable(of: object).1 == me else { return false }
        // The base of an older version may have been dropped.
        guard store.layoutSummary(of: object)?.base == nil else { return false }
        if !hasOlderVersion(object) {
            guard store.version(of: object) == .zero, object.snap != .head || clones(of: object).isEmpty else {
                return false
            }
        }
        // OSDs were asked only for the needed version, and may have one that came before it.
        return firstLost == neededVersion(object)
            || peering.infos.allSatisfy { osd, remote in
                remote.lastUpdate < firstLost || peering.lostOSDs.contains(osd)
                    || members[osd]?.position.covers(object) == true
            }
    }

    private func isInUse(_ head: ObjectID) -> Bool {
        scrubber.isBeingCompared(head) || scheduler.requests.isInUse(head)
    }

    /// The clones that this copy has of an object, oldest first.
    private func clones(of head: ObjectID) -> [SnapID] {
        guard !snapIndex.isEmpty else { return [] }
        return host.objects(in: range, after: head.at(.none), limit: SnapLimits.clones + 1).prefix {
            $0.isSameObject(as: head) && $0.snap != .head
        }.map(\.snap)
    }

    /// Gives up lost versions of one object, clones first.
    private func markLost(_ lost: [ObjectID], of head: ObjectID) {
        assert(lost.allSatisfy { $0.head == head })
        guard let before = resolution?.counts, let decision = resolution?.decision else { return }
        let versions = lost.prefix(UnfoundLimits.batchSize - Int(before.removed + before.reverted))
        var counts = UnfoundCounts(left: UInt32(lost.count - versions.count))
        defer { resolution?.add(counts) }
        guard !versions.isEmpty else { return }
        scrubber.forgetFindings(of: versions)
        for object in versions { markMissingOnFailedSources(object) }
        let known = Set(clones(of: head)).union(lost.map(\.snap)).subtracting([.head]).sorted()
        var removed: Set<SnapID> = []
        for clone in versions where clone.snap != .head {
            if decision == .revert, hasOlderVersion(clone) {
                beginRestoration(clone)
                counts.reverted += 1
            } else {
                removed.insert(clone.snap)
            }
        }
        if !removed.isEmpty {
            for (older, newer) in zip(known, known.dropFirst())
            where removed.contains(older) && !lost.contains(head.at(newer)) {
                clearOverlap(head.at(newer))
            }
            if lost.last != head { removeClonesFromSnapSet(removed, of: head) }
            for snap in removed.sorted() { remove(head.at(snap)) }
            counts.removed += UInt32(removed.count)
        }
        if versions.last == head {
            let isOlder = decision == .revert && hasOlderVersion(head)
            let exists = isOlder && !store.objectInfo(of: head).flags.contains(.isWhiteout)
            // Without clones, no whiteout is needed.
            if exists || !clones(of: head).isEmpty { beginRestoration(head) } else { remove(head) }
            if !exists { watches.disconnectWatches(of: head, errno: Errno.noEntry) }
            if isOlder { counts.reverted += 1 } else { counts.removed += 1 }
        }
    }

    /// Gives up the unreadable blocks of the only copy.
    private func markBlocksLost(of object: ObjectID) {
        scrubber.forgetFindings(of: [object])
        markMissingOnFailedSources(object)
        beginRestoration(object, applying: salvager.takePreparedLoss(of: object))
        resolution?.add(UnfoundCounts(reverted: 1))
    }

    /// Marks the object missing on members that could not send it. So none of them applies the following entries to the
    /// version that it has.
    private func markMissingOnFailedSources(_ object: ObjectID) {
        for index in members.indices where members[index].osd != me && !members[index].isMissing(object) {
            let osd = members[index].osd
            if members[index].position.covers(object) {
                let missingItem = MissingObject(object: object, need: neededVersion(object), have: .zero)
                roster[index].markMissing(missingItem)
                send(.scrub(.spoiled(missingItem)), to: osd)
            } else {
                _ = backfiller.markMissing(object, on: osd)
            }
        }
    }

    // MARK: Entries

    /// Submits an internal write, which no client asked for, and returns its version.
    @discardableResult
    private func submitEntry(_ kind: LogEntry.Kind, _ object: ObjectID, _ steps: [Transaction.Operation] = [])
        -> Version
    {
        let version = nextVersion()
        resolution?.ordered.insert(version)
        replicator.submitInternalWrite(
            VersionChanges(operations: steps), kind, of: object, prior: neededVersion(object))
        return version
    }

    /// Orders a write that keeps the version's modification time. False if that is not possible now.
    func submitSalvage(_ operations: [Transaction.Operation], of object: ObjectID) -> Bool {
        let head = object.head
        guard phase == .active, !isPausedForMerge, replicator.writes.count < PGLimits.writesInFlight,
            !scheduler.isHeldWithDraft(head),
            !recoverer.isMissingOnAnyMember(object), !recovery.isWaitingForWrites(of: head),
            operations.count <= PGLimits.draftOperations, host.hasSpace(for: Transaction(operations))
        else { return false }
        let before = store.objectInfo(of: object)
        var changes = VersionChanges(operations: operations)
        replicator.setInfo(of: object, before.flags, &changes, modified: before.modified)
        reader.invalidateReads(of: head)
        submitEntry(.modify, object, changes.operations)
        return true
    }

    private func remove(_ object: ObjectID) {
        submitEntry(.delete, object)
        recoverer.recordGivenUp(object)
    }

    /// Logs a new version that every member records as missing. Once all have committed the entry, the local object
    /// is stamped with the new version.
    private func beginRestoration(_ object: ObjectID, applying salvage: [Transaction.Operation]? = nil) {
        assert(resolution != nil)
        let version = submitEntry(.modify, object)
        resolution?.restorations[version] = (object, salvage)
    }

    /// Clears a clone's overlap, because it now follows a different older clone.
    private func clearOverlap(_ clone: ObjectID) {
        guard var record = store.cloneRecord(of: clone), !record.overlap.isEmpty else { return }
        record.overlap = .nothing
        var changes = VersionChanges()
        changes.operations.append(.setAttribute(clone, name: Name.snapshotsAttribute, value: record.encoded))
        replicator.setInfo(of: clone, [.hasSnapshots], &changes, modified: store.objectInfo(of: clone).modified)
        submitEntry(.modify, clone, changes.operations)
    }

    /// Removes clones from their head's record; a whiteout is removed with the last clone.
    private func removeClonesFromSnapSet(_ clones: Set<SnapID>, of head: ObjectID) {
        let before = store.objectInfo(of: head)
        guard before.flags.contains(.hasSnapshots) else { return }
        var set = store.snapSet(of: head)
        guard set.forget(clones) else { return }
        if set.clones.isEmpty, before.flags.contains(.isWhiteout) {
            submitEntry(.delete, head, [.remove(head)])
            return
        }
        var changes = VersionChanges()
        changes.operations.append(.setAttribute(head, name: Name.snapshotsAttribute, value: set.encoded))
        replicator.setInfo(of: head, before.flags, &changes, modified: before.modified)
        submitEntry(.modify, head, changes.operations)
    }

    // MARK: Completion

    /// Handles an internal entry that every member has committed. Call this before requests for its object continue.
    func lostEntryCommitted(_ version: Version) {
        guard resolution?.ordered.remove(version) != nil else { return }
        if let (object, salvage) = resolution?.restorations.removeValue(forKey: version) {
            restoreObject(object, version, applying: salvage)
        }
        endUnfoundResolution()
    }

    private func endUnfoundResolution() {
        guard let done = resolution, done.ordered.isEmpty else { return }
        resolution = nil
        sendUnfoundReply(.done(done.counts), done.request, done.client)
    }

    /// Stamps the local object with the new version that every member has recorded as missing. The content is the
    /// object's older data, its readable blocks, or a whiteout for its clones.
    private func restoreObject(_ object: ObjectID, _ version: Version, applying salvage: [Transaction.Operation]?) {
        guard let missingItem = missing[object], missingItem.need == version else { return }
        let before = store.objectInfo(of: object)
        var steps = salvage ?? []
        var (flags, modified) = (before.flags, before.modified)
        let isOlder = resolution?.decision == .revert || salvage != nil
        if !isOlder {
            steps += [.remove(object), .touch(object)]
            (flags, modified) = (.isWhiteout, host.wallNanoseconds)
        }
        if object.snap != .head {
            // The next older clone may be a different one than when this record was written.
            if var record = store.cloneRecord(of: object) {
                record.overlap = .nothing
                steps.append(.setAttribute(object, name: Name.snapshotsAttribute, value: record.encoded))
            }
        } else {
            let clones = clones(of: object)
            if !clones.isEmpty || flags.contains(.hasSnapshots) {
                let known = isOlder && flags.contains(.hasSnapshots) ? store.snapSet(of: object).sequence : .none
                let set = SnapSet(sequence: max(known, clones.last ?? .none), clones: clones)
                steps.append(.setAttribute(object, name: Name.snapshotsAttribute, value: set.encoded))
                flags.insert(.hasSnapshots)
            }
        }
        let info = ObjectInfo(
            version: version, modified: modified, digests: store.digests(of: object, before: before, after: steps),
            flags: flags)
        steps.append(.setAttribute(object, name: ObjectInfo.attribute, value: info.encoded))
        steps += copy.clearMissing(object)
        keeper.commit(Transaction(steps))
        // Requests wait for this extra log entry, which is stored after the restored object. So no client sees the
        // object before it is durable here.
        submitEntry(.error, object)
        recoverer.recordGivenUp(object)
        recoverer.continueRecovery()
    }

    // MARK: Versions without data

    /// Removes a version whose metadata the members have, but whose data is lost. False if it is busy, or the batch is
    /// full.
    func removeUnfound(_ version: ObjectID) -> Bool {
        let head = version.head
        guard !scheduler.isHeldWithDraft(head), !scrubber.isBeingCompared(head),
            !store.listedVersions(of: head).contains(where: recoverer.isMissingOnAnyMember),
            resolution?.ordered.count ?? 0 < UnfoundLimits.batchSize
        else { return false }
        reader.invalidateReads(of: head)
        version == head ? removeHead(head) : removeClone(version)
        return true
    }

    private func removeHead(_ head: ObjectID) {
        let before = store.objectInfo(of: head)
        var draft = ObjectDraft(head, exists: true, flags: before.flags)
        draft.append(.remove(head))
        resolution?.ordered.insert(nextVersion())
        executor.submitInternalWrite(&draft, before: before)
    }

    private func removeClone(_ clone: ObjectID) {
        if let newer = store.snapSet(of: clone.head).clones.first(where: { $0 > clone.snap }) {
            clearOverlap(clone.at(newer))
        }
        removeClonesFromSnapSet([clone.snap], of: clone.head)
        submitEntry(.delete, clone, snapIndex.removal(of: clone) + [.remove(clone)])
    }

    func checkInvariants() { assert(resolution.map { !$0.ordered.isEmpty && !replicator.writes.isEmpty } ?? true) }
}
