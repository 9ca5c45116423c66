/// What a receiver is told.
struct WebhookMessage {
    enum Event: String {
        case health
        case quorumLost = "quorum_lost"
        case quorumRestored = "quorum_restored"
    }

    struct Origin {
        /// The cluster's name, or else its ID.
        var cluster: String
        var monitor: String
        /// In seconds since 1970.
        var time: UInt64
    }

    let event: Event
    let origin: Origin
    /// Nil if the sender does not know the cluster's health.
    let status: HealthReport.Severity?
    /// It gives the priority. Nil for good news.
    let effect: HealthProblem.Effect?
    let headline: String
    var lines: [String] = []
    /// For programs.
    var findings: [WebhookRecord.Finding] = []
    var problems: [HealthProblem] = []
    /// What people know once they have the message.
    var alerts: [AlertState] = []

    /// In bytes. Discord refuses more than 2,000 characters.
    private static let textLimit = 1900

    static func quorumLost(_ reason: String, from origin: Origin) -> Self {
        Self(
            event: .quorumLost, origin: origin, status: .error, effect: .clientsStopped,
            headline: "mon.\(origin.monitor) has lost the quorum",
            lines: [reason, "Check the monitors' hosts, and the network between them."].filter { !$0.isEmpty })
    }

    static func quorumRestored(from origin: Origin) -> Self {
        Self(
            event: .quorumRestored, origin: origin, status: nil, effect: nil,
            headline: "mon.\(origin.monitor) has a quorum again")
    }

    var title: String { Text.clean("Nacre \(origin.cluster): \(headline)") }

    var wholeText: String { ([title] + lines.map(Text.clean)).joined(separator: "\n") }

    /// The message, as far as a chat takes it.
    var text: String {
        let whole = wholeText
        guard whole.utf8.count > Self.textLimit else { return whole }
        // The last character may be cut in two.
        return String(decoding: whole.utf8.prefix(Self.textLimit), as: UTF8.self).dropLast() + "..."
    }
}
