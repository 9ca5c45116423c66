import Authentication
import ClusterMap
import Messenger
import MonitorClient
import Protocol
import Testing
import Wire

/// How a client comes to its tickets.
@Suite struct TicketTests {
    /// An owner that writes down what the client asks of it.
    private final class Owner: MonitorClientEnvironment {
        private(set) var client: MonitorClient<Owner>!
        private(set) var sent: [MonitorMessage] = []
        private(set) var timers: [(timer: MonitorClientTimer, milliseconds: Int)] = []
        private(set) var lines: [String] = []
        private(set) var kept: [String] = []
        /// What the file has by now.
        var present: Keyring.Entry?
        let session = SessionID(1)

        init(_ gatekeeper: TicketGatekeeper, host: String = "127.0.0.1") {
            client = MonitorClient(
                monitors: [Endpoint(host: host, port: 1)], cluster: nil, gatekeeper: gatekeeper,
                environment: self)
            client.start()
        }

        func open() {
            let identity = Identity(cluster: nil, entity: .monitor("a"), incarnation: 1)
            client.opened(session, peer: PeerIdentity(identity, address: "127.0.0.1:1"), resumed: false)
        }

        /// How often tickets were asked for.
        var questions: Int { sent.count { if case .wantTickets = $0 { true } else { false } } }
        /// The timer that is to renew them.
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
        func keyOfNow() -> Keyring.Entry? { present }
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

