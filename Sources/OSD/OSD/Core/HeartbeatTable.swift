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
        /// True if a report about the peer must be withdrawn when it answers.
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
    private var orphaned = OrphanedLeases()
    /// False after a reboot, which outlasts the leases that the previous process has granted.
    var followsProcessOnSameKernel = false
    var deadHosts = DeadHostReports()
    /// Counts the rounds of heartbeats.
    private var round = 0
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

    mutating func recordChange(of osd: OSDID, from old: OSDRecord, to new: OSDRecord) {
        orphaned.recordChange(of: osd, from: old, to: new, leaseEnd: promises[osd] ?? 0)
    }

    /// See `PGHost.orphanedPromise`.
    func orphanedPromise(to osd: OSDID, afterServingUntil epoch: Epoch, longestLease: UInt64, now: UInt64) -> UInt32 {
        guard var end = orphaned.end(of: osd, afterServingUntil: epoch) else { return 0 }
        if followsProcessOnSameKernel { end = max(end, (startTime ?? now) + longestLease) }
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

    // MARK: Messages

    func hasStalled(until now: UInt64, _ times: FailureTimeouts) -> Bool { now - lastTick > times.heldUp }

    /// An OSD that was stalled itself cannot tell whether others were silent.
    mutating func recordTick(now: UInt64, _ times: FailureTimeouts) {
        if hasStalled(until: now, times) {
            resumedAt = now
            for osd in peers.keys { peers[osd]?.lastHeard = now }
        }
        lastTick = now
    }

    /// The heartbeats of a new round. A few of them fill a segment, so that a link with a wrong MTU carries none.
    /// An OSD that tests its links before a boot pads all.
    mutating func nextRound(in map: OSDMap, padsAll: Bool, now: UInt64, segmentBytes: (OSDID) -> UInt32?)
        -> [(OSDID, Heartbeat)]
    {
        (lastPing, round) = (now, round + 1)
        let stride = padsAll ? 1 : (peers.count - 1) / OSDLimits.paddedHeartbeats + 1
        return peers.sorted { $0.key < $1.key }.enumerated().map { index, peer in
            var heartbeat = Heartbeat(isReply: false, stamp: now, epoch: map.epoch, lease: peer.value.wantedLease)
            if map.supports(.brokenLinks), (index + round).isMultiple(of: stride) {
                heartbeat.padding = UInt16(
                    min(segmentBytes(peer.key) ?? (padsAll ? .max : 0), OSDLimits.longestPadding))
            }
            return (peer.key, heartbeat)
        }
    }

    /// Grants a lease within `leases`. An OSD that is down gets none: it must not serve reads, and the next primary would
    /// have to wait for the lease to expire.
    mutating func answer(
        _ heartbeat: Heartbeat, of osd: OSDID, in map: OSDMap, leases: ClosedRange<UInt64>, now: UInt64
    )
        -> Heartbeat
    {
        let wanted = min(max(leases.lowerBound, UInt64(heartbeat.lease)), leases.upperBound)
        let lease = heartbeat.epoch > map.epoch || map.isUp(osd) ? wanted : 0
        grant(lease, to: osd, now: now)
        var reply = Heartbeat(isReply: true, stamp: heartbeat.stamp, epoch: map.epoch, lease: UInt32(lease))
        reply.padding = heartbeat.padding
        return reply
    }

    /// The reports on the peers that have not answered for this long.
    mutating func reports(by reporter: OSDID, ofSilence limit: UInt64, now: UInt64) -> [OSDFailure] {
        peers.filter { now - $1.lastHeard >= limit }.sorted { $0.key < $1.key }.map { osd, peer in
            peers[osd]?.isReported = true
            return peer.report(on: osd, by: reporter, silence: now - peer.lastHeard)
        }
    }
}

extension HeartbeatTable.Peer {
    func report(on osd: OSDID, by reporter: OSDID, silence: UInt64) -> OSDFailure {
        OSDFailure(
            reporter: reporter, target: osd, incarnation: incarnation,
            evidence: .silent(milliseconds: UInt32(clamping: silence)))
    }
}
