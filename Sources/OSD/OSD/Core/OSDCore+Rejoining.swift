import Wire

/// How an OSD comes up again after it was marked down while it was alive.
struct RejoinState {
    /// The OSDs that this one shared PGs with until it was marked down.
    var peers: Set<OSDID> = []
    /// When a map last showed this OSD up, and when one last showed it down.
    var upSince: UInt64 = 0
    var downSince: UInt64 = 0
    var earliestBootTime: UInt64 = 0
    /// The delay before the next boot, if this OSD was up only briefly.
    var pause: UInt64 = 0
}

extension OSDCore {
    /// The map has marked this incarnation up or down. If down, its peers are probed again with heartbeats.
    func handleUpStateChange() {
        let now = environment.nowMilliseconds
        guard !isUpInMap else {
            rejoining.upSince = now
            // Peers are not blamed for missed heartbeats while this OSD was down.
            for osd in heartbeats.peers.keys { heartbeats.peers[osd]?.lastHeard = now }
            return
        }
        rejoining.downSince = now
        if now - rejoining.upSince >= OSDLimits.stableUptime { rejoining.pause = 0 }
        rejoining.earliestBootTime = now + rejoining.pause
        rejoining.pause = min(max(2 * rejoining.pause, OSDLimits.rejoinBackoff.first), OSDLimits.rejoinBackoff.longest)
        rejoining.peers = Set(heartbeats.peers.keys)
        heartbeats.peers.removeAll()
        guard !hasLeft else { return }
        environment.warn("\(id) was marked down but is running: it rejoins when all its peers answer")
    }

    /// False if this OSD would probably be marked down again, which would stall its PGs each time. All former peers
    /// that are up must answer its heartbeats. If they answer but cannot reach this OSD, its backoff grows each time.
    var isFitToBoot: Bool {
        // Without peers, no other OSD can be stalled by this one.
        if heartbeats.peers.isEmpty { return true }
        let now = environment.nowMilliseconds
        guard now >= rejoining.earliestBootTime else { return false }
        // The others may have been cut off, not this OSD.
        if isNeededByPG || now - rejoining.downSince >= OSDLimits.rejoinBackoff.longest { return true }
        return heartbeats.peers.values.allSatisfy {
            $0.hasAnswered && now - $0.lastHeard < environment.times.heartbeatTimeout
        }
    }

    /// True when a PG that this OSD has a copy of cannot serve without it.
    private var isNeededByPG: Bool {
        hosted.current.contains { !$0.info.isEmpty && !$0.intervals.current.mayServe }
    }
}
