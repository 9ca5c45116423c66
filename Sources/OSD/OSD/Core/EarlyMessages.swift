import Protocol
import Wire

/// A client's request that names an epoch which this OSD does not have yet.
struct EarlyRequest {
    let request: OperationRequest
    let session: SessionID
    /// When it arrived, in milliseconds of the monotonic clock.
    let since: UInt64
}

/// Messages that wait for an epoch that this OSD does not have yet, and the clients that are throttled because too many
/// requests wait.
///
/// Only this type changes that record. It calls nothing outside: the OSD delivers what is due.
struct EarlyMessages {
    typealias Held = (message: Message, session: SessionID)

    /// Messages from other OSDs.
    private var messages: [Held] = []
    /// Clients' requests, in their order of arrival. Nothing more is read from their sessions.
    private var requests: [EarlyRequest] = []
    /// Clients with so many waiting requests that nothing more is read from their sessions.
    private var throttled: Set<SessionID> = []

    // MARK: Other OSDs

    /// Keeps a message, unless too many wait: its sender repeats it.
    mutating func hold(_ message: Message, _ session: SessionID) {
        if messages.count < OSDLimits.earlyMessages { messages.append((message, session)) }
    }

    /// All messages, which may be due now.
    mutating func takeMessages() -> [Held] {
        defer { messages.removeAll() }
        return messages
    }

    // MARK: Clients

    /// The request that has waited longest.
    var oldestRequest: EarlyRequest? { requests.first }

    mutating func hold(_ request: EarlyRequest) { requests.append(request) }

    /// The requests of all epochs up to this one, and whether their sessions may be read from again.
    mutating func takeRequests(through epoch: Epoch) -> [(early: EarlyRequest, mayBeRead: Bool)] {
        let due = requests.filter { $0.request.epoch <= epoch }
        guard !due.isEmpty else { return [] }
        requests.removeAll { $0.request.epoch <= epoch }
        let unread = throttled.union(requests.map(\.session))
        return due.map { ($0, !unread.contains($0.session)) }
    }

    /// The session is gone, and its requests with it.
    mutating func closed(_ session: SessionID) { requests.removeAll { $0.session == session } }

    /// From now on, these are the clients with too many waiting requests. Returns the sessions that are no longer to be
    /// read from, and those that may be read from again.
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
