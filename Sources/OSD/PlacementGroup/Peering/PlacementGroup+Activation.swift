import Protocol
import Storage
import Wire

extension PlacementGroup {
    /// Activate: sends every member the authoritative history and the list of objects it lacks.
    func activateMembers() {
        enter(.activating)
        let participants = acting + targets
        members.removeAll()
        let merges = participants.map { ($0, logMerge(of: $0)) }
        let needsOthers = merges.contains { acting.contains($0.0) && $0.1.needsBackfill }
        peering.beginActivation(participants, mustRechooseActingSet: needsOthers)
        findMightHaveUnfound(among: Dictionary(uniqueKeysWithValues: merges))
        // This member's own log comes first, because logs that replace other members' logs are copied from it.
        for (osd, merge) in merges.sorted(by: { $0.0 == me && $1.0 != me }) {
            if merge.rewindTo < (peering.infos[osd]?.lastUpdate ?? .zero), merge.position != .nothing {
                host.occurred(.divergentLog)
            }
            let activation = activation(for: osd, merge)
            members.append(
                Member(osd, position: merge.position, missing: osd == me ? [:] : merge.missing))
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
                peering.recordPossibleHolders(object, on: away)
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
        cancelRecovery()
        members.removeAll()
        others.removeAll()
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
        guard isValidActivation(activation) else { return }
        invalidateVersions(of: missing, beyond: activation.info.lastBackfill)
        var steps: [Transaction.Operation] = []
        for object in activation.removals {
            steps += removalFromIndex(of: object)
            steps.append(.remove(object))
        }
        steps += copy.applyActivation(activation)
        // The joined log must still fit into a message.
        let tuning = host.tuning
        if log.entries.count > tuning.logCut {
            steps += trimLog(to: log.entries.version(at: log.entries.count - tuning.logKept))
        }
        steps.append(.setPGKeys(id, entries: [PGKeys.entry(info), PGKeys.entry(range)]))
        if primary != me { enter(.replica(activated: true)) }
        commit(Transaction(steps), .activation(interval: interval, primary: primary))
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
        guard phase == .activating, peering.recordReply(osd) else { return }
        // Record fullness before the first write, because data sent to a full member could stop its OSD.
        if let index = members.index(of: osd) { _ = members[index].record(isFull: isFull) }
        guard peering.awaiting.isEmpty else { return }
        if peering.mustRechooseActingSet { return startPeering() }
        peering.dropLogs()
        members.sort { actingRank($0.osd) < actingRank($1.osd) }
        for index in members.indices { _ = members[index].recordCommit(through: info.lastUpdate) }
        others = members.map(\.osd).filter { $0 != me }
        enter(serves ? .leasing : .peered)
        startRecovery()
        erasure?.activated()
        if serves { beginServiceWhenAllowed() }
    }

    private func actingRank(_ osd: OSDID) -> Int { acting.firstIndex(of: osd) ?? acting.count + Int(osd.rawValue) }

    /// All members have stored this interval's activation.
    func recordLastEpochStarted() {
        if let step = copy.recordLastEpochStarted(interval) { commit(Transaction([step]), .unawaited) }
    }

    func serveWaitingRequests() {
        guard phase == .active, !isPausedForMerge else { return }
        for (request, client) in requests.takeEarlyRequests() {
            host.begins(request, from: client)
            self.request(request, from: client)
        }
    }

    // MARK: Clean, and copies outside the sets

    /// Marks the PG clean: every copy is complete and on the right OSD, so nothing from older intervals is needed.
    func becomeClean() {
        recordLastEpochClean()
        if isPausedForMerge { host.reportSoon() }
        for osd in others { send(.clean(interval), to: osd) }
        scrubber.sendDamageToMembers()
        for osd in peering.infos.keys.sorted() where !acting.contains(osd) { strayAppeared(osd) }
        trimmer.continueTrimming()
    }

    func recordLastEpochClean() {
        guard let step = copy.markClean(interval) else { return }
        intervals.forget(before: interval)
        commit(Transaction([step]), .unawaited)
    }

    /// Handles a stray's notify. The stray is removed once the PG is clean; until then it may have objects that others
    /// lack.
    func strayAppeared(_ osd: OSDID) {
        guard peering.infos[osd]?.isEmpty == false, host.isUp(osd) else { return }
        if isClean {
            host.occurred(.strayRemoved)
            peering.forget(osd)
            send(.remove, to: osd)
        } else if acting.count < Int(intervals.current.size) {
            // If the PG has too few members, the stray may join the acting set.
            rechooseActingSet()
        }
    }

    /// Notifies the primary that this OSD has a stray copy.
    func announceStray() {
        guard phase == .stray, !isRemoving, !info.isEmpty, let primary, host.isUp(primary) else { return }
        // The primary may treat this message as the reply to a peering query. So it must describe only durable state,
        // and include the leases.
        guard commits.isEmpty else { return }
        send(.info(info, leases: grantedLeases(before: primary)), to: primary)
    }

    /// Removes this copy. The first step turns it into an empty copy that is being backfilled, so it is never mistaken
    /// for a valid copy if the removal is interrupted. Each later step waits for a reservation, so that an OSD that
    /// removes many copies has time for its other work.
    func startRemoval() {
        guard phase == .stray, !isRemoving, !info.isEmpty else { return }
        isRemoving = true
        invalidateVersions(of: missing, beyond: .nothing)
        commit(Transaction(copy.beginRemoval()), .removal)
    }

    /// Removes the PG keys of an empty stray. They remain from an activation in an interval without writes. The copy is
    /// empty, so no primary would order its removal.
    private func removeKeysOfEmptyStray() {
        // The keys under the ID of a PG that was merged away belong to a newer PG.
        guard isEmptyStray, !intervals.isOver,
            !host.pgKeys(id, from: PGKeys.info, to: PGKeys.logStart, limit: 1).isEmpty
        else {
            return
        }
        commit(Transaction([.removeGroup(id)]), .unawaited)
    }

    /// Continues after one removal step has been committed.
    func removalStored() {
        guard isRemoving, phase == .stray else { return endRemoval() }
        host.requestReservation(.removing, for: slot)
    }

    /// Ends the removal, because the copy is gone or the OSD needs it again.
    func endRemoval() {
        isRemoving = false
        host.releaseReservation(.removing, for: slot)
    }

    /// The OSD has granted the reservation for the next step.
    func continueRemoval() {
        guard isRemoving, phase == .stray else { return endRemoval() }
        let objects = host.objects(in: range, after: nil, limit: PGLimits.removals)
        if objects.isEmpty {
            endRemoval()
            copy = LocalCopy(of: id, cutAt: interval)
            scrubber.reset(to: KnownDamage(of: id))
            commit(Transaction([.removeGroup(id)]), .unawaited)
        } else {
            // Clones leave the index together with their data: if the removal is interrupted, the rest may become a
            // valid copy again.
            commit(Transaction(objects.flatMap { removalFromIndex(of: $0) + [.remove($0)] }), .removal)
        }
    }

    /// Call this every second or so: repeats messages that may have been lost.
    public func tick() {
        if phase == .stray {
            info.lastBackfill == .nothing && info.lastUpdate == .zero ? startRemoval() : announceStray()
            removeKeysOfEmptyStray()
        }
        unconfirmed.resetQuery()
        if isClean, info.historyLastEpochClean < interval { becomeClean() }
        if isPrimary {
            repeerIfUnfoundMayResolve()
            scrubber.tick()
            sampleLogHead()
            erasure?.tick()
            salvager.tick()
            if recovery.isWorking {
                retryFullMembers()
                recovery.searchForNextUnfound()
                continueRecovery()
            }
        }
        trimmer.continueTrimming()
    }
}
