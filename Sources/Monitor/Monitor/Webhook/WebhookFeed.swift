/// What a monitor knows now, for one receiver.
struct WebhookObservation {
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

/// Decides what a receiver is told. The leader reports health. Of the monitors that have lost the quorum and still reach
/// each other, the first reports that loss, and later its end.
protocol WebhookFeed {
    /// Called every second. Returns the message that is due, if `maySend`.
    mutating func message(
        _ seen: WebhookObservation, after webhook: inout WebhookRecord, maySend: Bool, now: UInt64
    ) -> WebhookMessage?

    /// The message has arrived, or has failed for the `failures`th time in a row.
    mutating func finish(_ message: WebhookMessage, failures: Int, _ webhook: inout WebhookRecord)
}

/// Calls a URL twice a minute while there is a quorum. Its service raises the alarm when the calls stop.
struct HeartbeatFeed: WebhookFeed {
    private var nextBeat: UInt64 = 0

    private static let periodMilliseconds: UInt64 = 30_000

    mutating func message(
        _ seen: WebhookObservation, after webhook: inout WebhookRecord, maySend: Bool, now: UInt64
    ) -> WebhookMessage? {
        guard maySend, seen.health != nil, now >= nextBeat else { return nil }
        nextBeat = now + Self.periodMilliseconds
        return WebhookMessage(event: .health, origin: seen.origin, status: nil, effect: nil, headline: "")
    }

    mutating func finish(_ message: WebhookMessage, failures: Int, _ webhook: inout WebhookRecord) {
        // Storing each call would take an epoch each time.
        if failures > 0 {
            nextBeat = 0
        } else if webhook.deliveryTime == nil || webhook.failures > 0 {
            webhook.deliveryTime = message.origin.time
        }
    }
}
