import Protocol
import Wire

/// A client request that was sent under a newer map than this OSD has.
struct EarlyRequest {
    let request: OperationRequest
    let session: SessionID
    /// When it arrived, in milliseconds of the monotonic clock.
    let since: UInt64
}

/// Messages that wait for an epoch that this OSD does not have yet, and the clients that are throttled because too many
/// requests wait.
///
/// Only this type changes this state. It has no side effects: the OSD delivers the messages that are due.
struct EarlyMessages {
    typealias Held = (message: Message, session: SessionID)

    /// Messages from other OSDs.
    private var messages: [Held] = []
    /// Clients' requests, in their order of arrival. Nothing more is read from their sessions.
    private var requests: [EarlyRequest] = []
    /// Clients with so many waiting requests that nothing more is read from their sessions.
    private var throttled: Set<SessionID> = []

    // MARK: Other OSDs

    /// Holds a message. If too many are held, drops it: the sender will resend it.
    mutating func hold(_ message: Message, _ session: SessionID) {
        if messages.count < OSDLimits.maxEarlyMessages { messages.append((message, session)) }
    }

    /// Removes and returns all held messages, so that they can be retried.
    mutating func takeMessages() -> [Held] {
        defer { messages.removeAll() }
        return messages
    }

    // MARK: Clients

    /// The request that has waited longest.
    var oldestRequest: EarlyRequest? { requests.first }

    mutating func hold(_ request: EarlyRequest) { requests.append(request) }

    /// Removes and returns the requests up to `epoch`, each with whether reading from its session may resume.
    mutating func takeRequests(through epoch: Epoch) -> [(early: EarlyRequest, mayResumeReading: Bool)] {
        let due = requests.filter { $0.request.epoch <= epoch }
        guard !due.isEmpty else { return [] }
        requests.removeAll { $0.request.epoch <= epoch }
        let unread = throttled.union(requests.map(\.session))
        return due.map { ($0, !unread.contains($0.session)) }
    }

    /// Drops the requests of a closed session.
    mutating func closed(_ session: SessionID) { requests.removeAll { $0.session == session } }

    /// Replaces the set of throttled clients. Returns the sessions to stop reading from, and those to resume.
    mutating func setThrottled(_ sessions: Set<SessionID>) -> (stopped: [SessionID], resumed: [SessionID]) {
        guard sessions != throttled else { return ([], []) }
        let relieved = throttled.subtracting(sessions).subtracting(requests.map(\.session))
        throttled = sessions
        return (sessions.sorted(), relieved.sorted())
    }

    /// True when the client has too many waiting requests; for nil, when any client has.
    func isThrottled(_ client: SessionID?) -> Bool {
        guard let client else { return !throttled.isEmpty }
        return !throttled.isEmpty && throttled.contains(client)
    }
}
