import ClusterMap
import Protocol
import Wire

/// Sends and answers the messages of `LinkProbes`.
struct LinkProber {
    private let own: OSDID
    private(set) var probes: LinkProbes
    private var lastRound: UInt64 = 0

    init(of osd: OSDID) { (own, probes) = (osd, LinkProbes(of: osd)) }

    /// Call this with every tick.
    mutating func tick(_ map: OSDMap, _ environment: some OSDEnvironment) {
        guard environment.nowMilliseconds - lastRound >= LinkProbes.roundMilliseconds else { return }
        lastRound = environment.nowMilliseconds
        let (expired, targets) = probes.startNextRound(in: map)
        for session in expired { environment.close(session) }
        for target in targets { probe(target, map, environment) }
    }

    private mutating func probe(_ target: LinkProbes.Target, _ map: OSDMap, _ environment: some OSDEnvironment) {
        let incarnation = map.osds[target.osd]?.incarnation ?? 0
        let session = environment.connect(to: target.endpoint, osd: target.osd, incarnation: incarnation)
        probes.started(session, to: target)
        environment.send(.heartbeat(.probe(bytes: 0, isReply: false)), to: session)
    }

    mutating func received(_ probe: Heartbeat, on session: SessionID, _ environment: some OSDEnvironment) {
        guard probe.isReply else {
            return environment.send(.heartbeat(.probe(bytes: probe.probeBytes ?? 0, isReply: true)), to: session)
        }
        guard probes.owns(session) else { return }
        guard probes.answered(on: session) else { return environment.close(session) }
        environment.send(.heartbeat(.probe(bytes: LinkProbes.largeBytes, isReply: false)), to: session)
    }

    mutating func handleUpStateChange(of osd: OSDID) { probes.forgetSuccess(of: osd) }

    /// An OSD that was marked down rejoins when its peers answer. So it gets an answer only when this OSD has reached it
    /// too: a firewall may block only one direction.
    mutating func mayAnswer(
        _ heartbeat: Heartbeat, of peer: PeerName?, _ map: OSDMap, _ environment: some OSDEnvironment
    )
        -> Bool
    {
        guard case .osd(let osd, let incarnation) = peer, map.supports(.brokenLinks), heartbeat.epoch <= map.epoch,
            let record = map.osds[osd], !record.isUp, record.incarnation == incarnation, record.slowStage != .setAside,
            record.machine != map.osds[own]?.machine, let endpoint = record.clusterEndpoint ?? record.endpoint
        else { return true }
        let target = LinkProbes.Target(osd: osd, endpoint: endpoint, isOnClusterNetwork: record.clusterEndpoint != nil)
        if probes.hasPassed(target) { return true }
        if !probes.isProbing(target) { probe(target, map, environment) }
        return false
    }
}
