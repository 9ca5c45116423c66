import Protocol
import Storage
import Wire

/// Takes the PG through the phases of an interval. On the primary it finds the authoritative history, activates the
/// members and chooses the acting set. On other OSDs it answers the primary.
final class Peerer<Host: PGHost>: PGComponent<Host>, ChangesStatus, ChangesCopy, ChangesMembers, UsesKeeper,
    UsesScheduler, ReadsRecovery, UsesRecoverer, UsesScrubber, UsesTrimmer, UsesErasure
{
    /// What the primary has found out. Empty on other OSDs.
    private(set) var peering = Peering()
    /// Queries that wait for a transaction in flight: a member reports only what is on its disk.
    private var deferred: [(from: OSDID, message: PGMessage)] = []

    private func enter(_ next: PGPhase) { status.enter(next, in: id) }

    /// Enters the first phase of a new interval.
    func beginInterval() {
        (peering, deferred) = (Peering(), [])
        roster.removeAll()
        if isPrimary {
            startPeering()
        } else if acting.contains(me) || up.contains(me) {
            enter(.replica(activated: false))
        } else {
            enter(.stray)
            intervals.isOver ? keeper.startRemoval() : announceStray()
        }
    }

    func recordLostOSD(_ osd: OSDID) { peering.lostOSDs.insert(osd) }

    func takeDeferredQueries() -> [(from: OSDID, message: PGMessage)] {
        defer { deferred.removeAll() }
        return deferred
    }

    // MARK: The history

    /// GetInfo: queries every OSD that may have a copy for its info.
    func startPeering() {
        assert(isPrimary && others.isEmpty && recovery.inProgress.isEmpty)
        peering = Peering()
        guard keeper.commits.isEmpty else { return enter(.settling) }
        enter(.gettingInfo)
        // An outdated room must not look as if it had served, or the newer room would later wait for it.
        let mayBlock =
            host.flags.contains(.stretched) && intervals.past.contains { !$0.acting.contains(where: host.isUp) }
        if mayServe, !mayBlock, !intervals.current.mayHaveServed { host.requestUpThru(interval) }
        peering.infos[me] = info
        recordLeases(grantedLeases(before: me))
        var asked = Set(acting).union(up)
        for past in intervals.past { asked.formUnion(past.acting) }
        asked = asked.filter { $0 != me && host.isUp($0) }
        peering.awaiting = asked
        for osd in asked.sorted() { send(.queryInfo, to: osd) }
        if asked.isEmpty { chooseAuthorityAndActingSet() }
    }

    /// True if the PG serves clients in this interval. It needs enough members, and must not be waiting for an absent
    /// OSD that may have a missing object.
    ///
    /// Serving starts a new history, which makes all entries outside it divergent. An absent OSD may have the only copy
    /// of an acknowledged write, with later writes on top. Those later writes would become divergent, and the copy
    /// would be unusable.
    private var serves: Bool { mayServe && peering.mightHaveUnfound.isEmpty }

    /// The members of a past interval that have not sent their info in this interval.
    func unreportedMembers(in past: PastInterval) -> [OSDID] { past.acting.filter { peering.infos[$0] == nil } }

    /// Unreachable OSDs that may have data written in `epoch` or later. OSDs with invalid copies are included, because
    /// they are the last source for objects that no other OSD has.
    func absentHolders(since epoch: Epoch) -> [OSDID] {
        var holders = Set(peering.infos.filter { !$1.isEmpty && !peering.lostOSDs.contains($0) }.keys)
        for (osd, last) in intervals.holders where last >= epoch { holders.insert(osd) }
        return holders.filter { peering.infos[$0] == nil || !host.isUp($0) }.sorted()
    }

    /// The backfill targets: members of the up set that are not in the acting set.
    private var targets: [OSDID] { up.filter { !acting.contains($0) } }

    /// Answers a peering query once everything this member has written is durable.
    func replyToQuery(_ query: PGMessage, to osd: OSDID) {
        guard keeper.commits.isEmpty else { return deferred.append((osd, query)) }
        if case .queryLog(let since) = query.body {
            let missing = missing.values.sorted { $0.object < $1.object }
            send(.log(info, entries: log.entries(after: since), missing: missing), to: osd)
        } else {
            send(.info(info, leases: grantedLeases(before: osd)), to: osd)
        }
    }

    func receivedInfo(_ info: PGInfo, _ leases: [LeasePromise], from osd: OSDID) {
        guard isPrimary, info.group == id, info.lastEpochStarted <= interval,
            info.historyLastEpochStarted <= interval, info.historyLastEpochClean <= interval
        else { return }
        if phase == .gettingInfo, peering.awaiting.remove(osd) != nil {
            peering.infos[osd] = info
            recordLeases(leases)
            if peering.awaiting.isEmpty { chooseAuthorityAndActingSet() }
        } else if isActivated, !acting.contains(osd), !up.contains(osd) {
            // A stray repeats its notify every second, so only a change matters. If it has nothing, unfound objects no
            // longer wait for it.
            if peering.infos.updateValue(info, forKey: osd) != info { recoverer.retryUnfound() }
            strayAppeared(osd)
        }
    }

    /// GetLog: at least one member of every interval that may have served must have answered, and every OSD that a lost
    /// interval names. Then the authoritative history is chosen, and the OSDs that serve it.
    private func chooseAuthorityAndActingSet() {
        assert(phase == .gettingInfo && peering.awaiting.isEmpty)
        assert(peering.infos[me] != nil)
        let infos = peering.infos
        status.intervals.forget(before: infos.values.map(\.historyLastEpochClean).max() ?? .none)
        let known = infos.values.map(\.historyLastEpochStarted).max() ?? .none
        peering.started = infos.values.filter(\.isComplete).reduce(known) { max($0, $1.lastEpochStarted) }
        for past in intervals.past where past.last >= known {
            let awaited = past.awaitedOSDs { infos[$0] != nil }
            guard !awaited.isEmpty else { continue }
            host.occurred(.blockedByDown)
            return enter(.blocked(awaited))
        }
        guard let authority = Authority.choose(infos, preferring: me) else { return enter(.blocked([])) }
        let candidates = Authority.actingCandidates(
            infos, authority: authority, interval: intervals.current, mayLackShards: awaitsShardsToHandOver,
            rooms: host.rooms)
        guard isServedBy(candidates) else {
            enter(.awaitingActing(candidates))
            return requestActingChange(for: candidates)
        }
        host.requestActing(nil, for: id)
        beginGetLog(of: authority)
    }

    private func beginGetLog(of authority: OSDID) {
        assert(peering.infos[authority]?.isComplete == true)
        peering.authority = authority
        let same = (acting + targets).allSatisfy {
            peering.infos[$0]?.isComplete != true || matchesAuthority($0, authority)
        }
        if authority == me {
            requestMemberLogs(log)
        } else if same && matchesAuthority(me, authority) {
            // Equal last updates mean equal histories, so this member's own log is authoritative.
            peering.authority = me
            requestMemberLogs(log)
        } else {
            enter(.gettingAuthority(authority))
            peering.awaiting = [authority]
            send(.queryLog(since: .zero), to: authority)
        }
    }

    /// True if a member's copy is complete, has no missing objects, and has the authoritative history.
    private func matchesAuthority(_ osd: OSDID, _ authority: OSDID) -> Bool {
        guard let remote = peering.infos[osd], let best = peering.infos[authority] else { return false }
        return remote.isComplete && remote.missingCount == 0 && remote.lastUpdate == best.lastUpdate
    }

    func receivedLog(_ info: PGInfo, _ entries: [LogEntry], _ missing: [MissingObject], from osd: OSDID) {
        guard peering.awaiting.contains(osd), info.group == id else { return }
        let ordered = zip(entries, entries.dropFirst()).allSatisfy { $0.version < $1.version }
        guard ordered, entries.first.map({ $0.version > info.logTail }) ?? true,
            (entries.last?.version ?? info.logTail) == info.lastUpdate
        else { return }
        guard phase == .gettingAuthority(osd) || phase == .gettingLogs else { return }
        peering.awaiting.remove(osd)
        peering.logs[osd] = (entries, Dictionary(missing.map { ($0.object, $0) }, uniquingKeysWith: { $1 }))
        if phase != .gettingLogs {
            requestMemberLogs(PGLog(tail: info.logTail, entries: entries))
        } else if peering.awaiting.isEmpty {
            activateAfterUpThru()
        }
    }

    /// GetMissing: members whose history does not end inside the authoritative one have to report where it diverged.
    private func requestMemberLogs(_ log: PGLog) {
        assert(peering.authority != nil && peering.awaiting.isEmpty)
        peering.authorityLog = log
        enter(.gettingLogs)
        var asked = Set<OSDID>()
        for osd in acting + targets where osd != me && osd != peering.authority {
            // An OSD that came up in this very epoch has not been queried yet, so peering restarts.
            guard let info = peering.infos[osd] else { return startPeering() }
            if info.lastBackfill != .nothing, info.missingCount > 0 || !log.reaches(info.lastUpdate) {
                asked.insert(osd)
            }
        }
        peering.awaiting = asked
        for osd in asked.sorted() { send(.queryLog(since: .zero), to: osd) }
        if asked.isEmpty { activateAfterUpThru() }
    }

    /// WaitUpThru: later intervals assume that there were no writes in an interval whose primary was never proven
    /// alive. So no write may happen before that proof.
    func activateAfterUpThru() {
        assert(peering.awaiting.isEmpty)
        guard !mayServe || intervals.current.mayHaveServed else {
            host.occurred(.waitedUpThru)
            enter(.waitingUpThru)
            if host.flags.contains(.stretched) { host.requestUpThru(interval) }
            return
        }
        activateMembers()
    }

    // MARK: Activation

    /// Activate: sends every member the authoritative history and the list of objects it lacks.
    private func activateMembers() {
        assert(!mayServe || intervals.current.mayHaveServed)
        assert(peering.authority != nil)
        enter(.activating)
        let participants = acting + targets
        roster.removeAll()
        let merges = participants.map { ($0, logMerge(of: $0)) }
        peering.mustRechooseActingSet = merges.contains { acting.contains($0.0) && $0.1.needsBackfill }
        peering.awaiting = Set(participants)
        findMightHaveUnfound(among: Dictionary(uniqueKeysWithValues: merges))
        // This member's own log comes first, because logs that replace other members' logs are copied from it.
        for (osd, merge) in merges.sorted(by: { $0.0 == me && $1.0 != me }) {
            if merge.rewindTo < (peering.infos[osd]?.lastUpdate ?? .zero), merge.position != .nothing {
                host.occurred(.divergentLog)
            }
            let activation = activation(for: osd, merge)
            roster.add(Member(osd, position: merge.position, missing: osd == me ? [:] : merge.missing))
            osd == me ? activate(activation, primary: me) : send(.activate(activation), to: osd)
        }
    }

    /// Finds this member's missing objects that no participant has. Also finds the absent OSDs that may have newer
    /// versions of these objects than the log records. An object can have been overwritten in a past interval only if
    /// at least two members had it, or all members if there were fewer.
    private func findMightHaveUnfound(among merges: [OSDID: LogMerge]) {
        let past = intervals.past.filter { $0.last >= peering.started && !unreportedMembers(in: $0).isEmpty }
        guard !past.isEmpty, let missing = merges[me]?.missing else { return }
        for (object, missingItem) in missing
        where !merges.values.contains(where: { $0.position.covers(object) && $0.missing[object] == nil }) {
            for past in past where past.last >= missingItem.need.epoch {
                let away = unreportedMembers(in: past)
                let unreliable = past.acting.count {
                    mayHaveLost(missingItem, $0, merges) || (past.rolledBack.contains($0) && peering.infos[$0] != nil)
                }
                guard past.lost.count + away.count + unreliable >= min(2, past.members.count) else { continue }
                peering.searching.insert(object)
                peering.mightHaveUnfound.formUnion(away)
            }
        }
        if !peering.mightHaveUnfound.isEmpty { host.occurred(.awaitedHolder) }
    }

    /// True if an OSD that has replied may once have had the needed version, and may have lost it. A bad copy keeps its
    /// version, and other members do not report that version. Whether a stray's copy is usable shows only when the
    /// object is pulled from it.
    private func mayHaveLost(_ missingItem: MissingObject, _ osd: OSDID, _ merges: [OSDID: LogMerge]) -> Bool {
        let object = missingItem.object
        if osd == me { return store.version(of: object) == missingItem.need }
        guard let merge = merges[osd] else { return peering.infos[osd] != nil }
        return !merge.position.covers(object) || merge.missing[object]?.have == .zero
    }

    /// Peers again in the same interval if that may end the wait for absent OSDs: one of them is up or permanently
    /// gone, or the objects have been found elsewhere.
    func repeerIfUnfoundMayResolve() {
        guard phase == .peered, !peering.mightHaveUnfound.isEmpty else { return }
        let mayAllStillCome = peering.mightHaveUnfound.allSatisfy { osd in
            !host.isUp(osd) && intervals.past.contains { $0.acting.contains(osd) }
        }
        guard !mayAllStillCome || peering.searching.allSatisfy({ missing[$0] == nil }) else { return }
        recoverer.cancelRecovery()
        roster.removeAll()
        startPeering()
    }

    private func logMerge(of osd: OSDID) -> LogMerge {
        guard let remote = peering.infos[osd] else { preconditionFailure("group \(id): no info of \(osd)") }
        let (entries, missingItems): ([LogEntry], MissingSet) =
            osd == me ? (Array(log.entries), missing) : peering.logs[osd] ?? ([], [:])
        return LogMerge(
            member: remote, memberLog: entries, memberMissing: missingItems, authority: peering.authorityLog)
    }

    private func activation(for osd: OSDID, _ merge: LogMerge) -> Activation {
        var result = PGInfo(group: id, cutAt: interval)
        result.lastUpdate = peering.authorityLog.head
        result.logTail = merge.rewindTo
        result.lastBackfill = merge.position
        // An interval without writes must not affect which member has the newest history.
        result.lastEpochStarted = serves && !peering.mustRechooseActingSet ? interval : peering.started
        result.historyLastEpochStarted = peering.infos.values.map(\.historyLastEpochStarted).max() ?? .none
        result.historyLastEpochClean = peering.infos.values.map(\.historyLastEpochClean).max() ?? .none
        result.missingCount = UInt32(merge.missing.count)
        var activation = Activation(
            info: result, rewindTo: merge.rewindTo, entries: merge.entries,
            missing: merge.missing.values.sorted { $0.object < $1.object }, removals: merge.removals)
        if merge.position == .nothing {
            let source = osd == me ? peering.authorityLog : log
            activation.info.logTail = source.tail
            activation.rewindTo = source.tail
            activation.entries = Array(source.entries)
            activation.requests = source.trimmed.flatMap(\.requests)
        }
        return activation
    }

    /// Activates this member: one transaction stores the authoritative log, the missing set and the info.
    func activate(_ activation: Activation, primary: OSDID) {
        assert(isPrimary == (primary == me))
        guard isValidActivation(activation) else { return }
        keeper.invalidateVersions(of: missing, beyond: activation.info.lastBackfill)
        var steps: [Transaction.Operation] = []
        for object in activation.removals {
            steps += snapIndex.removal(of: object)
            steps.append(.remove(object))
        }
        steps += copy.applyActivation(activation)
        // The joined log must still fit into a message.
        let tuning = host.tuning
        if log.entries.count > tuning.logCut {
            steps += keeper.trimLog(to: log.entries.version(at: log.entries.count - tuning.logKept))
        }
        steps.append(.setPGKeys(id, entries: [PGKeys.entry(info), PGKeys.entry(range)]))
        if primary != me { enter(.replica(activated: true)) }
        keeper.commit(Transaction(steps), .activation(interval: interval, primary: primary))
    }

    /// True when this member's log can adopt the activation's history: the entries are in order, continue the log, and
    /// end where the activation says.
    private func isValidActivation(_ activation: Activation) -> Bool {
        let base = activation.rewindTo
        if activation.info.lastBackfill != .nothing, base < log.tail || !log.reaches(base) { return false }
        var last = base
        for entry in activation.entries {
            guard entry.version > last, entry.kind == .error || range.contains(entry.object) else { return false }
            last = entry.version
        }
        return last == activation.info.lastUpdate && activation.info.group == id && last.counter < UInt64.max / 2
            && activation.missing.allSatisfy { range.contains($0.object) }
            && activation.removals.allSatisfy { range.contains($0) }
    }

    /// Handles a member's ack of the activation. Older intervals are ruled out only when **all** members have stored
    /// it.
    func activationStored(by osd: OSDID, isFull: Bool) {
        guard phase == .activating, peering.awaiting.remove(osd) != nil else { return }
        // Record fullness before the first write, because data sent to a full member could stop its OSD.
        if let index = members.index(of: osd) { _ = roster[index].record(isFull: isFull) }
        guard peering.awaiting.isEmpty else { return }
        if peering.mustRechooseActingSet { return startPeering() }
        (peering.logs, peering.authorityLog) = ([:], PGLog())
        roster.activate(acting: acting, primary: me, at: lastUpdate)
        enter(serves ? .leasing : .peered)
        recoverer.startRecovery()
        erasure?.activated()
        beginServiceIfLeasesExpired()
        if phase == .leasing { host.occurred(.waitedForLease) }
    }

    /// All members have stored this interval's activation.
    func recordLastEpochStarted() {
        assert(!isPrimary || phase == .active)
        if let step = copy.recordLastEpochStarted(interval) { keeper.commit(Transaction([step])) }
    }

    // MARK: Read leases

    // An OSD serves reads without contacting the other members of the acting set, but only while it has a lease from
    // each of them. A newer interval cannot serve without a member of the older one. That member reports the leases
    // that it has granted, and the new primary waits until they expire. So an OSD that was replaced without knowing it
    // never returns stale data.

    /// The OSDs that may have answered reads in a past interval.
    private func readers(in past: PastInterval) -> [OSDID] {
        guard let primary = past.primary else { return [] }
        return host.flags.level.supports(.replicaReads) && !isRuleDisabled(.awaitsLeases) ? past.members : [primary]
    }

    /// The leases that this member has given to readers of older intervals, and that a later primary must wait for.
    private func grantedLeases(before requester: OSDID) -> [LeasePromise] {
        let leases = Set(intervals.past.flatMap(readers)).subtracting([requester, me]).sorted()
            .map { LeasePromise(primary: $0, remaining: host.promise(to: $0)) }
        let orphaned = intervals.past.flatMap { past in
            readers(in: past).filter { $0 != me }.map { host.orphanedPromise(to: $0, afterServingUntil: past.last) }
        }
        return (leases + [LeasePromise(primary: .none, remaining: orphaned.max() ?? 0)]).filter { $0.remaining > 0 }
    }

    private func recordLeases(_ leases: [LeasePromise]) {
        let now = host.nowMilliseconds
        for lease in leases where lease.primary != me {
            peering.leases[lease.primary] = max(peering.leases[lease.primary] ?? 0, now + UInt64(lease.remaining))
        }
    }

    /// When the last lease of a member of an older interval expires. Members that have replied in this interval, or
    /// whose process has ended, do not count.
    private var olderLeaseEnd: UInt64 {
        peering.leases.filter { osd, _ in
            guard peering.infos[osd] == nil else { return false }
            let until = intervals.past.last { readers(in: $0).contains(osd) }?.last ?? .none
            return !host.isKnownDead(osd, afterServingUntil: until)
        }.values.max() ?? 0
    }

    /// Begins to serve if the leases that the PG waits for have expired.
    func beginServiceIfLeasesExpired() {
        guard phase == .leasing, host.nowMilliseconds >= olderLeaseEnd else { return }
        enter(.active)
        // Record the start only after older leases have expired. Until then, any new peering must still hear from a
        // member of the older intervals.
        recordLastEpochStarted()
        for osd in others { send(.started(interval), to: osd) }
        if !recovery.isWorking { erasure?.copiesRecovered() }
        if recoverer.isClean { becomeClean() }
        scheduler.serveWaitingRequests()
    }

    // MARK: The acting set

    /// Chooses the acting set again, after some members have become complete, or so that another member leads.
    func rechooseActingSet(ledBy leader: OSDID? = nil) {
        assert(isActivated)
        var infos = peering.infos.filter { osd, _ in host.isUp(osd) && !acting.contains(osd) && !up.contains(osd) }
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

    private func isServedBy(_ osds: [OSDID]) -> Bool { osds == acting && osds.first == primary }

    /// Asks the monitors for another acting set, which begins a new interval.
    private func requestActingChange(for osds: [OSDID]) {
        assert(isPrimary && !osds.isEmpty && Set(osds).count == osds.count)
        host.occurred(.actingRequested)
        host.requestActing(osds == up ? [] : osds, for: id)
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
    private var awaitsShardsToHandOver: Bool {
        erasure?.hasAllShards == false && host.flags.level.supports(.primaryHandover)
    }

    // MARK: Clean, and copies outside the sets

    /// Marks the PG clean: every copy is complete and on the right OSD, so nothing from older intervals is needed.
    func becomeClean() {
        assert(recoverer.isClean && missing.isEmpty)
        assert(members.allSatisfy { $0.isComplete && $0.missing.isEmpty })
        recordLastEpochClean()
        if isPausedForMerge { host.reportSoon() }
        for osd in others { send(.clean(interval), to: osd) }
        scrubber.sendDamageToMembers()
        for osd in peering.infos.keys.sorted() where !acting.contains(osd) { strayAppeared(osd) }
        trimmer.continueTrimming()
    }

    func recordLastEpochClean() {
        guard let steps = copy.markClean(interval) else { return }
        status.intervals.forget(before: interval)
        keeper.commit(Transaction(steps))
    }

    /// Handles a stray's notify. The stray is removed once the PG is clean; until then it may have objects that others
    /// lack.
    private func strayAppeared(_ osd: OSDID) {
        assert(isActivated && !acting.contains(osd))
        guard peering.infos[osd]?.isEmpty == false, host.isUp(osd) else { return }
        if recoverer.isClean {
            host.occurred(.strayRemoved)
            peering.infos[osd] = nil
            send(.remove, to: osd)
        } else if acting.count < Int(intervals.current.size) {
            // If the PG has too few members, the stray may join the acting set.
            rechooseActingSet()
        }
    }

    /// Notifies the primary that this OSD has a stray copy.
    func announceStray() {
        guard phase == .stray, !keeper.isRemoving, !info.isEmpty, let primary, host.isUp(primary) else { return }
        // The primary may treat this message as the reply to a peering query. So it must describe only durable state,
        // and include the leases.
        guard keeper.commits.isEmpty else { return }
        send(.info(info, leases: grantedLeases(before: primary)), to: primary)
    }

    func checkInvariants() {
        assert(deferred.isEmpty || !keeper.commits.isEmpty, "PG \(id): no commit will resume the deferred queries")
        switch phase {
        case .stray, .replica: assert(peering.infos.isEmpty && peering.awaiting.isEmpty && members.isEmpty)
        case .settling: assert(isPrimary && !keeper.commits.isEmpty)
        case .gettingInfo, .gettingLogs, .activating: assert(isPrimary && !peering.awaiting.isEmpty)
        case .gettingAuthority(let osd): assert(isPrimary && osd != me && peering.awaiting == [osd])
        case .blocked, .awaitingActing, .waitingUpThru: assert(isPrimary && peering.awaiting.isEmpty)
        case .peered, .leasing, .active:
            assert(isPrimary && peering.awaiting.isEmpty && peering.logs.isEmpty && !peering.mustRechooseActingSet)
            assert(serves == (phase != .peered))
            assert(phase == .peered || intervals.current.mayHaveServed && info.lastEpochStarted == interval)
            assert(phase != .active || info.historyLastEpochStarted >= interval)
            assert(members.count >= acting.count && acting.indices.allSatisfy { members[$0].osd == acting[$0] })
        }
        assert(others.count == (isActivated ? members.count - 1 : 0))
        assert(peering.mightHaveUnfound.isEmpty == peering.searching.isEmpty)
    }
}
