import ClusterMap
import ClusterState
import Protocol
import Wire

/// Handles OSD boots and statistics.
extension MonitorCore {
    /// True when a peer knows an epoch that this monitor does not have. No epoch is published before it is stored and
    /// has become `map`, so the store must be an older copy. New epochs would reuse known numbers, and no OSD would get
    /// past them.
    ///
    /// If the peer is a daemon or an administrator, the monitor stops serving. The handshake has checked that the peer
    /// belongs to this cluster, and one that lies could just as well delete the pools. Any other peer is refused.
    func detectLostEpoch(_ epoch: Epoch, knownBy peer: MonitorPeer, _ session: SessionID) -> Bool {
        guard epoch > map.epoch, epoch <= MonitorBounds.newestEpoch else { return false }
        if isTrusted(peer) {
            process.recordMissingEpoch(epoch, knownBy: Text.short(peer.osd?.description ?? peer.name))
        } else {
            process.logNotice("\(Text.short(peer.name)) is refused: it claims to know epoch \(epoch)")
            let reason = "you know epoch \(epoch), and the maps of mon.\(identity.name) end at \(map.epoch)"
            process.send(.noQuorum(reason), to: session)
        }
        return true
    }

    private func isTrusted(_ peer: MonitorPeer) -> Bool {
        // In a cluster without keys, every admitted peer may do everything.
        guard let authenticatedPeer = peer.authenticatedPeer else { return !records.requiresAuth }
        return mayActAsOSD(peer) || authenticatedPeer.entity.hasPrefix(HostTable.gatewayPrefix)
            || records.capabilities(of: authenticatedPeer).allowsMonitor([.read, .write, .execute])
    }

    /// Records that this incarnation of the OSD has a session, and queues its boot.
    func queueBoot(_ boot: OSDBoot, from session: SessionID) {
        sessions.setIncarnation(session, boot.incarnation)
        failureDetector.recordSessionOpened(OSDIncarnation(id: boot.id, incarnation: boot.incarnation))
        submitChange(.boot(boot, session))
    }

    /// Marks an OSD up. If another incarnation is up, that one goes down first, and this one comes up in the next
    /// epoch. Its peers must see that an interval ended, because the old incarnation's memory is gone. False when the
    /// boot must wait for the next epoch.
    func prepareBoot(_ boot: OSDBoot, _ session: SessionID, _ draft: inout MapDraft) -> Bool {
        // Do not mark up a daemon whose session has ended: it would stay up for the whole grace period.
        guard sessions[session] != nil else { return true }
        if draft.settled.contains(boot.id) { return false }
        guard var record = draft.map.osds[boot.id] else {
            refuse(boot, "the map has no \(boot.id): it was removed, and an empty directory makes a new one", session)
            return true
        }
        guard record.uuid == boot.uuid else {
            refuse(boot, "the map gives \(boot.id) to the disk \(record.uuid), and this is \(boot.uuid)", session)
            return true
        }
        if record.isUp, record.incarnation == boot.incarnation { return true }
        if record.isUp {
            // Another host may have a copy of the disk, even at the same address, so a live incarnation is not replaced.
            let hasEnded = record.isSucceeded(by: boot.incarnation, at: boot.endpoint)
            let now = process.nowMilliseconds,
                incarnation = OSDIncarnation(id: boot.id, incarnation: record.incarnation)
            let mayHaveRebooted = record.endpoint?.host == boot.endpoint.host && !sessions.isConnected(incarnation)
            guard hasEnded || mayHaveRebooted || failureDetector.isSilent(incarnation, failureContext) else {
                duplicateOSDs.record(boot, now: now)
                return true
            }
            // The boot of a process that has ended may arrive after that of its successor.
            guard sessions.isLatest(session) || !sessions.isConnected(incarnation) else { return true }
            record.markDown(in: draft.epoch, isDead: hasEnded)
            draft.updateOSD(boot.id, record)
            recordJournalEnd(of: boot.id, &draft)
            return false
        }
        // The OSD will ask again.
        if draft.map.flags.contains(.noUp) || record.isSetAside(incarnation: boot.incarnation) { return true }
        guard arbiter.admitsBoot(of: boot.id, now: process.nowMilliseconds),
            failureDetector.admitsBoot(of: boot.id, failureContext)
        else { return true }
        // The OSD has not received all maps yet. If it came up now, its peers would have to wait until it has caught
        // up. The OSD repeats its boot request. Every new epoch sends it several maps, so it catches up however fast
        // the map changes.
        if let lastSent = sessions[session]?.lastSent, lastSent < map.epoch { return true }
        if hasOtherHistory(boot, &draft) {
            refuse(
                boot,
                "it knows another epoch \(boot.known?.epoch ?? .none) than the monitors: they were rolled back "
                    + "to an older copy. Its data is kept. Restore the newest copy of a monitor, or see "
                    + "docs/troubleshooting.md", session)
            return true
        }
        let wasSetBack = draft.records.hasLostRecords(boot)
        if wasSetBack ?? isDiskStale(boot, record), record.endpoint?.host != boot.endpoint.host {
            refuse(
                boot,
                "this disk is an older copy: \(boot.id) was up in epoch \(record.upFrom) on another host, and this one knows epoch "
                    + "\(boot.known?.epoch ?? .none). Start it where its newest disk is. If that is gone for good, see `nacre osd lost`",
                session)
            return true
        }
        record.markUp(
            in: draft.epoch, incarnation: boot.incarnation, endpoint: boot.endpoint,
            clusterEndpoint: boot.clusterEndpoint)
        if wasSetBack == true { admitOlderCopy(boot, &record, &draft) }
        // An earlier session may deliver its reports before this one has sent its first.
        journals.recordNewest(of: boot.id, in: session, now: process.nowMilliseconds)
        if let kept = record.keptReweight, !draft.map.flags.contains(.noIn) {
            (record.reweight, record.keptReweight) = (kept, nil)
        }
        draft.updateOSD(boot.id, record)
        draft.setDiskFault(of: boot.id, to: nil)
        logEvent("\(boot.id) is up in epoch \(draft.epoch) at \(boot.endpoint)", &draft)
        return true
    }

