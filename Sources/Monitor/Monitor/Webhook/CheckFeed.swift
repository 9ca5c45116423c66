/// Reports each lasting change of the health checks. This is for programs, and for all receivers below level 12.
///
/// The next message compares the present with what was delivered, so there is no queue.
struct CheckFeed: WebhookFeed {
    private var comparison = HealthComparison()
    /// Longer than an election, or the restart of a monitor.
    private var outage = Debounce(seconds: 15)
    private var hasReportedOutage = false
    private var pending: WebhookMessage?

    /// After so many attempts, which take half an hour, a current message replaces the old one.
    private static let attempts = 32

    mutating func message(
        _ seen: WebhookObservation, after webhook: inout WebhookRecord, maySend: Bool, now: UInt64
    ) -> WebhookMessage? {
        let isOutage = outage.hasLasted(seen.outage != nil, now: now)
        if seen.health == nil {
            comparison = HealthComparison()
            if pending?.event == .health { pending = nil }
        }
        guard maySend else { return nil }
        if pending == nil { pending = next(seen, after: &webhook, isOutage: isOutage, now: now) }
        return pending
    }

    private mutating func next(
        _ seen: WebhookObservation, after webhook: inout WebhookRecord, isOutage: Bool, now: UInt64
    ) -> WebhookMessage? {
        if isOutage, !hasReportedOutage, let reason = seen.outage { return .quorumLost(reason, from: seen.origin) }
        if hasReportedOutage, seen.isServing { return .quorumRestored(from: seen.origin) }
        guard let health = seen.health?.limited(to: webhook.severity),
            let findings = comparison.dueFindings(
                in: health, after: &webhook, followsOutage: seen.followsOutage, now: now)
        else { return nil }
        return .health(findings, after: webhook.findings ?? [], in: health, from: seen.origin)
    }

    mutating func finish(_ message: WebhookMessage, failures: Int, _ webhook: inout WebhookRecord) {
        if failures.isMultiple(of: Self.attempts) { pending = nil }
        guard failures == 0 else { return }
        guard message.event == .health else { return hasReportedOutage = message.event == .quorumLost }
        (webhook.findings, webhook.deliveryTime) = (message.findings, message.origin.time)
    }
}

extension HealthReport {
    /// Without the problems that are milder, and their checks.
    fileprivate func limited(to effect: HealthProblem.Effect?) -> HealthReport {
        guard let effect else { return self }
        var report = self
        report.diagnosis?.removeAll { $0.effect < effect }
        let codes = Set((report.diagnosis ?? []).flatMap(\.checks))
        report.checks = checks.filter { codes.contains($0.key) || $0.value.muted == true }
        return report
    }
}

extension WebhookMessage {
    private static let detailsOfCheck = 3

    /// Begins with the diagnosis. Then it explains the findings that have changed, and only names the others.
    fileprivate static func health(
        _ findings: [WebhookRecord.Finding], after delivered: [WebhookRecord.Finding], in health: HealthReport,
        from origin: Origin
    ) -> Self {
        func list(_ label: String, _ codes: [String]) -> [String] {
            codes.isEmpty ? [] : ["\(label): \(codes.joined(separator: ", "))"]
        }
        let problems = (health.diagnosis ?? []).filter { $0.id != WebhookRecord.healthCheck }
        let worst = problems.first.flatMap { $0.effect > .advice ? [$0.summary, $0.cause, $0.remedy] : nil }
        let gone = delivered.map(\.code).filter { code in !findings.contains { $0.code == code } }
        let kept = findings.filter(delivered.contains).map(\.code)
        let changes = findings.filter { !delivered.contains($0) }.flatMap {
            explanation(of: $0, health.checks[$0.code])
        }
        let others = [
            list("Unchanged", kept.filter { health.checks[$0] != nil }),
            list("Not seen by the new leader", kept.filter { health.checks[$0] == nil }),
            list("Cleared", gone.filter { health.checks[$0] == nil }),
            list("Muted", gone.filter { health.checks[$0] != nil }),
        ]
        let status = findings.map(\.severity).max() ?? .ok
        return Self(
            event: .health, origin: origin, status: status, effect: problems.first?.effect, headline: status.rawValue,
            lines: (worst.map { [$0.joined(separator: " ")] } ?? []) + changes + others.joined(), findings: findings,
            problems: problems)
    }

    private static func explanation(of finding: WebhookRecord.Finding, _ check: HealthReport.Check?) -> [String] {
        let details = (check?.detail ?? []).prefix(detailsOfCheck).map { "- \($0.message)" }
        let advice = check?.advice.map { ["Advice: \($0)"] } ?? []
        return ["\(finding.code): \(finding.summary.message)"] + details + advice
    }
}
