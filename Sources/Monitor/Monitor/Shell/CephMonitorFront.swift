import Authentication
import CephSession
import CephWire
import ClusterMap
import Logging
import Messenger
import NIOCore
import Protocol
import SecureTransport
import Wire

/// Serves Ceph's clients at this monitor, which also acts as their manager. They reach it on its own port, and on
/// Ceph's default port. Confined to the monitor's event loop.
final class CephMonitorFront {
    private unowned let monitor: QuorumMonitor
    private unowned let messenger: Messenger<MonitorShell>
    private let authenticator: MonitorAuthenticator
    private let logger: Logger
    private var listener: CephListener!
    private var peers: CephPeers
    /// Clients that the monitor knows, because they have sent a command.
    private var sessionsKnownToMonitor: Set<SessionID> = []
    /// Follow-up commands that a reply has caused. They are deferred, because the monitor must not be called while it
    /// replies.
    private var deferredActions: [CephPeers.Action] = []
    /// The last global_id assigned: a random prefix for this incarnation of the monitor, and a counter.
    private var lastNumber: UInt64

    /// The address at which the monitor listens.
    private let host: String
    private var defaultPort = DefaultPortState.unused

    /// Whether the listener is bound to `CephMonitorMap.defaultPort`.
    private enum DefaultPortState {
        case unused
        /// The listener is bound, or is about to be.
        case taken
        /// Another program had the port at this time.
        case busy(NIODeadline)
    }

    /// The delay before retrying to bind the default port.
    private static let portRetryDelay = TimeAmount.seconds(5)

    /// Starts to accept Ceph's clients.
    init(
        _ monitor: QuorumMonitor, _ messenger: Messenger<MonitorShell>, on host: String,
        authenticator: MonitorAuthenticator,
        logger: Logger
    ) {
        (self.monitor, self.messenger, self.authenticator, self.logger) = (monitor, messenger, authenticator, logger)
        self.host = host
        lastNumber = UInt64(UInt32.random(in: 1 ... .max)) << 20
        peers = CephPeers(monitor.identity, monitor.map, records: monitor.records)
        listener = CephListener(
            of: CephDaemon(.monitor, number: peers.rank, seals: messenger.encryptsFrames), authenticator: self,
            owner: self,
            on: messenger.loop, logger: logger)
        messenger.guest = ForeignProtocol(firstByte: CephListener.firstByte) { [unowned listener] in
            try listener!.accept($0)
        }
    }

    /// Closes all connections.
    func close() {
        messenger.guest = nil
        listener.shutdown()
    }

    /// Sends newly committed epochs to the subscribers.
    func publishCommittedEpochs(_ entries: [MapLogEntry]) {
        perform(peers.advance(monitor.records, after: entries.flatMap(\.records)))
        for entry in entries {
            // A monitor has already decoded this increment once.
            let increment = try? OSDMap.Increment(decoding: entry.increment)
            perform(peers.advance(entry.map, increment))
        }
        perform(peers.sendLog(in: monitor.records))
        listener.daemon.number = peers.rank
    }

    /// Passes on the monitor's reply to a command.
    func send(_ message: MonitorMessage, to session: SessionID) {
        guard case .commandReply(let reply) = message else { return }
        let actions = runOrDisconnect(session) { peers throws(WireError) in
            try peers.handleReply(reply, on: session, leads: monitor.leads)
        }
        for action in actions {
            if case .forward = action { deferredActions.append(action) } else { perform([action]) }
        }
        if !deferredActions.isEmpty { messenger.requestTurnEnd() }
    }

    /// Called at the end of each event loop iteration.
    func turnEnded() {
        let due = deferredActions
        deferredActions = []
        perform(due)
    }

    /// Records that the monitor has dropped a client, because the leader changed. The next `tick` resends the client's
    /// commands.
    func sessionForgotten(_ session: SessionID) { sessionsKnownToMonitor.remove(session) }

    /// To be called several times a second.
    func tick() {
        updateClientAdmission()
        updateDefaultPort()
        for session in listener.sessions where !sessionsKnownToMonitor.contains(session) {
            for request in peers.pendingCommands(session) { forward(request, session) }
        }
    }

    /// Flushes the messages that were sent to clients in this event loop iteration.
    func flush() { listener.flush() }

    /// Disconnects and refuses Ceph's clients during a quorum outage, because they switch to another monitor only when
    /// their connection closes. They keep their connections to OSDs.
    private func updateClientAdmission() {
        let outage = monitor.outage, wasAdmitting = listener.admitsClients
        listener.admitsClients = outage == nil
        guard let outage, wasAdmitting else { return }
        logger.notice("Ceph's clients have to use another monitor: \(outage)")
        for session in listener.sessions {
            listener.close(session)
            closed(session)
        }
    }

