import Authentication
import ClusterState
import Protocol
import Wire

/// The sessions of a monitor, and the replies that clients may request again.
struct SessionTable {
    struct Session {
        var peer: MonitorPeer
        /// Sessions are numbered in the order in which they open.
        var number: UInt64
        /// The newest epoch sent; nil without a subscription.
        var lastSent: Epoch?
        /// The incarnation of the OSD at the other end, once the OSD has reported it.
        var osdIncarnation: UInt64?
        /// False while the session's connection is broken.
        var isConnected = true
        /// True once the peer has asked for tickets, which shows that it has a key.
        var hasKey = false
        /// True once the peer has reported that it can receive a key.
        var takesKey = false
        /// The progress of handing a new key to the peer.
        var handover = KeyHandover.none
        /// True once the peer has subscribed to its settings.
        var isSubscribedToSettings = false
        /// The settings last sent to the peer.
        var settings: DaemonSettings?
    }

    /// Identifies one command among all that a client instance sends.
    struct CommandKey: Hashable {
        var name: String
        var incarnation: UInt64
        var number: UInt64
    }

    private var sessions: [SessionID: Session] = [:]
    private var lastSessionNumber: UInt64 = 0
    /// The number of the last session that each OSD has opened.
    private var latestSessionNumbers: [OSDID: UInt64] = [:]
    /// The sessions that must get new tickets, the next one at the end.
    private var awaitingTickets: [SessionID] = []
    private var replies: [CommandKey: CommandReply] = [:]
    /// The keys of `replies`, in a ring: the oldest is at `oldestReplyIndex` once the ring is full.
    private var replyKeyRing: [CommandKey] = []
    private var oldestReplyIndex = 0

    subscript(id: SessionID) -> Session? { sessions[id] }

    var all: some Collection<Session> { sessions.values }

    /// The sessions whose peers can read only levels below this one, in order.
    func sessionsBelowLevel(_ level: FormatLevel) -> [SessionID] {
        sessions.filter { $0.value.peer.level < level }.keys.sorted()
    }

    /// The sessions with a subscription, in order.
    var subscribers: [SessionID] { sessions.filter { $0.value.lastSent != nil }.keys.sorted() }

    /// The sessions with a subscription that were not sent `epoch` yet, in order.
    func subscribersBehind(_ epoch: Epoch) -> [SessionID] {
        sessions.filter { $0.value.lastSent.map { $0 < epoch } ?? false }.keys.sorted()
    }

    mutating func open(_ id: SessionID, peer: MonitorPeer) {
        precondition(sessions[id] == nil, "session \(id) opens twice")
        lastSessionNumber += 1
        sessions[id] = Session(peer: peer, number: lastSessionNumber)
        if let osd = peer.osd { latestSessionNumbers[osd] = lastSessionNumber }
    }

    /// False if the session's OSD has opened a newer session. Messages on the old one may be stale.
    func isLatest(_ id: SessionID) -> Bool {
        guard let session = sessions[id], let osd = session.peer.osd else { return false }
        return latestSessionNumbers[osd].map { $0 == session.number } ?? true
    }

    mutating func setPeer(_ id: SessionID, _ peer: MonitorPeer) { sessions[id]?.peer = peer }

    mutating func close(_ id: SessionID) {
        // An OSD that has tried several monitors at a time may continue with the first one.
        if let session = sessions[id], let osd = session.peer.osd, latestSessionNumbers[osd] == session.number {
            latestSessionNumbers[osd] = nil
        }
        sessions[id] = nil
    }

    mutating func setLastSentEpoch(_ id: SessionID, _ epoch: Epoch) { sessions[id]?.lastSent = epoch }

    mutating func setIncarnation(_ id: SessionID, _ incarnation: UInt64) { sessions[id]?.osdIncarnation = incarnation }

    /// The sessions that have asked for tickets, in order.
    var withKey: [SessionID] { sessions.filter(\.value.hasKey).keys.sorted() }

    /// Queues new tickets for every session that has asked for tickets. OSDs come first, because they verify the
    /// tickets of the others.
    mutating func queueTicketRenewals() {
        let all = withKey, osds = all.filter { sessions[$0]?.peer.osd != nil }
        awaitingTickets = (osds + all.filter { sessions[$0]?.peer.osd == nil }).reversed()
    }

