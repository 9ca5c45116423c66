import Protocol
import Storage
import Wire

extension PlacementGroup {
    /// Whether a version of this interval is on this member's own disk, for tests: an acknowledged version has to be.
    package func hasStored(_ version: Version) -> Bool { version <= copy.committedThrough || version.epoch != interval }

    /// What the primary reports to the monitor about the PG.
    public var statistics: PGStatistics {
        var (state, waitingFor) = condition
        if acting.count < Int(intervals.current.size) { state.formUnion([.undersized, .degraded]) }
        if erasure?.isUndersized == true { state.formUnion([.undersized, .degraded]) }
        if acting != up { state.insert(.remapped) }
        if isReadyToMerge { state.insert(.premerge) }
        state.formUnion(scrubber.state)
        var result = PGStatistics(group: id, state: state, waitingFor: waitingFor, lastUpdate: info.lastUpdate)
        result.interval = interval
        result.trimmed = trimmer.snapsTrimmed
        result.counts = counts
        result.scrubErrors = damage.objects.values.reduce(0) { $0 + UInt32($1.errorCount) }
        result.inconsistent = UInt32(damage.objects.count) + damage.record.unlisted
        result.lastScrub = damage.record.last.seconds
        result.lastDeepScrub = damage.record.lastDeep.seconds
        return result
    }

    /// The work that is due for a job in this PG, in the job's unit.
    package func backlog(of job: BackgroundJob) -> UInt64 {
        switch job {
        case .recovery where recovery.isWorking:
            let objects = counter.reported.objects
            return members.filter { !$0.isComplete }.reduce(
                UInt64(max(0, recovery.missing.count - recovery.unfound.count))
            ) {
                $0 + estimatedMissing(of: $1, objects: objects)
            }
        case .scrub where isActivated: return scrubber.backlog(of: counter.reported.objects)
        case .trimming: return trimmer.snapsToTrim.count
        case .folding: return UInt64(erasure?.foldBacklog ?? 0)
        case .removal where keeper.isRemoving: return UInt64(max(1, host.space(in: range)?.objects ?? 0))
        default: return 0
        }
    }

    /// The members that lack objects according to their logs. Only the primary knows them.
    package var recoveringMembers: [OSDID] {
        members.filter { ($0.osd == me ? missing : $0.missing).count > 0 }.map(\.osd)
    }

    /// The state of the PG, and the OSDs that it waits for.
    private var condition: (PGStatistics.State, waitingFor: [OSDID]) {
        var state: PGStatistics.State = []
        switch phase {
        case .blocked(let osds):
            return ([osds.isEmpty ? .incomplete : .down], osds)
        case .peered, .leasing, .active:
            state.insert(phase == .active ? .active : phase == .leasing ? .wait : .peered)
            if !recovery.missing.isEmpty { state.formUnion([.degraded, .recovering]) }
            if !recovery.unfound.isEmpty { state.insert(.recoveryUnfound) }
            if recovery.awaitsSpace { state.insert(.recoveryTooFull) }
            if !backfills.full.isEmpty { state.insert(.backfillTooFull) }
            if let backfill = backfills.current, !backfills.full.contains(backfill.target) {
                state.insert(backfill.stage == .running ? .backfilling : .backfillWait)
            }
            if let erasure { state.formUnion(erasure.state) }
            if recoverer.isClean { state.insert(.clean) }
            if !trimmer.snapsToTrim.isEmpty { state.insert(trimmer.mayTrimSnapshots ? .snapTrim : .snapTrimWait) }
            return (state, phase == .peered ? peering.mightHaveUnfound.sorted() : [])
        default:
            return ([.peering], peering.awaiting.sorted())
        }
    }

    /// Numbers of objects and copies; zeros until the PG is activated.
    private var counts: PGStatistics.Counts {
        var counts = PGStatistics.Counts()
        let (objects, bytes, details) = counter.reported
        counts.details = details
        guard isActivated else { return counts }
        (counts.objects, counts.bytes, counts.sharedBytes) = (objects, bytes.own, bytes.shared)
        counts.copies = counts.objects * UInt64(intervals.current.size)
        let others = salvager.partlyReadable.count {
            !recovery.unfound.all.contains($0) && erasure?.hasUnfoundBase($0) != true
        }
        counts.unfound = UInt64(recovery.unfound.count + others)
        let absent = max(0, Int(intervals.current.size) - members.count)
        counts.degraded = UInt64(absent) * counts.objects
        for member in members {
            counts.degraded += UInt64(member.osd == me ? missing.count : member.missing.count)
            guard !member.isComplete else { continue }
            let missingCount = estimatedMissing(of: member, objects: counts.objects)
            // If there are enough other copies, this member's missing objects count only as misplaced.
            if acting.count >= Int(intervals.current.size) {
                counts.misplaced += missingCount
            } else {
                counts.degraded += missingCount
            }
        }
        erasure?.convertToShardCounts(&counts, bytes: bytes)
        return counts
    }

    /// How many objects a member that is being backfilled still lacks, estimated from its position.
    private func estimatedMissing(of member: Member, objects: UInt64) -> UInt64 {
        var reached: ObjectID?
        if case .upTo(let object) = member.position { reached = object }
        if let backfill = backfills.current, backfill.target == member.osd { reached = backfill.cursor ?? reached }
        return counter.estimatedObjects(after: reached, of: objects)
    }

    /// The state of the PG on this OSD, in one line for traces and failing tests.
    public var summary: String {
        let backfill = backfills.current.map {
            "\($0.stage) \($0.target) after \(String(describing: $0.cursor)) \($0.pending)"
        }
        let held = members.map { "\($0.osd) at \($0.committed) \($0.position) lacks \($0.missing.count)" }
        return "\(id) on \(me) in \(interval): \(phase), acting \(acting), up \(up), log \(log.tail)..\(log.head), "
            + "\(info.lastBackfill), les \(info.lastEpochStarted), missing \(missing.count), "
            + "\(keeper.commits.count) commits, \(replicator.writes.count) writes, "
            + "\(scheduler.requests.early.count) waiting, members \(held), "
            + "\(recovery.summary), backfill \(backfill ?? "none"), scrub \(scrubber.summary)"
            + (erasure.map { ", \($0.traceSummary)" } ?? "")
    }

    /// The writes that some member has not committed for `limit` milliseconds: their count, the approximate age of the
    /// oldest, and the OSDs that they wait for. Nil if there are none.
    public func slowWrites(after limit: UInt64) -> (count: Int, oldest: UInt64, waitingFor: [OSDID])? {
        replicator.slowWrites(after: limit)
    }

    package var isWithholding: Bool { replicator.isWithholding }

    /// True while a scrub window is being compared.
    package var isComparing: Bool { scrubber.isComparingWindow }

    /// True while parts of an object are still to be sent.
    package func hasPushesInProgress(of object: ObjectID) -> Bool { sender.isSending(object) }
}
