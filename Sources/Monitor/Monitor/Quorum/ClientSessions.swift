import ClusterMap
import Protocol
import Wire

/// Routes the events of client and OSD sessions: to this monitor's core while it leads, otherwise to the leader. When
/// the route changes, the sessions end. The clients reconnect and resend everything, as after a restart of the monitor.
struct ClientSessions {
    enum Route: Equatable {
        /// No leader is known now, so events wait.
        case nowhere
        /// This monitor's core.
        case here
        /// The leader at the other end of this session.
        case leader(SessionID)
    }

    /// A client session that another monitor has forwarded to this monitor, the leader.
    struct ForwardedSession: Hashable {
        /// The session with the other monitor.
        var peerSession: SessionID
        /// The client's session with that monitor.
        var client: SessionID
    }

    private(set) var route = Route.nowhere
    private var sessionsKnownToDestination: Set<SessionID> = []
    private var waiting: [(session: SessionID, event: ClientEvent)] = []
    private var waitingInput = 0
    private var numbers: [ForwardedSession: SessionID] = [:]
    private var origins: [SessionID: ForwardedSession] = [:]
    private var lastNumber: UInt64 = 0
    /// Monitors that have not yet confirmed that their forwarded clients were dropped here. Until they do, the events
    /// that they forward belong to the dropped clients.
    private var unconfirmedDrops: Set<SessionID> = []

    /// The first ID for forwarded sessions. The messenger's own session IDs are smaller.
    private static let firstNumber: UInt64 = 1 << 63

    /// Switches to another route. Returns the client sessions that must end, and in `ways` the sessions with monitors
    /// whose forwarded clients are dropped.
    mutating func switchRoute(to new: Route) -> (clients: [SessionID], ways: [SessionID]) {
        guard new != route else { return ([], []) }
        // Events that arrived before this monitor could serve are handled now.
        let isBeginning = route == .nowhere && new == .here
        route = new
        let ended = sessionsKnownToDestination.filter { $0.rawValue < Self.firstNumber }
        waiting.removeAll { ended.contains($0.session) || (!isBeginning && $0.session.rawValue >= Self.firstNumber) }
        sessionsKnownToDestination = []
        guard !isBeginning else { return (ended.sorted(), []) }
        let ways = Set(origins.values.map(\.peerSession))
        (numbers, origins) = ([:], [:])
        unconfirmedDrops.formUnion(ways)
        return (ended.sorted(), ways.sorted())
    }

    // MARK: Waiting events

    /// Queues an event; false when too many are waiting.
    mutating func enqueue(_ event: ClientEvent, of session: SessionID) -> Bool {
        if case .closed = event {
            if sessionsKnownToDestination.contains(session) {
                waiting.append((session, event))
            } else {
                dropQueuedEvents(session)
            }
            return true
        }
        if case .message(.statistics(let statistics)) = event {
            enqueue(statistics, of: session)
            return true
        }
        guard waiting.count < MonitorBounds.waitingEvents, waitingInput + event.input <= MonitorBounds.waitingInput
        else { return false }
        waiting.append((session, event))
        waitingInput += event.input
        return true
    }

    /// An OSD does not soon repeat its report on all its PGs, so the report is kept: one for each session, combined
    /// with later changes. If too many events are waiting, it is dropped, and the OSD reports again later.
    private mutating func enqueue(_ statistics: OSDStatistics, of session: SessionID) {
        var statistics = statistics
        let before = waiting.lastIndex { $0.session == session && $0.event.statistics != nil }
        if let before, let old = waiting.remove(at: before).event.statistics { statistics.mergeEarlierReport(old) }
        guard waiting.count < MonitorBounds.waitingEvents else { return }
        waiting.append((session, .message(.statistics(statistics))))
    }

    /// Drops the queued events of a session, except its close event.
    mutating func dropQueuedEvents(_ session: SessionID) {
        waiting.removeAll { waiting in
            if waiting.session != session { return false }
            if case .closed = waiting.event { return false }
            return true
        }
        waitingInput = waiting.reduce(0) { $0 + $1.event.input }
    }

    var isAnyWaiting: Bool { !waiting.isEmpty }

    /// Removes and returns the waiting events, in order.
    mutating func takeWaiting() -> [(session: SessionID, event: ClientEvent)] {
        defer { (waiting, waitingInput) = ([], 0) }
        return waiting
    }

    /// The sessions that are waiting for a reply.
    var waitingSessions: [SessionID] {
        var sessions: Set<SessionID> = []
        for (session, event) in waiting {
            if case .closed = event {
                sessions.remove(session)
            } else if event.statistics == nil {
                sessions.insert(session)
            }
        }
        return sessions.sorted()
    }

    /// Records that the destination has received an event of the session.
    mutating func recordDelivery(_ event: ClientEvent, of session: SessionID) {
        if case .closed = event {
            sessionsKnownToDestination.remove(session)
        } else {
            sessionsKnownToDestination.insert(session)
        }
    }

    // MARK: Sessions of other monitors

    /// The session ID under which this monitor's core knows a forwarded session; nil if its open event was not
    /// forwarded.
    mutating func localSessionID(of session: ForwardedSession, after event: ClientEvent) -> SessionID? {
        if case .opened = event, numbers[session] == nil {
            lastNumber += 1
            let number = SessionID(Self.firstNumber | lastNumber)
            numbers[session] = number
            origins[number] = session
        }
        guard let number = numbers[session] else { return nil }
        if case .closed = event {
            numbers[session] = nil
            origins[number] = nil
        }
        return number
    }

    /// True for a session that the current destination knows.
    func isKnown(_ session: SessionID) -> Bool { sessionsKnownToDestination.contains(session) }

    func lookUpForwarded(_ number: SessionID) -> ForwardedSession? { origins[number] }

    /// The client sessions that were forwarded on a session with a monitor.
    func lookUpForwarded(on peerSession: SessionID) -> [ForwardedSession] {
        numbers.keys.filter { $0.peerSession == peerSession }.sorted { $0.client < $1.client }
    }

    /// True until the peer monitor confirms that its forwarded clients were dropped.
    func isDropUnconfirmed(_ peerSession: SessionID) -> Bool { unconfirmedDrops.contains(peerSession) }

    mutating func markDropUnconfirmed(from peerSession: SessionID) { unconfirmedDrops.insert(peerSession) }
    mutating func recordDropConfirmation(from peerSession: SessionID) { unconfirmedDrops.remove(peerSession) }
}

extension ClientEvent {
    /// The size of the event's input file, in bytes.
    fileprivate var input: Int {
        if case .message(.command(let request)) = self { request.input.count } else { 0 }
    }

    /// The OSD statistics in this event, if any.
    fileprivate var statistics: OSDStatistics? {
        if case .message(.statistics(let statistics)) = self { statistics } else { nil }
    }
}

extension OSDStatistics {
    /// Merges in the parts of an earlier report of the same OSD that this one lacks.
    fileprivate mutating func mergeEarlierReport(_ old: OSDStatistics) {
        guard old.id == id, old.incarnation == incarnation else { return }
        // The first report carries the position that the OSD had reported before: see `OSDCore.reportedJournalEnd`.
        journalEnd = min(journalEnd, old.journalEnd)
        guard !isWhole else { return }
        let named = Set(groups.map(\.group))
        groups += old.groups.filter { !named.contains($0.group) }
        isWhole = old.isWhole
    }
}
