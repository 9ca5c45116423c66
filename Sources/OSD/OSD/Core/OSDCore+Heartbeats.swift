import ClusterMap
import Protocol
import Wire

/// The state of the peers that an OSD shares PGs with: their liveness, and the read leases given and received.
struct HeartbeatTable {
    struct Peer {
        var incarnation: UInt64
        /// When the peer last replied, or when it became a peer.
        var lastHeard: UInt64
        /// When a heartbeat request of the peer last arrived.
        var lastRequest: UInt64 = 0
        /// The lease to ask for. On a full link, heartbeats wait behind data, and a short lease would end on its way.
        var wantedLease: UInt32 = 0
        var isReported = false
        var hasAnswered = false
        var delay: PingDelay
        /// When the lease from the peer expires, and the peer's epoch when it granted the lease.
        var lease: (end: UInt64, epoch: Epoch)?
        /// A lease that the peer granted under a map that this OSD does not have yet.
        var laterLease: (end: UInt64, epoch: Epoch)?

        /// Records the lease in a reply. It counts from when the request was sent, and is shortened a little to allow
        /// for clock drift.
        mutating func recordLease(in reply: Heartbeat, under epoch: Epoch, now: UInt64) {
            wantedLease = UInt32(clamping: 3 * (now - reply.stamp))
            let end = reply.stamp + UInt64(reply.lease) - UInt64(reply.lease) / 20
            if reply.epoch <= epoch { lease = (end, reply.epoch) } else { laterLease = (end, reply.epoch) }
        }
    }

    var peers: [OSDID: Peer] = [:]
    /// When the leases that this OSD granted to others expire.
    private var promises: [OSDID: UInt64] = [:]
    var deadHosts = DeadHostReports()
    var lastPing: UInt64 = 0
    var lastTick: UInt64 = 0
    /// When this OSD last resumed after a stall.
    var resumedAt: UInt64 = 0
    /// Peers that answer late, the slowest first.
    var slowPeers: [OSDStatistics.SlowPeer] {
        let slow = peers.filter(\.value.delay.isSlow)
            .map { OSDStatistics.SlowPeer(osd: $0.key, milliseconds: UInt32(min($0.value.delay.average, 1e9))) }
        let sorted = slow.sorted { ($1.milliseconds, $0.osd) < ($0.milliseconds, $1.osd) }
        return Array(sorted.prefix(MonitorLimits.slowPeers))
    }

    /// When this incarnation began. Leases given by the previous one end at most one lease time later.
    var startTime: UInt64?

    /// Records a request, and the lease that its reply grants. A shorter lease does not end an earlier one.
    mutating func grant(_ lease: UInt64, to osd: OSDID, now: UInt64) {
        peers[osd]?.lastRequest = now
        if lease > 0 { promises[osd] = max(promises[osd] ?? 0, now + lease) }
    }

    /// The milliseconds left on the leases given to an OSD. The previous incarnation may have had another release or
    /// setting, so it is assumed to have given the longest lease.
    func promise(to osd: OSDID, longestLease: UInt64, now: UInt64) -> UInt32 {
        let end = max(promises[osd] ?? 0, (startTime ?? now) + longestLease)
        return end > now ? UInt32(clamping: end - now) : 0
    }

    /// When the read leases from `members` expire. A lease from an OSD with a newer map does not count yet, because
    /// that map may have ended the PG's interval. The lease becomes valid once this OSD has the same map, if the
    /// interval continues.
    func leaseEnd(from members: [OSDID], under epoch: Epoch) -> UInt64 {
        var end = UInt64.max
        for osd in members {
            guard let peer = peers[osd] else { return 0 }
            let later = peer.laterLease.flatMap { $0.epoch <= epoch ? $0.end : nil } ?? 0
            end = min(end, max(peer.lease?.end ?? 0, later))
        }
        return end
    }
}

