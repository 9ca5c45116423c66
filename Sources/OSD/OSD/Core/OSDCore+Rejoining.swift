import ClusterMap
import Protocol
import Wire

/// How an OSD comes up again after it was marked down.
struct RejoinState {
    /// The OSDs that this one shared PGs with until it was marked down, or will share some with.
    private(set) var peers: Set<OSDID> = []
    /// When a map last showed this OSD up, and when one last showed it down.
    private var upSince: UInt64 = 0
    private(set) var downSince: UInt64 = 0
    private(set) var earliestBootTime: UInt64 = 0
    /// The delay before the next boot, if this OSD was up only briefly.
    private var pause: UInt64 = 0

    /// True from the first test of a new process's links until its boot.
    private var isStarting = false

    /// A new process finds its OSD down, perhaps for a fault that remains. So it tests its links too.
    mutating func recordStart(of osd: OSDID, in map: OSDMap) {
        guard !isStarting, map.supports(.brokenLinks), let record = map.osds[osd], !record.isUp, record.downAt != .none
        else { return }
        (peers, isStarting) = (map.futurePeers(of: osd), true)
    }

    mutating func recordUp(now: UInt64) { (upSince, isStarting) = (now, false) }

    /// An OSD that is set aside has no backoff of its own: the monitors decide when it returns.
    mutating func recordDown(peers: Set<OSDID>, isSetAside: Bool, now: UInt64) {
        (self.peers, downSince) = (peers, now)
        if isSetAside || now - upSince >= OSDLimits.stableUptime { pause = 0 }
        earliestBootTime = now + pause
        pause = min(max(2 * pause, OSDLimits.rejoinBackoff.first), OSDLimits.rejoinBackoff.longest)
    }

    /// `hasInactivePG` is true if a PG that this OSD has a copy of has too few members.
    func mayBoot(
        in map: OSDMap, _ heartbeats: HeartbeatTable, _ times: FailureTimeouts, now: UInt64,
        hasInactivePG: () -> Bool
    ) -> Bool {
        // Without peers, no other OSD can be stalled by this one.
        if heartbeats.peers.isEmpty { return true }
        guard now >= earliestBootTime else { return false }
        let silent = heartbeats.peers.values.filter { !$0.hasAnswered || now - $0.lastHeard >= times.heartbeatTimeout }
        if silent.isEmpty { return true }
        guard map.supports(.brokenLinks) else { return now - downSince >= 2 * times.deadHost && hasInactivePG() }
        // The monitors decide, once they can be told of all silent peers.
        return silent.allSatisfy { now - $0.lastHeard >= 2 * times.deadHost }
    }
}

extension OSDMap {
    /// The OSDs that share PGs with this one once all are up.
    fileprivate func futurePeers(of osd: OSDID) -> Set<OSDID> {
        var (map, buffer, peers) = (self, PlacementBuffer(), Set<OSDID>())
        if let kept = osds[osd]?.keptReweight { map.osds[osd]?.reweight = kept }
        for pool in poolsInOrder {
            for seed in 0..<pool.groupCount {
                map.place(seed, in: pool, allUp: true, into: &buffer)
                if buffer.up.contains(osd) { peers.formUnion(buffer.up) }
            }
        }
        return peers.subtracting([osd, .none])
    }
}

extension OSDCore {
    private var isSetAside: Bool { map?.osds[id]?.isSetAside(incarnation: incarnation) == true }

    /// A slow OSD may get no requests. So it probes its disk and its links, to show when they are fast again.
    var isProbing: Bool { map?.osds[id]?.slowStage != nil && !hasLeft }

    /// The map has marked this incarnation up or down. If down, its peers are probed again with heartbeats.
    func handleUpStateChange() {
        let now = environment.nowMilliseconds
        guard !isUpInMap else {
            rejoining.recordUp(now: now)
            // Peers are not blamed for missed heartbeats while this OSD was down.
            for osd in heartbeats.peers.keys { heartbeats.peers[osd]?.lastHeard = now }
            return
        }
        let future = map.flatMap { $0.supports(.brokenLinks) && !hasLeft ? $0.futurePeers(of: id) : nil } ?? []
        rejoining.recordDown(peers: future.union(heartbeats.peers.keys), isSetAside: isSetAside, now: now)
        heartbeats.peers.removeAll()
        guard !hasLeft else { return }
        let condition = isSetAside ? "its disk and its links are fast again" : "all its peers answer"
        environment.warn("\(id) was marked down but is running: it rejoins when \(condition)")
    }

    /// False if this OSD would probably be marked down again, which would stall its PGs each time. All former peers
    /// that are up must answer its heartbeats, unless a PG needs it.
    var isFitToBoot: Bool {
        guard !isSetAside, let map else { return false }
        return rejoining.mayBoot(in: map, heartbeats, times, now: environment.nowMilliseconds) {
            hosted.current.contains { !$0.info.isEmpty && !$0.intervals.current.mayServe }
        }
    }
}
