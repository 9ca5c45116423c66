/// What a webhook is told.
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
    private let headline: String
    private var lines: [String] = []
    private(set) var findings: [WebhookRecord.Finding] = []

    private static let detailsOfCheck = 3
    /// In bytes. Discord refuses more than 2,000 characters.
    private static let textLimit = 1900

    static func quorumLost(_ reason: String, from origin: Origin) -> Self {
        Self(
            event: .quorumLost, origin: origin, status: .error, headline: "mon.\(origin.monitor) has lost the quorum",
            lines: [reason, "Check the monitors' hosts, and the network between them."])
    }

    static func quorumRestored(from origin: Origin) -> Self {
        Self(event: .quorumRestored, origin: origin, status: nil, headline: "mon.\(origin.monitor) has a quorum again")
    }

    /// Explains the findings that have changed, and only names the others.
    static func health(
        _ findings: [WebhookRecord.Finding], after delivered: [WebhookRecord.Finding], in health: HealthReport,
        from origin: Origin
    ) -> Self {
        func list(_ label: String, _ codes: [String]) -> [String] {
            codes.isEmpty ? [] : ["\(label): \(codes.joined(separator: ", "))"]
        }
        let gone = delivered.map(\.code).filter { code in !findings.contains { $0.code == code } }
        let lines =
            findings.filter { !delivered.contains($0) }.flatMap { explanation(of: $0, health.checks[$0.code]) }
            + list("Unchanged", findings.filter(delivered.contains).map(\.code))
            + list("Cleared", gone.filter { health.checks[$0] == nil })
            + list("Muted", gone.filter { health.checks[$0] != nil })
        let status = findings.map(\.severity).max() ?? .ok
        return Self(
            event: .health, origin: origin, status: status, headline: status.rawValue, lines: lines, findings: findings)
    }

    private static func explanation(of finding: WebhookRecord.Finding, _ check: HealthReport.Check?) -> [String] {
        let details = (check?.detail ?? []).prefix(detailsOfCheck).map { "- \($0.message)" }
        let advice = check?.advice.map { ["Advice: \($0)"] } ?? []
        return ["\(finding.code): \(finding.summary.message)"] + details + advice
    }

    /// The message for people.
    var text: String {
        let whole = (["Nacre \(origin.cluster): \(headline)"] + lines).map(Text.clean).joined(separator: "\n")
        guard whole.utf8.count > Self.textLimit else { return whole }
        // The last character may be cut in two.
        return String(decoding: whole.utf8.prefix(Self.textLimit), as: UTF8.self).dropLast() + "..."
    }
}