    /// If several monitors share an address, the default port belongs to the one that is advertised to Ceph's clients
    /// under it.
    private func updateDefaultPort() {
        let own = monitor.identity.endpoint, legacy = Endpoint(host: own.host, port: CephMonitorMap.legacyPort)
        let isEntitled = own == legacy
        // A monitor on the next port runs beside Ceph, whose monitor may only be restarting.
        let isLeft =
            [CephMonitorMap.defaultPort, CephMonitorMap.legacyPort + 1].contains(own.port)
            || monitor.map.monitors.contains { $0.endpoint == legacy }
        guard isEntitled || !isLeft else {
            defaultPort = .unused
            return listener.stopListening()
        }
        switch defaultPort {
        case .unused: bindDefaultPort(warns: true)
        case .busy(let time) where isEntitled && NIODeadline.now() >= time + Self.portRetryDelay:
            bindDefaultPort(warns: false)
        case .busy, .taken: break
        }
    }

    private func bindDefaultPort(warns: Bool) {
        defaultPort = .taken
        let port = CephMonitorMap.defaultPort
        listener.listen(host: host, port: port).assumeIsolated().whenFailure { [weak self] _ in
            guard let self else { return }
            defaultPort = .busy(.now())
            guard warns else { return }
            let own = monitor.identity.endpoint
            logger.warning("port \(port) of \(host) is in use: free it, or give Ceph's clients v2:\(own)")
        }
    }

    // MARK: Actions

    private func runOrDisconnect(
        _ session: SessionID, _ body: (inout CephPeers) throws(WireError) -> [CephPeers.Action]
    ) -> [CephPeers.Action] {
        do throws(WireError) { return try body(&peers) } catch {
            logger.notice("ended the connection of a Ceph client: \(error)")
            listener.close(session)
            closed(session)
            return []
        }
    }

    private func perform(_ actions: [CephPeers.Action]) {
        for action in actions {
            switch action {
            case .send(let message, let session): listener.send(message, to: session)
            case .forward(let request, let session): forward(request, session)
            }
        }
    }

    private func forward(_ request: CommandRequest, _ session: SessionID) {
        guard let peer = peers.peer(session) else { return }
        if sessionsKnownToMonitor.insert(session).inserted { monitor.opened(session, peer: peer, resumed: false) }
        monitor.received(.command(request), from: session)
    }
}

extension CephMonitorFront: CephListenerOwner {
    func opened(_ session: SessionID, by client: CephClient) { peers.opened(session, by: client) }

    func received(_ message: CephMessage, from session: SessionID) {
        perform(
            runOrDisconnect(session) { peers throws(WireError) in
                try peers.received(message, from: session, leads: monitor.hasNewestEpoch)
            })
        if message.kind == CephMessage.Kind.subscribe.rawValue { perform(peers.sendLog(in: monitor.records)) }
    }

    func closed(_ session: SessionID) {
        peers.closed(session)
        if sessionsKnownToMonitor.remove(session) != nil { monitor.closed(session) }
    }

    func wantsFlush() { messenger.requestTurnEnd() }
}

extension CephMonitorFront: CephMonitorAuthenticator {
    var admitsUnauthenticated: Bool { authenticator.admitsUnauthenticated }

    /// Clients authenticate to the manager with the kind of ticket that they have for OSDs.
    func admission(for label: Bytes) -> Admission? {
        authenticator.serviceKeys.flatMap { Ticket(opening: label, for: .osd, $0) }?.admission(to: .osd)
    }

    func admission(ofEntity name: Bytes) -> Admission? { authenticator.admission(for: name) }

    func isStillValid(_ peer: AuthenticatedPeer) -> Bool { authenticator.isStillValid(peer) }

    var hasTickets: Bool { authenticator.serviceKeys != nil }

    func ticket(for peer: AuthenticatedPeer, at service: CephService, number: UInt64, secret: Secret) -> Bytes? {
        guard var keys = authenticator.serviceKeys, let entity = EntityName(peer.entity) else { return nil }
        var ticket = Ticket(entity: entity, capability: peer.capabilities.texts[.osd] ?? "", secret: secret)
        if service == .metadata {
            (keys, ticket.capability) = (keys.ofMetadataServers, monitor.records.metadataCapability(of: entity))
        }
        if monitor.map.supports(.globalIDsInTickets) { ticket.clientNumber = number }
        return ticket.sealed(for: .osd, keys, nonce: .unguessable(AESGCM.nonceSize))
    }

    func loginTicket(for peer: AuthenticatedPeer, number: UInt64) -> Bytes {
        logins.ticket(for: peer.entity, number: number)
    }

    func isOwner(_ peer: AuthenticatedPeer, of number: UInt64, showing ticket: Bytes) -> Bool {
        logins.isOwner(peer.entity, of: number, showing: ticket)
    }

    private var logins: CephLoginTickets {
        CephLoginTickets(monitor: monitor.identity.name, monitor.map, monitor.records)
    }

    func newNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }
}