extension OSDCore {
    /// The timeouts for the cluster's level and settings.
    private var times: FailureTimeouts {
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
        let now = environment.nowMilliseconds
        heartbeats.lastPing = now
        for (osd, peer) in heartbeats.peers.sorted(by: { $0.key < $1.key }) {
            let heartbeat = Heartbeat(isReply: false, stamp: now, epoch: map.epoch, lease: peer.wantedLease)
            if let session = session(to: osd) { send(.heartbeat(heartbeat), to: session) }
        }
    }

    /// Call this with every tick.
    func heartbeatTick() {
        let now = environment.nowMilliseconds
        if heartbeats.startTime == nil { heartbeats.startTime = now }
        guard !isDiskHanging else { return }
        // An OSD that was stalled itself cannot tell whether others were silent.
        if hasStalled(until: now) {
            heartbeats.resumedAt = now
            for osd in heartbeats.peers.keys { heartbeats.peers[osd]?.lastHeard = now }
        }
        heartbeats.lastTick = now
        let times = times, peers = heartbeats.peers
        if isUpInMap, let map, map.supports(.deadHostDetection) {
            let reports = heartbeats.deadHosts.tick(of: id, peers: peers, map: map, times: times, now: now) {
                sessions.session(to: $0).map(environment.isHostSilent) ?? false
            } transport: {
                sessions.session(to: $0).flatMap(environment.transportState)
            }
            for report in reports { sendToMonitor(report) }
        }
        guard isProbing || now - heartbeats.lastPing >= times.heartbeat else { return }
        pingPeers()
        // Monitors ignore failure reports from an OSD that is down.
        guard isUpInMap else { return }
        for (osd, peer) in heartbeats.peers.sorted(by: { $0.key < $1.key })
        where now - peer.lastHeard >= times.heartbeatTimeout {
            heartbeats.peers[osd]?.isReported = true
            sendToMonitor(.failure(makeFailureReport(osd, peer, silence: now - peer.lastHeard)))
        }
    }

    private func hasStalled(until now: UInt64) -> Bool {
        now - heartbeats.lastTick > environment.times.heldUp
    }

    private func makeFailureReport(_ osd: OSDID, _ peer: HeartbeatTable.Peer, silence: UInt64) -> OSDFailure {
        OSDFailure(
            reporter: id, target: osd, incarnation: peer.incarnation,
            evidence: .silent(milliseconds: UInt32(clamping: silence)))
    }

    func received(_ heartbeat: Heartbeat, from osd: OSDID, on session: SessionID) {
        let now = environment.nowMilliseconds
        if !heartbeat.isReply {
            guard let map, !isDiskHanging else { return }
            let wanted = min(max(times.lease, UInt64(heartbeat.lease)), environment.times.lease)
            // An OSD that is down gets no lease: it must not serve reads, and the next primary would have to wait for
            // the lease to expire.
            let lease = heartbeat.epoch > map.epoch || map.isUp(osd) ? wanted : 0
            heartbeats.grant(lease, to: osd, now: now)
            let reply = Heartbeat(
                isReply: true, stamp: heartbeat.stamp, epoch: map.epoch, lease: UInt32(lease), isFull: isFull)
            return send(.heartbeat(reply), to: session)
        }
        guard var peer = heartbeats.peers[osd], heartbeat.stamp <= now,
            sessions.isOutgoing(session, to: osd, peer.incarnation)
        else { return }
        peer.lastHeard = now
        peer.hasAnswered = true
        // If this OSD was stalled while it waited for the reply, the delay is not the peer's fault.
        if heartbeat.stamp >= heartbeats.resumedAt, !hasStalled(until: now) {
            peer.delay.add(milliseconds: now - heartbeat.stamp, sentAt: heartbeat.stamp)
            latencies.links.recordHeartbeat(of: osd, incarnation: peer.incarnation, milliseconds: now - heartbeat.stamp)
        }
        peer.recordLease(in: heartbeat, under: epoch, now: now)
        if peer.isReported {
            peer.isReported = false
            sendToMonitor(.failureWithdrawn(makeFailureReport(osd, peer, silence: 1)))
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
