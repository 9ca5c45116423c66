import Authentication
import CephSession
import CephWire
import ClusterMap
import Logging
import Messenger
import MonitorClient
import NIOCore
import Protocol
import SecureTransport
import Wire

/// Listens for Ceph clients on this OSD's own port, and passes their requests to `CephClientHandler`. Confined to the
/// OSD's event loop.
final class CephFront {
    private unowned let messenger: Messenger<OSDShell>
    private let authenticator: TicketAuthenticator
    private let lookups: (any CephLookups)?
    private let logger: Logger
    private var listener: CephListener!
    private(set) var clients: CephClientHandler<OSDShell>!

    /// Starts to accept connections.
    init(
        _ core: OSDCore<OSDShell>, _ messenger: Messenger<OSDShell>, authenticator: TicketAuthenticator,
        lookups: (any CephLookups)?, logger: Logger
    ) {
        self.lookups = lookups
        (self.messenger, self.authenticator, self.logger) = (messenger, authenticator, logger)
        clients = CephClientHandler(core, self)
        listener = CephListener(
            of: CephDaemon(
                .osd, number: Int64(core.id.rawValue), nonce: CephOSDMap.nonce(of: core.incarnation),
                seals: messenger.encryptsFrames),
            authenticator: self, owner: self,
            on: messenger.loop, logger: logger)
        messenger.guest = ForeignProtocol(firstByte: CephListener.firstByte) { [unowned listener] in
            try listener!.accept($0)
        }
    }

    /// Ends all connections.
    func close() {
        messenger.guest = nil
        listener.shutdown()
    }

    func setReading(_ isReading: Bool, from session: SessionID) { listener.setReading(isReading, from: session) }

    /// To be called several times a second.
    func tick() {
        listener.closeExpiredSessions()
        clients.tick()
    }

    /// Flushes the messages that were sent to clients in this turn.
    func flush() { listener.flush() }
}

extension CephFront: CephConnections {
    func send(_ message: CephMessage, to session: SessionID) { listener.send(message, to: session) }

    func close(_ session: SessionID) { listener.close(session) }

    func isNeeded(_ lookup: CephLookup) -> Bool { lookups?.isNeeded(lookup) ?? true }

    func lookUp(_ lookup: CephLookup, _ ticket: CephRequests.Ticket) {
        let result = messenger.loop.makeFutureWithTask { [lookups] in
            await lookups?.result(of: lookup) ?? .failed(Errno.notSupported)
        }
        result.assumeIsolated().whenSuccess { [weak self] result in
            guard let self, messenger.guest != nil else { return }
            messenger.requestTurnEnd()
            clients.lookedUp(ticket, result)
        }
    }

    func report(_ line: String) { logger.notice("\(line)") }
}

extension CephFront: CephListenerOwner {
    func opened(_ session: SessionID, by client: CephClient) {
        if !clients.opened(session, by: client) { listener.close(session) }
    }

    func received(_ message: CephMessage, from session: SessionID) {
        messenger.requestTurnEnd()
        clients.received(message, from: session)
    }

    func closed(_ session: SessionID) { clients.closed(session) }

    func wantsFlush() { messenger.requestTurnEnd() }
}

extension CephFront: CephAuthenticator {
    var admitsUnauthenticated: Bool { authenticator.admitsUnauthenticated }

    func admission(for label: Bytes) -> Admission? { authenticator.admission(for: label) }

    func isStillValid(_ peer: AuthenticatedPeer) -> Bool { authenticator.isStillValid(peer) }
}
