/// Tells people the news of the diagnosis. Each attempt says what holds at that time.
struct AlertFeed: WebhookFeed {
    private var tracker = AlertTracker()
    /// Nothing can be stored without a quorum, so its loss is tracked in memory. The next leader has time to report its
    /// end first.
    private var quorumTracker = AlertTracker(endSeconds: 30)
    private var quorumAlerts: [AlertState] = []
    /// With the tracker's delay, longer than an election, or the restart of a monitor.
    private var outage = Debounce(seconds: 5)
    /// Whether this term's leader has reported that it follows an outage.
    private var hasConfirmedQuorum = false

    private static let quorumID = "quorum"

    mutating func message(
        _ seen: WebhookObservation, after webhook: inout WebhookRecord, maySend: Bool, now: UInt64
    ) -> WebhookMessage? {
        let (quorum, health) = (quorumMessage(seen, webhook, now: now), healthMessage(seen, webhook, now: now))
        return maySend ? quorum ?? health : nil
    }

    mutating func finish(_ message: WebhookMessage, failures: Int, _ webhook: inout WebhookRecord) {
        guard failures == 0 else { return }
        guard message.event == .health else { return quorumAlerts = message.alerts }
        (webhook.alerts, webhook.findings, webhook.deliveryTime) = (message.alerts, nil, message.origin.time)
        hasConfirmedQuorum = true
    }

    private mutating func quorumMessage(_ seen: WebhookObservation, _ webhook: WebhookRecord, now: UInt64)
        -> WebhookMessage?
    {
        let wall = seen.origin.time, wasLost = quorumAlerts.contains { $0.effect != nil }
        // Another monitor may have become the one to report the loss. That does not end it.
        let isLost = outage.hasLasted(seen.outage != nil, now: now) || wasLost && !seen.isServing
        var message = WebhookMessage.quorumLost(seen.outage ?? "", from: seen.origin)
        let problem = HealthProblem(
            id: Self.quorumID, effect: .clientsStopped, summary: "", cause: "", remedy: "", checks: [Self.quorumID])
        let alerts = quorumTracker.alerts(
            for: isLost ? [problem] : [], after: quorumAlerts, now: now / 1000, wall: wall)
        guard let alert = alerts.first, webhook.severity != .dataLost else { return nil }
        if alert.kind == .ended {
            let loss = quorumAlerts.first?.time ?? 0
            guard webhook.alerts?.contains(where: { $0.id == Self.quorumID && $0.time >= loss }) != true else {
                quorumAlerts = quorumAlerts.updated(by: alerts, at: wall)
                return nil
            }
            message = .quorumRestored(from: seen.origin)
        }
        message.lines += alert.dampingNote
        message.alerts = quorumAlerts.updated(by: alerts, at: wall)
        return message
    }

    private mutating func healthMessage(_ seen: WebhookObservation, _ webhook: WebhookRecord, now: UInt64)
        -> WebhookMessage?
    {
        guard let health = seen.health else {
            (tracker, hasConfirmedQuorum) = (AlertTracker(), false)
            return nil
        }
        let wall = seen.origin.time, told = webhook.alerts ?? []
        // A receiver that gets this message does not fail any more.
        let all = (health.diagnosis ?? []).filter { $0.id != WebhookRecord.healthCheck || webhook.failures == 0 }
        let problems = all.filter { $0.effect >= webhook.severity ?? .advice }
        let due = tracker.alerts(for: problems, after: told, now: now / 1000, wall: wall)
        let alerts = webhook.alerts == nil ? tracker.firstAlerts(for: problems, wall: wall) : due
        var states = told.updated(by: alerts, at: wall)
        // The monitor that has reported an outage may have restarted since, and cannot take it back.
        let confirms =
            seen.followsOutage && !hasConfirmedQuorum && webhook.alerts != nil && webhook.severity != .dataLost
            && !states.contains { $0.id == Self.quorumID }
        guard !alerts.isEmpty || webhook.alerts == nil || confirms || webhook.failures > 0 else { return nil }
        var message = WebhookMessage(alerts, among: all, followsOutage: confirms, in: health, from: seen.origin)
        if confirms {
            var state = AlertState(
                HealthProblem(
                    id: Self.quorumID, effect: .clientsStopped, summary: "", cause: "", remedy: "", checks: []),
                at: wall)
            state.effect = nil
            states.append(state)
        }
        message.alerts = states
        return message
    }
}

extension WebhookMessage {
    /// Begins with the worst news, and ends with the problems that have none. Without news, it has the present state.
    fileprivate init(
        _ alerts: [Alert], among problems: [HealthProblem], followsOutage: Bool, in health: HealthReport,
        from origin: Origin
    ) {
        let ordered = alerts.filter(\.isBadNews) + alerts.filter { !$0.isBadNews }
        let others = problems.filter { problem in !alerts.contains { $0.state.id == problem.id } }
        var lines =
            ordered.flatMap { $0.lines(in: health) } + (followsOutage ? ["The monitors have a quorum again."] : [])
        if lines.isEmpty, !others.isEmpty { lines = ["Nothing is new for this receiver."] }
        // Good news must not look like an all-clear during an outage.
        let goodNews: HealthProblem.Effect? = problems.contains(where: \.effect.isOutage) ? .advice : nil
        lines += others.prefix(3).map { "Still open: \($0.summary) \($0.cause)" }
        if others.count > 3 { lines.append("See `nacre status` for \(others.count - 3) more.") }
        if problems.isEmpty { lines.append("All is well.") }
        self.init(
            event: .health, origin: origin, status: health.status,
            effect: ordered.first.flatMap { $0.isBadNews ? $0.problem?.effect : nil } ?? goodNews, headline: lines[0],
            lines: Array(lines.dropFirst()))
    }
}

extension Alert {
    fileprivate var isBadNews: Bool { kind != .improved && kind != .ended }

    fileprivate var dampingNote: [String] {
        guard kind == .returned else { return [] }
        let time = state.quietSeconds >= 3600 ? "\(state.quietSeconds / 3600) h" : "\(state.quietSeconds / 60) min"
        return ["It comes and goes. Its end is reported when it has stayed away for at least \(time)."]
    }

    fileprivate func lines(in health: HealthReport) -> [String] {
        guard let problem else {
            let isMuted = state.checks.contains { health.checks[$0]?.muted == true }
            return ["\(isMuted ? "Muted" : "Resolved"): \(state.text)"]
        }
        let prefix =
            switch kind {
            case .began, .ended: ""
            case .worsened: "Worse: "
            case .returned: "Again: "
            case .reminder: "Reminder: "
            case .lasts: "Lasting: "
            case .improved: "The outage is over. "
            }
        return [prefix + problem.summary] + problem.explanation + dampingNote
    }
}
