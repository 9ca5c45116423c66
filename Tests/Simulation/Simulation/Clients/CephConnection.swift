import CephSession
import Messenger
import Protocol
import Wire

/// A connection between one of Ceph's clients and an OSD. It delivers in order. When it breaks, whatever is on its way
/// is lost, and the two ends notice it at different times.
final class CephConnection {
    /// Deliveries in one direction.
    private struct Way {
        var from: Entity
        var to: Entity
        var deliveries: [() -> Void] = []
        var lastArrival: UInt64 = 0
    }

    /// By which the OSD knows it.
    let session: SessionID
    let client: CephClient
    let osd: OSDID
    private unowned let cluster: SimulatedCluster
    private var isOpen = true
    private var toOSD: Way
    private var toClient: Way

    init(
        _ session: SessionID, of client: CephClient, called entity: Entity, to osd: OSDID, in cluster: SimulatedCluster
    ) {
        (self.session, self.client, self.osd, self.cluster) = (session, client, osd, cluster)
        toOSD = Way(from: entity, to: .osd(osd))
        toClient = Way(from: .osd(osd), to: entity)
    }

    /// Has something happen at the OSD, after all that went there before.
    func sendToOSD(_ delivery: @escaping () -> Void) { add(delivery, to: \.toOSD) }

    /// The same at the client.
    func sendToClient(_ delivery: @escaping () -> Void) { add(delivery, to: \.toClient) }

    private func add(_ delivery: @escaping () -> Void, to way: ReferenceWritableKeyPath<CephConnection, Way>) {
        guard isOpen else { return }
        self[keyPath: way].deliveries.append(delivery)
        schedule(way)
    }

    private func schedule(_ way: ReferenceWritableKeyPath<CephConnection, Way>, noEarlier delay: UInt64 = 0) {
        let now = cluster.events.now
        let time = max(now + max(cluster.network.latency(), delay), self[keyPath: way].lastArrival + 1)
        self[keyPath: way].lastArrival = time
        cluster.events.after(time - now) { [self] in arrive(way) }
    }

    private func arrive(_ way: ReferenceWritableKeyPath<CephConnection, Way>) {
        guard isOpen else { return }
        guard !cluster.network.isBlocked(from: self[keyPath: way].from, to: self[keyPath: way].to) else {
            return schedule(way, noEarlier: 20_000)
        }
        self[keyPath: way].deliveries.removeFirst()()
    }

    /// Nothing is delivered any more.
    func close() {
        isOpen = false
        (toOSD.deliveries, toClient.deliveries) = ([], [])
    }
}
