import Protocol
import Wire

/// The client instances that have shown a map from before a rebuild of the monitors. They may have been blocklisted in a
/// lost epoch. So they get no newer map, and without one, no PG accepts their requests.
///
/// They are remembered, so that their next session is refused before it gets any answer. Only then does a client pause
/// between its attempts.
struct FencedClients {
    static let refusal = MonitorMessage.noQuorum("the monitors were rebuilt, which has fenced this client: restart it")

    private var instances: Set<UInt64> = []

    func contains(_ peer: MonitorPeer) -> Bool { peer.osd == nil && instances.contains(peer.incarnation) }

    /// Returns true if the peer, which has a map of this epoch, is fenced.
    mutating func check(_ peer: MonitorPeer, having epoch: Epoch, _ records: MonitorRecords) -> Bool {
        guard peer.osd == nil, records.isBeforeRebuild(epoch) else { return false }
        if instances.count >= MonitorBounds.gateways { instances = [] }
        instances.insert(peer.incarnation)
        return true
    }
}
