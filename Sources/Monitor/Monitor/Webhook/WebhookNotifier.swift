/// Decides what one monitor sends to one webhook, and when. The leader reports health. Of the monitors that have lost
/// the quorum and still reach each other, the first reports that loss, and later its end.
///
/// One message is under way at a time. The next one compares the present with what was delivered, so there is no queue.
/// A message arrives twice if its sender fails before it has stored the delivery.
struct WebhookNotifier {
    /// What the monitor knows now.
    struct Observation {
        var stored: WebhookRecord
        var origin: WebhookMessage.Origin
        /// Nil unless this monitor leads.
        var health: HealthReport?
        /// True if there was no quorum before this monitor began to lead.
        var followsOutage: Bool
        /// Why there is no quorum, if this monitor is the one to report that.
        var outage: String?
        var isServing: Bool
    }

    /// The leader's copy may be ahead of the stored record.
    private(set) var webhook: WebhookRecord
    private var comparison = HealthComparison()
    /// Longer than an election, or the restart of a monitor.
    private var outage = Debounce(seconds: 15)
    private var hasReportedOutage = false
    private var pending: WebhookMessage?
    private var isCalling = false
    private var failures = 0
    private var nextCall: UInt64 = 0

    /// After so many attempts, which take half an hour, a current message replaces the old one.
    private static let attempts = 32
    private static let longestPauseSeconds: UInt64 = 60

    init(_ webhook: WebhookRecord) { self.webhook = webhook }

    /// Returns the request to send, if one is due. `finishCall` must follow it.
    mutating func tick(_ seen: Observation, now: UInt64) -> WebhookRequest? {
        let isOutage = outage.hasLasted(seen.outage != nil, now: now)
        guard !isCalling else { return nil }
        if seen.health == nil {
            // Another monitor reports health, if any does.
            (webhook, comparison) = (seen.stored, HealthComparison())
            if pending?.event == .health { (pending, nextCall) = (nil, now) }
        }
        guard now >= nextCall else { return nil }
        if pending == nil { pending = nextMessage(seen, isOutage: isOutage, now: now) }
        isCalling = pending != nil
        return pending.map { WebhookRequest($0, to: webhook) }
    }

    private mutating func nextMessage(_ seen: Observation, isOutage: Bool, now: UInt64) -> WebhookMessage? {
        if isOutage, !hasReportedOutage, let reason = seen.outage { return .quorumLost(reason, from: seen.origin) }
        if hasReportedOutage, seen.isServing { return .quorumRestored(from: seen.origin) }
        guard let health = seen.health,
            let findings = comparison.dueFindings(
                in: health, after: &webhook, followsOutage: seen.followsOutage, now: now)
        else { return nil }
        return .health(findings, after: webhook.findings ?? [], in: health, from: seen.origin)
    }

    /// Handles the end of a call. Returns the record to store, if it was about health.
    mutating func finishCall(failure: String?, now: UInt64, wallSeconds: UInt64) -> WebhookRecord? {
        guard isCalling, let message = pending else { preconditionFailure("a call ends that has not begun") }
        isCalling = false
        failures = failure == nil ? 0 : failures + 1
        nextCall = now + 1000 * min(1 << min(failures, 6), Self.longestPauseSeconds)
        if failure == nil || failures.isMultiple(of: Self.attempts) { pending = nil }
        guard message.event == .health else {
            if failure == nil { hasReportedOutage = message.event == .quorumLost }
            return nil
        }
        if failure == nil {
            (webhook.findings, webhook.deliveryTime) = (message.findings, wallSeconds)
            (webhook.failures, webhook.failure) = (0, nil)
        } else if webhook.failures < WebhookRecord.failureLimit {
            (webhook.failures, webhook.failure) = (webhook.failures + 1, failure)
        }
        return webhook
    }
}
