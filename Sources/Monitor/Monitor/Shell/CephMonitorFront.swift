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

/// Ceph's clients at this monitor, which is their manager, too. They find it on its own port, and on the one that they
/// expect where they are told none. Confined to the monitor's event loop.
final class CephMonitorFront {
    private unowned let monitor: QuorumMonitor
    private unowned let messenger: Messenger<MonitorShell>
    private let gatekeeper: MonitorGatekeeper
    private let logger: Logger
    private var door: CephListener!
    private var peers: CephPeers
    /// Clients of which the monitor knows, since they have asked something.
    private var known: Set<SessionID> = []
    /// Commands that follow from an answer: the monitor cannot be asked while it gives one.
    private var later: [CephPeers.Action] = []
    /// Numbers of clients: what tells this run of the monitor from all others, and a count.
    private var lastNumber: UInt64

    /// The address at which the monitor listens.
    private let host: String
    private var usualPort = UsualPort.unused

    /// Whether the door listens on `CephMonitorMap.usualPort`.
    private enum UsualPort {
        case unused
        /// It listens, or is about to.
        case taken
        /// Another program had it at this time.
        case busy(NIODeadline)
    }

    /// After how long a monitor tries again to get that port.
    private static let portPause = TimeAmount.seconds(5)

    /// Opens the door.
    init(
        _ monitor: QuorumMonitor, _ messenger: Messenger<MonitorShell>, on host: String, gatekeeper: MonitorGatekeeper,
        logger: Logger
    ) {
        (self.monitor, self.messenger, self.gatekeeper, self.logger) = (monitor, messenger, gatekeeper, logger)
        self.host = host
        lastNumber = UInt64(UInt32.random(in: 1 ... .max)) << 20
        peers = CephPeers(monitor.identity, monitor.map, records: monitor.records)
        door = CephListener(
            of: CephDaemon(.monitor, number: peers.rank, seals: messenger.sealsFrames), gatekeeper: self, owner: self,
            on: messenger.loop, logger: logger)
        messenger.guest = ForeignProtocol(firstByte: CephListener.firstByte) { [unowned door] in try door!.accept($0) }
    }

    /// Ends all connections.
    func close() {
        messenger.guest = nil
        door.shutdown()
    }

    /// Epochs are decided.
    func decided(_ entries: [MapLogEntry]) {
        perform(peers.follow(monitor.records, after: entries.flatMap(\.records)))
        for entry in entries {
            // A monitor has read it before.
            let increment = try? OSDMap.Increment(decoding: entry.increment)
            perform(peers.follow(entry.map, increment))
        }
        perform(peers.tellLog(in: monitor.records))
        door.daemon.number = peers.rank
    }

    /// What the monitor answers to commands.
    func send(_ message: MonitorMessage, to session: SessionID) {
        guard case .commandReply(let reply) = message else { return }
        let actions = attempt(session) { peers throws(WireError) in
            try peers.answered(reply, on: session, leads: monitor.leads)
        }
        for action in actions {
            if case .ask = action { later.append(action) } else { perform([action]) }
        }
        if !later.isEmpty { messenger.requestTurnEnd() }
    }

    /// The turn of the event loop is over.
    func turnEnded() {
        let due = later
        later = []
        perform(due)
    }

    /// The monitor has forgotten a client, since another one leads: it is told again with the next `tick`.
    func forgotten(_ session: SessionID) { known.remove(session) }

    /// To be called several times a second.
    func tick() {
        followQuorum()
        followUsualPort()
        for session in door.sessions where !known.contains(session) {
            for request in peers.unanswered(session) { ask(request, session) }
        }
    }

    /// Has everything go out that clients were sent in this turn.
    func flush() { door.flush() }

    /// Ceph's clients go to another monitor only when their connection ends. They keep those to OSDs meanwhile.
    private func followQuorum() {
        let outage = monitor.outage, wasAdmitting = door.admitsClients
        door.admitsClients = outage == nil
        guard let outage, wasAdmitting else { return }
        logger.notice("Ceph's clients have to use another monitor: \(outage)")
        for session in door.sessions {
            door.close(session)
            closed(session)
        }
    }

