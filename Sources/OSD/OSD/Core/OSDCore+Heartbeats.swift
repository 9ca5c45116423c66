import ClusterMap
import Protocol
import Wire

extension OSDCore {
    /// The timeouts for the cluster's level and settings.
    var times: FailureTimeouts {
        guard flags.level.supports(.deadHostDetection) else { return environment.times }
        return environment.times.detectingDeadHosts(after: reservations.settings.deadHostSeconds)
    }

    /// Sets the heartbeat peers: the OSDs that this one shares PGs with, or did until it was marked down.
    func setHeartbeatPeers(_ osds: Set<OSDID>) {
        let now = environment.nowMilliseconds
        for osd in heartbeats.peers.keys where !osds.contains(osd) { heartbeats.peers[osd] = nil }
        var isNew = false
        for osd in osds {
            guard let record = map?.osds[osd], heartbeats.peers[osd]?.incarnation != record.incarnation else {
                continue
            }
            heartbeats.peers[osd] = .init(incarnation: record.incarnation, lastHeard: now, delay: PingDelay(since: now))
            isNew = true
        }
        if isNew { pingPeers() }
    }

    private func pingPeers() {
        guard let map, !isDiskHanging else { return }
        let round = heartbeats.nextRound(in: map, padsAll: !isServing, now: environment.nowMilliseconds) {
            sessions.session(to: $0).flatMap(environment.transportState)?.segmentBytes
        }
        for (osd, heartbeat) in round { if let session = session(to: osd) { send(.heartbeat(heartbeat), to: session) } }
    }

    /// Call this with every tick.
    func heartbeatTick() {
        let now = environment.nowMilliseconds
        if heartbeats.startTime == nil { heartbeats.startTime = now }
        guard !isDiskHanging else { return }
        heartbeats.recordTick(now: now, environment.times)
        let times = times, peers = heartbeats.peers
        if mayReportPeers, let map, map.supports(.deadHostDetection) {
            let reports = heartbeats.deadHosts.tick(of: id, peers: peers, map: map, times: times, now: now) {
                sessions.session(to: $0).map(environment.isHostSilent) ?? false
            } transport: {
                sessions.session(to: $0).flatMap(environment.transportState)
            }
            for report in reports { sendToMonitor(report) }
        }
        guard isProbing || now - heartbeats.lastPing >= times.heartbeat else { return }
        pingPeers()
        reportPeers(silentFor: times.heartbeatTimeout)
    }

    /// The reports of an OSD that is down mark nothing down. They tell the monitors why it stays down.
    private var mayReportPeers: Bool { isUpInMap || flags.level.supports(.brokenLinks) }

    func reportPeers(silentFor limit: UInt64) {
        guard mayReportPeers else { return }
        for report in heartbeats.reports(by: id, ofSilence: limit, now: environment.nowMilliseconds) {
            sendToMonitor(.failure(report))
        }
    }

    func received(_ heartbeat: Heartbeat, from osd: OSDID, on session: SessionID) {
        let now = environment.nowMilliseconds
        if !heartbeat.isReply {
            guard let map, !isDiskHanging,
                prober.mayAnswer(heartbeat, of: sessions.peerName(on: session), map, environment)
            else { return }
            var reply = heartbeats.answer(
                heartbeat, of: osd, in: map, leases: times.lease...environment.times.lease, now: now)
            reply.isFull = isFull
            return send(.heartbeat(reply), to: session)
        }
        guard var peer = heartbeats.peers[osd], heartbeat.stamp <= now,
            sessions.isOutgoing(session, to: osd, peer.incarnation)
        else { return }
        peer.lastHeard = now
        peer.hasAnswered = true
        // If this OSD was stalled while it waited for the reply, the delay is not the peer's fault.
        if heartbeat.stamp >= heartbeats.resumedAt, !heartbeats.hasStalled(until: now, environment.times) {
            peer.delay.add(milliseconds: now - heartbeat.stamp, sentAt: heartbeat.stamp)
            latencies.links.recordHeartbeat(of: osd, incarnation: peer.incarnation, milliseconds: now - heartbeat.stamp)
        }
        peer.recordLease(in: heartbeat, under: epoch, now: now)
        if peer.isReported {
            peer.isReported = false
            sendToMonitor(.failureWithdrawn(peer.report(on: osd, by: id, silence: 1)))
        }
        heartbeats.peers[osd] = peer
        for pg in hosted.all where pg.isPrimary {
            pg.handleFullness(from: osd, isFull: heartbeat.isFull)
            pg.leasesRenewed()
        }
    }

    public func leaseEnd(from members: [OSDID]) -> UInt64 {
        epoch == .none || hasLeft ? 0 : heartbeats.leaseEnd(from: members, under: epoch)
    }

    public func promise(to osd: OSDID) -> UInt32 {
        heartbeats.promise(to: osd, longestLease: environment.times.lease, now: environment.nowMilliseconds)
    }

    public func orphanedPromise(to osd: OSDID, afterServingUntil epoch: Epoch) -> UInt32 {
        heartbeats.orphanedPromise(
            to: osd, afterServingUntil: epoch, longestLease: environment.times.lease, now: environment.nowMilliseconds)
    }

    public func isKnownDead(_ osd: OSDID, afterServingUntil epoch: Epoch) -> Bool {
        // An OSD that was removed from the map may still be alive, and serve reads under older maps. Another disk may
        // use its ID now.
        if let removed = removed[osd], map?.osds[osd] == nil || epoch != .none && epoch <= removed.last {
            return removed.isDead
        }
        guard let record = map?.osds[osd] else { return false }
        return record.isKnownDead || (record.isRestarted && epoch < record.upFrom)
    }
}

/// A summary of all removed OSDs that had the same ID.
struct RemovedOSD {
    /// True if all their processes were known to have ended before their removal.
    var isDead: Bool
    /// The last epoch that had an OSD with this ID.
    var last: Epoch
}
