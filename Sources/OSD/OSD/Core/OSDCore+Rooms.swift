import ClusterMap
import Wire

extension OSDCore {
    public var rooms: [Set<OSDID>] { map.flatMap { Rooms($0) }?.both.map(\.osds) ?? [] }

    /// Pings the peers before a boot, and the other room while this OSD's room is down. False while the rooms are cut
    /// off from each other.
    func probeBeforeBoot() -> Bool {
        guard let map else { return false }
        if !isServing { rejoining.recordStart(of: id, in: map) }
        let contacts = Rooms(map)?.bootContacts(of: id, in: map) ?? []
        setHeartbeatPeers(rejoining.peers.filter(map.isUp).union(contacts))
        return contacts.isEmpty || heartbeats.hears(contacts, now: environment.nowMilliseconds)
    }
}

extension HeartbeatTable {
    /// True if one of these peers has just answered.
    fileprivate func hears(_ osds: [OSDID], now: UInt64) -> Bool {
        osds.compactMap { peers[$0] }.contains { $0.hasAnswered && now - $0.lastHeard < 1000 }
    }
}
