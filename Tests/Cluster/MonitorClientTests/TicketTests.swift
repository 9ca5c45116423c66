import Authentication
import ClusterMap
import Messenger
import MonitorClient
import Protocol
import Testing
import Wire

/// How a client obtains its tickets.
@Suite struct TicketTests {
    /// An owner that records the client's calls.
    private final class Owner: MonitorClientEnvironment {
        private(set) var client: MonitorClient<Owner>!
        private(set) var sent: [MonitorMessage] = []
        private(set) var timers: [(timer: MonitorClientTimer, milliseconds: Int)] = []
        private(set) var lines: [String] = []
        private(set) var kept: [String] = []
        /// The current entry in the keyring file.
        var present: Keyring.Entry?
        let session = SessionID(1)

        init(_ authenticator: TicketAuthenticator, host: String = "127.0.0.1") {
            client = MonitorClient(
                monitors: [Endpoint(host: host, port: 1)], cluster: nil, authenticator: authenticator,
                environment: self)
            client.start()
        }

        func open() {
            let identity = Identity(cluster: nil, entity: .monitor("a"), incarnation: 1)
            client.opened(session, peer: PeerIdentity(identity, address: "127.0.0.1:1"), resumed: false)
        }

        /// The number of ticket requests.
        var ticketRequests: Int { sent.count { if case .wantTickets = $0 { true } else { false } } }
        /// The timer for ticket renewal.
        var renewal: (timer: MonitorClientTimer, milliseconds: Int)? {
            timers.last { if case .tickets = $0.timer { true } else { false } }
        }

