/// Decides when health differs enough from the last delivered message. Each term of a leader has its own instance.
struct HealthComparison {
    /// A daemon that only restarts sends no message, and the checks of one fault arrive together.
    private var change = Debounce(seconds: 10)
    /// Counts change all the time during a recovery. But a second failed disk must not go unnoticed.
    private var growth = Debounce(seconds: 300)
    /// A new leader lacks the daemons' reports. So at first, it clears only the checks that it has seen itself.
    private var term = Debounce(seconds: 60)
    private var seenCodes: Set<String> = []
    private var hasSent = false

    /// The findings for the next message; nil if none is due. Lowers the delivered counts to the present ones, so that
    /// each rise is seen.
    ///
    /// After an outage, a message is due in any case: the monitor that has reported it may have restarted since.
    mutating func dueFindings(
        in health: HealthReport, after webhook: inout WebhookRecord, followsOutage: Bool, now: UInt64
    ) -> [WebhookRecord.Finding]? {
        let delivered = webhook.findings ?? []
        var findings = health.checks.filter { code, check in
            check.severity > .ok && check.muted != true && code != WebhookRecord.healthCheck
        }.map { WebhookRecord.Finding($0.key, $0.value) }
        seenCodes.formUnion(health.checks.keys)
        if term.hasLasted(true, now: now) {
            webhook.findings = webhook.findings?.map { old in
                findings.first { $0.isLike(old) && $0.summary.count < old.summary.count } ?? old
            }
        } else {
            findings += delivered.filter { !seenCodes.contains($0.code) }
        }
        findings.sort { ($1.severity, $0.code) < ($0.severity, $1.code) }

        let isSame = findings.elementsEqual(delivered) { $0.isLike($1) }
        let isLarger = isSame && zip(findings, delivered).contains { $0.summary.count > $1.summary.count }
        let hasChanged = change.hasLasted(!isSame || followsOutage && !hasSent, now: now)
        let hasGrown = growth.hasLasted(isLarger, now: now)
        guard hasChanged || hasGrown || webhook.findings == nil || webhook.failures > 0 else { return nil }
        hasSent = true
        change.reset()
        growth.reset()
        return findings
    }
}

extension WebhookRecord.Finding {
    fileprivate func isLike(_ other: Self) -> Bool { (code, severity) == (other.code, other.severity) }
}