    /// Of several monitors at one address, the usual port belongs to the one that Ceph's programs are told it for.
    private func followUsualPort() {
        let own = monitor.identity.endpoint, told = Endpoint(host: own.host, port: CephMonitorMap.legacyPort)
        let isEntitled = own == told
        let isLeft = own.port == CephMonitorMap.usualPort || monitor.map.monitors.contains { $0.endpoint == told }
        guard isEntitled || !isLeft else {
            usualPort = .unused
            return door.stopListening()
        }
        switch usualPort {
        case .unused: takeUsualPort(warns: true)
        case .busy(let time) where isEntitled && NIODeadline.now() >= time + Self.portPause: takeUsualPort(warns: false)
        case .busy, .taken: break
        }
    }

    private func takeUsualPort(warns: Bool) {
        usualPort = .taken
        let port = CephMonitorMap.usualPort
        door.listen(host: host, port: port).assumeIsolated().whenFailure { [weak self] _ in
            guard let self else { return }
            usualPort = .busy(.now())
            guard warns else { return }
            let own = monitor.identity.endpoint
            logger.warning("port \(port) of \(host) is in use: free it, or give Ceph's clients v2:\(own)")
        }
    }

    // MARK: What is to be done

    private func attempt(
        _ session: SessionID, _ body: (inout CephPeers) throws(WireError) -> [CephPeers.Action]
    ) -> [CephPeers.Action] {
        do throws(WireError) { return try body(&peers) } catch {
            logger.notice("ended the connection of a client of Ceph's: \(error)")
            door.close(session)
            closed(session)
            return []
        }
    }

    private func perform(_ actions: [CephPeers.Action]) {
        for action in actions {
            switch action {
            case .send(let message, let session): door.send(message, to: session)
            case .ask(let request, let session): ask(request, session)
            }
        }
    }

    private func ask(_ request: CommandRequest, _ session: SessionID) {
        guard let peer = peers.peer(session) else { return }
        if known.insert(session).inserted { monitor.opened(session, peer: peer, resumed: false) }
        monitor.received(.command(request), from: session)
    }
}

extension CephMonitorFront: CephListenerOwner {
    func opened(_ session: SessionID, by client: CephClient) { peers.opened(session, by: client) }

    func received(_ message: CephMessage, from session: SessionID) {
        perform(
            attempt(session) { peers throws(WireError) in
                try peers.received(message, from: session, leads: monitor.knowsNewestEpoch)
            })
        if message.kind == CephMessage.Kind.subscribe.rawValue { perform(peers.tellLog(in: monitor.records)) }
    }

    func closed(_ session: SessionID) {
        peers.closed(session)
        if known.remove(session) != nil { monitor.closed(session) }
    }

    func wantsFlush() { messenger.requestTurnEnd() }
}

extension CephMonitorFront: CephMonitorGatekeeper {
    var admitsUnproven: Bool { gatekeeper.admitsUnproven }

    /// Clients show the manager a ticket of the kind that they have for OSDs.
    func admission(for label: Bytes) -> Admission? {
        gatekeeper.serviceKeys.flatMap { Ticket(opening: label, for: .osd, $0) }?.admission(to: .osd)
    }

    func admission(ofEntity name: Bytes) -> Admission? { gatekeeper.admission(for: name) }

    func isStillValid(_ peer: AuthenticatedPeer) -> Bool { gatekeeper.isStillValid(peer) }

    var hasTickets: Bool { gatekeeper.serviceKeys != nil }

    func ticket(for peer: AuthenticatedPeer, number: UInt64, secret: Secret) -> Bytes? {
        guard let keys = gatekeeper.serviceKeys, let entity = EntityName(peer.entity) else { return nil }
        var ticket = Ticket(entity: entity, capability: peer.capabilities.texts[.osd] ?? "", secret: secret)
        if monitor.map.level >= .third { ticket.clientNumber = number }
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