        func connect(toMonitor endpoint: Endpoint) -> SessionID { session }
        func close(_ session: SessionID) {}
        func send(_ message: MonitorMessage, to session: SessionID) { sent.append(message) }
        func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) { timers.append((timer, milliseconds)) }
        func newMap(_ map: OSDMap, increments: [OSDMap.Increment]) {}
        func monitorReachable(_ isReachable: Bool) {}
        func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {}
        func report(_ line: String) { lines.append(line) }
        func reloadKey() -> Keyring.Entry? { present }
        func keep(keyring: String) -> Bool {
            kept.append(keyring)
            return true
        }
    }

    private static let text = "[osd.3]\n\tkey = AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA==\n"
    private func entry() throws -> Keyring.Entry { try #require(try Keyring(Self.text).entries.first) }

    private let grant = TicketGrant(
        isRequired: true, label: Bytes("ticket"), secret: Bytes(repeating: 1, count: 32), serviceKeys: .empty,
        renewal: 1800)

    @Test func ticketsAreRenewedAtHalfTheirLifetime() throws {
        let authenticator = TicketAuthenticator(try entry())
        let owner = Owner(authenticator)
        #expect(authenticator.credential(for: .monitor)?.label == Bytes("osd.3"))
        owner.open()
        #expect(owner.ticketRequests == 1 && owner.renewal?.milliseconds == 30_000)
        let early = try #require(owner.renewal).timer
        owner.client.received(.tickets(grant), from: owner.session)
        #expect(authenticator.credential(for: .osd)?.label == Bytes("ticket"))
        #expect(owner.renewal?.milliseconds == 1_800_000)
        // The timeout of the answered request no longer has any effect.
        owner.client.timerFired(early)
        #expect(owner.ticketRequests == 1)
        owner.client.timerFired(try #require(owner.renewal).timer)
        #expect(owner.ticketRequests == 2)
    }

    /// OSDs of earlier releases would end the connection.
    @Test func ticketIsPresentedOnlyWhenRequired() throws {
        let authenticator = TicketAuthenticator(try entry())
        for isRequired in [false, true, false] {
            var issued = grant
            issued.isRequired = isRequired
            try authenticator.adopt(issued)
            #expect((authenticator.credential(for: .osd) != nil) == isRequired)
        }
    }

    @Test func clientWithoutKeyRequestsNoTickets() {
        let owner = Owner(TicketAuthenticator())
        owner.open()
        #expect(owner.ticketRequests == 0 && owner.renewal == nil)
    }

    @Test func osdStoresKeyFromMonitor() throws {
        let authenticator = TicketAuthenticator()
        let owner = Owner(authenticator)
        owner.open()
        owner.client.received(.keyring(Self.text), from: owner.session)
        owner.client.received(.keyring(Self.text), from: owner.session)
        #expect(owner.kept == [Self.text] && owner.ticketRequests == 1)
        #expect(authenticator.credential(for: .monitor) != nil && authenticator.admitsUnauthenticated)
    }

    /// Otherwise its next connection would be rejected.
    @Test func osdAcceptsReplacementOfItsOwnKey() throws {
        let authenticator = TicketAuthenticator(try entry())
        let owner = Owner(authenticator)
        owner.open()
        let other = Self.text.replacing("rA==", with: "rQ==")
        owner.client.received(.keyring(Self.text), from: owner.session)
        owner.client.received(.keyring(other.replacing("osd.3", with: "osd.4")), from: owner.session)
        #expect(owner.kept.isEmpty)
        owner.client.received(.keyring(other), from: owner.session)
        #expect(owner.kept == [other])
        #expect(authenticator.credential(for: .monitor)?.secret == (try Keyring(other).entries.first?.secret))
    }

    /// The key may have been changed in its file too.
    @Test func rejectedKeyIsReloaded() throws {
        let authenticator = TicketAuthenticator(try entry())
        let owner = Owner(authenticator, host: "192.0.2.1")
        owner.present = try entry()
        owner.client.interrupted(owner.session, why: .handshakeRefused("another key"))
        #expect(owner.lines == ["monitor at 192.0.2.1:1: another key"])
        let other = try #require(try Keyring(Self.text.replacing("rA==", with: "rQ==")).entries.first)
        owner.present = other
        owner.client.interrupted(owner.session, why: .handshakeRefused("another key"))
        #expect(authenticator.credential(for: .monitor)?.secret == other.secret)
        #expect(owner.lines.last?.hasSuffix("The key of osd.3 has changed since") == true)
    }

    /// Scripts may name keyrings of other clusters, and a cluster without authentication knows no keys. Other hosts are
    /// never tried without a key.
    @Test(arguments: [Interruption.handshakeRefused("nobody without a key"), .forbidden("no key to show")])
    func unknownKeyIsOmittedOnNextLocalAttempt(again: Interruption) throws {
        let authenticator = TicketAuthenticator(try entry())
        let owner = Owner(authenticator)
        owner.client.interrupted(owner.session, why: .handshakeRefused("another key"))
        #expect(authenticator.credential(for: .monitor) == nil && owner.lines.isEmpty)
        owner.client.interrupted(owner.session, why: again)
        #expect(authenticator.credential(for: .monitor) != nil)
        #expect(owner.lines == ["monitor at 127.0.0.1:1: another key"])
        // The client always presents its key to another host.
        let shown = TicketAuthenticator(try entry())
        let far = Owner(shown, host: "192.0.2.1")
        far.client.interrupted(far.session, why: .handshakeRefused("another key"))
        #expect(shown.credential(for: .monitor) != nil && far.lines == ["monitor at 192.0.2.1:1: another key"])
    }

    /// Otherwise any process that binds the port while the monitor is down could pose as the monitor.
    @Test func requiredKeyIsAlwaysPresented() throws {
        let authenticator = TicketAuthenticator(try entry())
        let owner = Owner(authenticator)
        owner.open()
        owner.client.received(.tickets(grant), from: owner.session)
        owner.client.interrupted(owner.session, why: .closedByPeer)
        owner.client.interrupted(owner.session, why: .handshakeRefused("no keys here"))
        #expect(authenticator.credential(for: .monitor) != nil && !authenticator.admitsUnauthenticated)
    }

    /// Monitors of earlier releases close the connection when they get a key, and end a session that requests tickets.
    @Test func monitorWithoutKeySupportGetsNoKey() throws {
        let text = Self.text.replacing("osd.3", with: "client.admin")
        let authenticator = TicketAuthenticator(try Keyring(text).entries.first)
        let owner = Owner(authenticator)
        owner.client.interrupted(owner.session, why: .closedByPeer)
        #expect(authenticator.credential(for: .monitor) == nil)
        // A monitor that closed only because it was shutting down does support keys.
        owner.client.interrupted(owner.session, why: .handshakeRefused("nobody without a key"))
        #expect(authenticator.credential(for: .monitor) != nil && owner.lines.isEmpty)
        owner.client.interrupted(owner.session, why: .closedByPeer)
        owner.open()
        #expect(authenticator.credential(for: .monitor) == nil && owner.ticketRequests == 0)
    }

    @Test func undecodableGrantChangesNothing() throws {
        let authenticator = TicketAuthenticator(try entry())
        let owner = Owner(authenticator)
        owner.open()
        var wrong = grant
        wrong.serviceKeys = Bytes("x")
        owner.client.received(.tickets(wrong), from: owner.session)
        #expect(authenticator.credential(for: .osd) == nil && owner.lines.count == 1)
    }
}
