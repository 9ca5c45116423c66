import ClusterMap
import Protocol
import Storage
import Wire

/// Removes the clones of deleted snapshots one by one, using the snapshot index. So the cost depends on what was
/// changed while the snapshot existed. Each trim is an ordinary write, and takes a recovery slot until all members have
/// committed it, and through the pause that follows.
final class SnapTrimmer<Host: PGHost>: PGComponent<Host>, UsesKeeper, UsesScheduler, UsesReplicator, ReadsRecovery,
    UsesRecoverer, ReadsBackfills, UsesScrubber
{
    /// Deleted snapshots that this copy, as primary, has finished trimming. Losing part of this set is harmless: the
    /// snapshots are checked again, and nothing is found.
    private(set) var trimmed = SnapIntervals()
    /// Trims in progress, by their versions, and the clones that they change. Each is an uncommitted write.
    private var inProgress: [Version: (clone: ObjectID, since: UInt64)] = [:]
    /// The pauses after trims that have not ended.
    private var pauses: Set<UInt32> = []

    /// Sets the trimmed snapshots when the PG is loaded, split or merged.
    func reset(to trimmed: SnapIntervals) { self.trimmed = trimmed }

    /// Deleted snapshots that may still have clones here.
    var snapsToTrim: SnapIntervals {
        guard isPrimary, let wanted = snapshots?.trimming, !wanted.isEmpty else { return SnapIntervals() }
        return wanted.subtracting(trimmed)
    }

    /// The fully trimmed snapshots to report. The list is capped, because it keeps growing while any PG recovers. Every
    /// PG trims the oldest snapshots first, so eventually all PGs report the same list. Once the map records these
    /// snapshots, the next are reported.
    var snapsTrimmed: SnapIntervals {
        guard isPrimary, let wanted = snapshots?.trimming, !wanted.isEmpty else { return SnapIntervals() }
        return wanted.intersection(trimmed).prefix(MonitorLimits.trimmedRanges)
    }

    func cancel() {
        for _ in 0..<inProgress.count + pauses.count { host.endRecovery() }
        (inProgress, pauses) = ([:], [])
    }

    /// Trims a few more clones, with ordinary writes.
    func continueTrimming() {
        guard let wanted = snapshots?.trimming, !wanted.isEmpty, mayTrimSnapshots, !isPausedForMerge,
            scheduler.requests.early.isEmpty, let snap = nextToTrim()
        else { return }
        while inProgress.count + pauses.count < SnapLimits.trimsInFlight,
            replicator.writes.count < PGLimits.writesInFlight
        {
            // Read more entries than are trimmed at once, so that a clone that is being read does not delay the others.
            let entries = host.pgKeys(
                id, from: PGKeys.snapIndexKey(snap.rawValue), to: PGKeys.snapIndexKey(snap.rawValue + 1),
                limit: SnapLimits.trimsInFlight * 8)
            guard let clone = entries.lazy.map({ self.snapIndex.decode($0.key).clone }).first(where: mayBegin),
                host.beginRecovery(for: slot, as: .trimming)
            else { return }
            trimClone(clone, snap)
        }
    }

    /// Trimming waits for recovery, but not for OSDs that are down: they may stay away for days. If space is short, it
    /// waits only until this copy has all objects.
    var mayTrimSnapshots: Bool {
        guard phase == .active else { return false }
        return !recovery.isWorking
            || missing.isEmpty && (!replicator.hasSpace || recovery.lacksSpace || !backfills.full.isEmpty)
    }

    /// True if no request, scrub or recovery stands in the way of trimming the clone.
    private func mayTrim(_ clone: ObjectID) -> Bool {
        guard !scrubber.isBeingCompared(clone.head) else { return false }
        guard !scheduler.requests.isInUse(clone.head), !scheduler.requests.hasWaitingRequests(clone.head) else {
            return false
        }
        return !recovery.isWorking || mayTrimDuringRecovery(clone.head)
    }

    /// True if enough members have all versions that the trim changes. The other members get only the log entries.
    private func mayTrimDuringRecovery(_ head: ObjectID) -> Bool {
        guard recovery.busyVersions(of: head).isEmpty, backfills.current?.isEnding != true,
            members.allSatisfy(\.mayMissAnotherWrite)
        else { return false }
        let versions = store.listedVersions(of: head)
        let whole = members.count { member in
            member.isComplete && acting.contains(member.osd) && !versions.contains(where: member.isMissing)
        }
        return whole >= recoverer.copiesNeeded
    }

    private func mayBegin(_ clone: ObjectID) -> Bool {
        !inProgress.values.contains { $0.clone == clone } && mayTrim(clone)
    }

    /// The oldest deleted snapshot that may still have clones. Older ones are recorded as trimmed, a few per tick:
    /// there may be many after a long recovery, and the OSD answers no requests during this work.
    private func nextToTrim() -> SnapID? {
        let left = snapsToTrim
        // Other members may still have data of the snapshots that are being trimmed.
        guard inProgress.isEmpty else { return left.first }
        var emptied: [ClosedRange<UInt64>] = []
        var next: SnapID?
        for run in left.runs.prefix(SnapLimits.rangesPerCheck) {
            let rest = host.pgKeys(
                id, from: PGKeys.snapIndexKey(run.lowerBound), to: PGKeys.snapIndexKey(run.upperBound + 1), limit: 1)
            next = rest.first.map { snapIndex.decode($0.key).snap }
            let end = next?.rawValue ?? run.upperBound + 1
            if end > run.lowerBound { emptied.append(run.lowerBound...end - 1) }
            if next != nil { break }
        }
        if !emptied.isEmpty { markTrimmed(emptied) }
        return next
    }

    /// Records snapshots as trimmed, once every member has removed their clones.
    private func markTrimmed(_ emptied: [ClosedRange<UInt64>]) {
        for run in emptied { trimmed.insert(run) }
        // Each range is merged with its neighbours, so a range that followed it loses its own key.
        var steps = emptied.map { PGKeys.removal(of: PGKeys.trimmed($0.upperBound + 1), in: id) }
        let runs = emptied.compactMap { trimmed.run(of: SnapID($0.lowerBound)) }
        steps.append(.setPGKeys(id, entries: runs.map { PGKeys.trimmed($0) }))
        keeper.commit(Transaction(steps))
    }

    /// Handles a trim that all members have committed.
    func trimCompleted(_ version: Version) {
        guard let trim = inProgress.removeValue(forKey: version) else { return }
        let number = nextSerial()
        pauses.insert(number)
        if !host.pause(number, after: .trimming, for: slot, took: host.nowMilliseconds - trim.since) {
            endPause(number)
        }
    }

    /// Continues trimming if it waited for this pause.
    func endPause(_ number: UInt32) {
        guard pauses.remove(number) != nil else { return }
        host.endRecovery()
        continueTrimming()
    }

    /// Removes deleted snapshots from a clone's record, and removes the clone if no snapshot needs it any more.
    private func trimClone(_ clone: ObjectID, _ snap: SnapID) {
        assert(phase == .active)
        let head = clone.head
        func order(_ changes: VersionChanges, _ kind: LogEntry.Kind, _ object: ObjectID, prior: Version) {
            inProgress[nextVersion(after: changes.entries.count)] = (clone, host.nowMilliseconds)
            replicator.submitInternalWrite(changes, kind, of: object, prior: prior)
        }
        var changes = VersionChanges()
        guard let record = store.cloneRecord(of: clone) else {
            changes.operations = [snapIndex.removal(of: clone, snap)]
            return order(changes, .error, head, prior: store.version(of: head))
        }
        let gone = Set(record.snaps.filter(isRemoved)).union([snap])
        changes.operations = gone.sorted().map { snapIndex.removal(of: clone, $0) }
        let headInfo = store.objectInfo(of: head)
        let (headVersion, flags) = (headInfo.version, headInfo.flags)
        var set = flags.contains(.hasSnapshots) ? store.snapSet(of: head) : SnapSet()
        let before = set
        let trim = set.trim(
            clone.snap, record, isRemoved: { gone.contains($0) }, records: { self.store.cloneRecord(of: head.at($0)) })
        let prior = store.version(of: clone)
        switch trim {
        case .keep(let next):
            setRecord(next, of: clone, &changes)
            return order(changes, .modify, clone, prior: prior)
        case .remove(let newer, let next):
            host.occurred(.cloneTrimmed)
            changes.operations.append(.remove(clone))
            // If the head does not know the clone, nothing else has to change.
            guard set != before else { return order(changes, .delete, clone, prior: prior) }
            changes.entries.append(
                LogEntry(kind: .delete, object: clone, version: nextVersion(), prior: prior, request: .none))
            if let newer, let next { updateCloneRecord(head.at(newer), next, &changes) }
        }
        if set.clones.isEmpty, flags.contains(.isWhiteout) {
            changes.operations.append(.remove(head))
            return order(changes, .delete, head, prior: headVersion)
        }
        changes.operations.append(.setAttribute(head, name: Name.snapshotsAttribute, value: set.encoded))
        replicator.setInfo(of: head, flags, &changes, modified: headInfo.modified)
        order(changes, .modify, head, prior: headVersion)
    }

    /// Gives a clone a new record and version. Its data keeps its version, so a backfill need not send it again.
    private func setRecord(_ record: CloneRecord, of clone: ObjectID, _ changes: inout VersionChanges) {
        changes.operations.append(.setAttribute(clone, name: Name.snapshotsAttribute, value: record.encoded))
        let before = store.objectInfo(of: clone)
        let info = ObjectInfo(
            version: nextVersion(after: changes.entries.count),
            dataVersion: host.flags.level.supports(.deltaTransfers) ? before.dataVersion : nil,
            modified: before.modified, digests: store.digests(of: clone, before: before, after: changes.operations),
            flags: [.hasSnapshots])
        changes.operations.append(.setAttribute(clone, name: ObjectInfo.attribute, value: info.encoded))
    }

    /// Updates the record of a clone that now follows a different older clone.
    private func updateCloneRecord(_ clone: ObjectID, _ record: CloneRecord, _ changes: inout VersionChanges) {
        setRecord(record, of: clone, &changes)
        changes.entries.append(
            LogEntry(
                kind: .modify, object: clone, version: nextVersion(after: changes.entries.count),
                prior: store.version(of: clone), request: .none))
    }

    func checkInvariants() { assert(inProgress.count <= min(SnapLimits.trimsInFlight, replicator.writes.count)) }
}
