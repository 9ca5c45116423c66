import CephSession
import CephWire
import OSD
import Protocol
import Wire

/// The listener for Ceph's clients on a simulated OSD.
final class SimulatedCephListener: CephConnections {
    private unowned let osd: SimulatedOSD
    private unowned let cluster: SimulatedCluster
    private(set) var clientHandler: CephClientHandler<SimulatedOSD>!
    private var connections: [SessionID: (connection: CephConnection, client: CephObjecter)] = [:]

    init(of osd: SimulatedOSD, in cluster: SimulatedCluster) {
        (self.osd, self.cluster) = (osd, cluster)
        clientHandler = CephClientHandler(osd.core, self)
    }

    /// The process ends. Its clients notice that after a while.
    func kill() {
        for (connection, client) in connections.sorted(by: { $0.key < $1.key }).map(\.value) {
            connection.close()
            notice(of: connection, at: client)
        }
        connections = [:]
    }

    // MARK: Clients

    func accept(_ connection: CephConnection, of client: CephObjecter) {
        guard osd.isAlive else { return notice(of: connection, at: client) }
        connections[connection.session] = (connection, client)
        if !clientHandler.opened(connection.session, by: connection.client) { close(connection.session) }
    }

    func receive(_ message: CephMessage, from session: SessionID) {
        guard osd.isAlive, connections[session] != nil else { return }
        osd.requestTurn()
        clientHandler.received(message, from: session)
    }

    /// A connection has broken.
    func lost(_ session: SessionID) {
        guard osd.isAlive, connections.removeValue(forKey: session) != nil else { return }
        clientHandler.closed(session)
        osd.requestTurn()
    }

    private func notice(of connection: CephConnection, at client: CephObjecter) {
        cluster.events.after(UInt64.random(in: 100...1_000_000, using: &cluster.random)) { [weak client] in
            client?.lost(connection)
        }
    }

    // MARK: CephConnections

    func send(_ message: CephMessage, to session: SessionID) {
        guard let (connection, client) = connections[session] else { return }
        let map = osd.core.map
        connection.sendToClient { [weak client] in client?.received(message, of: map, from: connection) }
    }

    func close(_ session: SessionID) {
        guard let (connection, client) = connections.removeValue(forKey: session) else { return }
        connection.close()
        notice(of: connection, at: client)
    }

    /// Simulated objects belong to no image, so a lookup only takes time.
    func lookUp(_ lookup: CephLookup, _ ticket: CephRequests.Ticket) {
        if case .source = lookup { preconditionFailure("no simulated client copies an object") }
        cluster.events.after(cluster.network.latency()) { [weak self] in
            guard let self, connections[ticket.session] != nil else { return }
            osd.requestTurn()
            clientHandler.lookedUp(ticket, .proceed)
        }
    }

    func report(_ line: String) { osd.logNotice(line) }
}