    /// Notifies an OSD that it cannot come up. Otherwise, it would wait forever.
    private func refuse(_ boot: OSDBoot, _ reason: String, _ session: SessionID) {
        process.logNotice("the boot of \(boot.id) is refused: \(reason)")
        process.send(.bootRefused(reason), to: session)
    }

    /// Marks out an OSD that has been down for too long, unless that would leave a whole failure domain, or the
    /// cluster, without an OSD that is in.
    func prepareMarkOut(_ incarnation: OSDIncarnation, _ draft: inout MapDraft) {
        let osd = incarnation.id
        guard !draft.map.flags.contains(.noOut), !draft.records.hasNoOutFlag(osd, draft.map),
            !view.isUnderMaintenance(osd),
            var record = draft.map.osds[osd], !record.isUp, record.isIn,
            record.incarnation == incarnation.incarnation,
            draft.map.osdsInOrder.contains(where: { $0.id != osd && $0.record.isIn && $0.record.isUp })
        else { return }
        (record.reweight, record.keptReweight) = (0, record.reweight)
        draft.set(osd, record)
        logEvent("\(osd) is marked out in epoch \(draft.epoch): it is down for \(downOut / 1000) s", .warning, &draft)
    }

    /// Stores the statistics of an OSD if this incarnation is up in the map.
    func record(_ statistics: OSDStatistics, from session: SessionID) {
        recordDiskReport(statistics)
        guard statistics.diskFault == nil else { return }
        watch.slowOSDs.record(statistics, in: map, now: process.nowMilliseconds, hadSlowLink: records.hadSlowLink)
        if statistics.takesKey, sessions.markAcceptsKeys(session) { sendKey(to: session) }
        advanceKeyHandover(of: statistics.id, in: session, statistics)
        let incarnation = OSDIncarnation(id: statistics.id, incarnation: statistics.incarnation)
        guard let osd = map.osds[statistics.id], osd.incarnation == statistics.incarnation else { return }
        sessions.setIncarnation(session, statistics.incarnation)
        watch.links.record(statistics, now: process.nowMilliseconds)
        guard osd.isUp else { return }
        guard !sessions.isLatest(session) || !isRolledBack(incarnation, statistics, in: session) else { return }
        var statistics = statistics
        let known = watch.reports[incarnation.id]?.statistics.journalEnd ?? 0
        if statistics.journalEnd >= known {
            journals.recordNewest(of: statistics.id, in: session, now: process.nowMilliseconds)
        }
        if !sessions.isLatest(session) { statistics.journalEnd = max(statistics.journalEnd, known) }
        failureDetector.recordAlive(incarnation, now: process.nowMilliseconds)
        watch.record(statistics, now: process.nowMilliseconds)
        resumeCommandsAwaitingCounts()
        if statistics.groups.contains(where: { $0.state.contains(.premerge) }) { continueMerging() }
        for pool in Set(statistics.groups.filter { !$0.trimmed.isEmpty }.map(\.group.pool)).sorted() {
            removeTrimmedSnapshots(pool)
        }
        guard let machine = statistics.machine else { return }
        let isElsewhere = statistics.storeLocation.map { $0 != records.storeLocation(of: incarnation.id) } ?? false
        if isElsewhere || machine != map.osds[incarnation.id]?.machine { submitChange(.machine(incarnation, machine)) }
    }
}

extension MapDraft {
    /// Sets the temporary acting set (`pg_temp`) that a primary requests. The primary asks again if the map has
    /// changed.
    mutating func setPGTemp(_ request: ActingRequest, by incarnation: OSDIncarnation) {
        guard map.incarnation(of: incarnation.id) == incarnation, let pool = map.pools[request.pg.pool],
            request.pg.seed < pool.groupCount,
            request.osds.count <= pool.copyCount, Set(request.osds).count == request.osds.count,
            request.osds.allSatisfy({ map.isUp($0) }), map.exceptions.temporary[request.pg] ?? [] != request.osds,
            map.placement(of: request.pg).primary == incarnation.id
        else { return }
        var changes = PGExceptions()
        changes.temporary[request.pg] = request.osds
        set(changes)
    }
}