    @Test func ticketsAreRenewedAtHalfOfTheirLife() throws {
        let gatekeeper = TicketGatekeeper(try entry())
        let owner = Owner(gatekeeper)
        #expect(gatekeeper.credential(for: .monitor)?.label == Bytes("osd.3"))
        owner.open()
        #expect(owner.questions == 1 && owner.renewal?.milliseconds == 30_000)
        let early = try #require(owner.renewal).timer
        owner.client.received(.tickets(grant), from: owner.session)
        #expect(gatekeeper.credential(for: .osd)?.label == Bytes("ticket"))
        #expect(owner.renewal?.milliseconds == 1_800_000)
        // The timer for tickets that do not come has no meaning any more.
        owner.client.timerFired(early)
        #expect(owner.questions == 1)
        owner.client.timerFired(try #require(owner.renewal).timer)
        #expect(owner.questions == 2)
    }

    /// OSDs of earlier releases would end the connection.
    @Test func aTicketIsShownOnceItIsNeeded() throws {
        let gatekeeper = TicketGatekeeper(try entry())
        for isRequired in [false, true, false] {
            var said = grant
            said.isRequired = isRequired
            try gatekeeper.adopt(said)
            #expect((gatekeeper.credential(for: .osd) != nil) == isRequired)
        }
    }

    @Test func whoHasNoKeyAsksForNothing() {
        let owner = Owner(TicketGatekeeper())
        owner.open()
        #expect(owner.questions == 0 && owner.renewal == nil)
    }

    @Test func anOSDKeepsTheKeyThatItIsGiven() throws {
        let gatekeeper = TicketGatekeeper()
        let owner = Owner(gatekeeper)
        owner.open()
        owner.client.received(.keyring(Self.text), from: owner.session)
        owner.client.received(.keyring(Self.text), from: owner.session)
        #expect(owner.kept == [Self.text] && owner.questions == 1)
        #expect(gatekeeper.credential(for: .monitor) != nil && gatekeeper.admitsUnproven)
    }

    /// Otherwise it would not be let in with its next connection.
    @Test func anOSDTakesAnotherKeyFromWhoKnowsItsOwn() throws {
        let gatekeeper = TicketGatekeeper(try entry())
        let owner = Owner(gatekeeper)
        owner.open()
        let other = Self.text.replacing("rA==", with: "rQ==")
        owner.client.received(.keyring(Self.text), from: owner.session)
        owner.client.received(.keyring(other.replacing("osd.3", with: "osd.4")), from: owner.session)
        #expect(owner.kept.isEmpty)
        owner.client.received(.keyring(other), from: owner.session)
        #expect(owner.kept == [other])
        #expect(gatekeeper.credential(for: .monitor)?.secret == (try Keyring(other).entries.first?.secret))
    }

    /// It was changed in its file, too.
    @Test func aKeyThatIsRefusedIsReadAgain() throws {
        let gatekeeper = TicketGatekeeper(try entry())
        let owner = Owner(gatekeeper, host: "192.0.2.1")
        owner.present = try entry()
        owner.client.interrupted(owner.session, why: .handshakeRefused("another key"))
        #expect(owner.lines == ["monitor at 192.0.2.1:1: another key"])
        let other = try #require(try Keyring(Self.text.replacing("rA==", with: "rQ==")).entries.first)
        owner.present = other
        owner.client.interrupted(owner.session, why: .handshakeRefused("another key"))
        #expect(gatekeeper.credential(for: .monitor)?.secret == other.secret)
        #expect(owner.lines.last?.hasSuffix("There is another key of osd.3 by now") == true)
    }

    /// Scripts name keyrings of other clusters, and one that needs no keys knows none. Other hosts are not even tried without a key.
    @Test(arguments: [Interruption.handshakeRefused("nobody without a key"), .forbidden("no key to show")])
    func aKeyThatIsNotKnownIsNotShownAgainAtOnce(again: Interruption) throws {
        let gatekeeper = TicketGatekeeper(try entry())
        let owner = Owner(gatekeeper)
        owner.client.interrupted(owner.session, why: .handshakeRefused("another key"))
        #expect(gatekeeper.credential(for: .monitor) == nil && owner.lines.isEmpty)
        owner.client.interrupted(owner.session, why: again)
        #expect(gatekeeper.credential(for: .monitor) != nil)
        #expect(owner.lines == ["monitor at 127.0.0.1:1: another key"])
        // On another host it is the key or nothing.
        let shown = TicketGatekeeper(try entry())
        let far = Owner(shown, host: "192.0.2.1")
        far.client.interrupted(far.session, why: .handshakeRefused("another key"))
        #expect(shown.credential(for: .monitor) != nil && far.lines == ["monitor at 192.0.2.1:1: another key"])
    }

    /// Whoever has the monitor's port while it is away would otherwise be taken for it.
    @Test func whoNeedsAKeyGoesOnShowingIt() throws {
        let gatekeeper = TicketGatekeeper(try entry())
        let owner = Owner(gatekeeper)
        owner.open()
        owner.client.received(.tickets(grant), from: owner.session)
        owner.client.interrupted(owner.session, why: .closedByPeer)
        owner.client.interrupted(owner.session, why: .handshakeRefused("no keys here"))
        #expect(gatekeeper.credential(for: .monitor) != nil && !gatekeeper.admitsUnproven)
    }

    /// Monitors of earlier releases close when they are shown a key, and end a session in which tickets are asked for.
    @Test func aMonitorThatKnowsNoKeysIsShownNone() throws {
        let text = Self.text.replacing("osd.3", with: "client.admin")
        let gatekeeper = TicketGatekeeper(try Keyring(text).entries.first)
        let owner = Owner(gatekeeper)
        owner.client.interrupted(owner.session, why: .closedByPeer)
        #expect(gatekeeper.credential(for: .monitor) == nil)
        // One that was only about to end does know keys.
        owner.client.interrupted(owner.session, why: .handshakeRefused("nobody without a key"))
        #expect(gatekeeper.credential(for: .monitor) != nil && owner.lines.isEmpty)
        owner.client.interrupted(owner.session, why: .closedByPeer)
        owner.open()
        #expect(gatekeeper.credential(for: .monitor) == nil && owner.questions == 0)
    }

    @Test func whatCannotBeReadChangesNothing() throws {
        let gatekeeper = TicketGatekeeper(try entry())
        let owner = Owner(gatekeeper)
        owner.open()
        var wrong = grant
        wrong.serviceKeys = Bytes("x")
        owner.client.received(.tickets(wrong), from: owner.session)
        #expect(gatekeeper.credential(for: .osd) == nil && owner.lines.count == 1)
    }
}