    /// The next sessions that must get new tickets, at most `count`.
    mutating func takeAwaitingTickets(_ count: Int) -> [SessionID] {
        let next = awaitingTickets.suffix(count)
        awaitingTickets.removeLast(next.count)
        return next.reversed().filter { sessions[$0] != nil }
    }

    /// The sessions of clients, in order.
    var clients: [SessionID] { sessions.filter { $0.value.peer.osd == nil }.keys.sorted() }

    /// The sessions of OSDs, in order.
    var osds: [SessionID] { sessions.filter { $0.value.peer.osd != nil }.keys.sorted() }

    /// Records that the peer can receive a key. Returns true the first time.
    mutating func markAcceptsKeys(_ id: SessionID) -> Bool {
        guard sessions[id]?.takesKey == false else { return false }
        sessions[id]?.takesKey = true
        return true
    }

    /// The sessions that subscribe to their settings, in order.
    var settingsSubscribers: [SessionID] { sessions.filter(\.value.isSubscribedToSettings).keys.sorted() }

    mutating func markSubscribedToSettings(_ id: SessionID) {
        sessions[id]?.isSubscribedToSettings = true
        sessions[id]?.settings = nil
    }

    mutating func recordSentSettings(_ id: SessionID, _ settings: DaemonSettings) { sessions[id]?.settings = settings }

    mutating func setHandover(_ id: SessionID, _ handover: KeyHandover) { sessions[id]?.handover = handover }

    /// Records a request for tickets, which a peer sends once it has stored a new key.
    mutating func confirmKeyHandover(_ id: SessionID) {
        if case .sent = sessions[id]?.handover { sessions[id]?.handover = .kept }
    }

    /// True while some session must still get new tickets.
    var hasPendingTickets: Bool { !awaitingTickets.isEmpty }

    /// The entities as which the connected peers have authenticated.
    var entities: Set<String> {
        Set(sessions.values.filter(\.isConnected).compactMap(\.peer.authenticatedPeer?.entity))
    }

    var clientsWithKeys: [AccessQuery.Client] {
        let clients = sessions.values.filter { $0.isConnected && $0.peer.role == .client }.compactMap { session in
            session.peer.authenticatedPeer.map {
                AccessQuery.Client(name: String(session.peer.name.trimmingPrefix("client.")), entity: $0.entity)
            }
        }
        return Set(clients).sorted { ($0.name, $0.entity) < ($1.name, $1.entity) }
    }

    mutating func markHasKey(_ id: SessionID) { sessions[id]?.hasKey = true }

    mutating func setConnected(_ id: SessionID, _ isConnected: Bool) { sessions[id]?.isConnected = isConnected }

    /// Whether an incarnation of an OSD is connected, in any session.
    func isConnected(_ incarnation: OSDIncarnation) -> Bool {
        sessions.values.contains {
            $0.isConnected && $0.osdIncarnation == incarnation.incarnation && $0.peer.osd == incarnation.id
        }
    }

    // MARK: Replies

    /// The key under which the reply to a command is stored; nil when the session is gone.
    func key(of number: UInt64, from id: SessionID) -> CommandKey? {
        sessions[id].map { session in
            // Others can learn the name of a client instance, but must not receive its replies.
            let authenticatedPeer = session.peer.authenticatedPeer.map { "\($0.entity) " } ?? ""
            return CommandKey(
                name: authenticatedPeer + session.peer.name, incarnation: session.peer.incarnation, number: number)
        }
    }

    /// The stored reply to a command that was answered before.
    func cachedReply(to key: CommandKey) -> CommandReply? { replies[key] }

    /// Stores a reply, and evicts the oldest one if the ring is full.
    mutating func cacheReply(_ reply: CommandReply, for key: CommandKey) {
        guard replies.updateValue(reply, forKey: key) == nil else { return }
        if replyKeyRing.count < MonitorBounds.rememberedReplies {
            replyKeyRing.append(key)
        } else {
            replies[replyKeyRing[oldestReplyIndex]] = nil
            replyKeyRing[oldestReplyIndex] = key
            oldestReplyIndex = (oldestReplyIndex + 1) % replyKeyRing.count
        }
        precondition(replies.count == replyKeyRing.count, "\(replies.count) replies, \(replyKeyRing.count) keys")
    }
}
