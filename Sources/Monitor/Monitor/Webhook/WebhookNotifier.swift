/// Sends the messages of one monitor to one receiver, one at a time, and repeats a failed call after a pause.
///
/// A message arrives twice if its sender fails before it has stored the delivery.
struct WebhookNotifier {
    /// The leader's copy may be ahead of the stored record.
    private(set) var webhook: WebhookRecord
    private let dampsAlerts: Bool
    private var feed: any WebhookFeed
    private var inFlight: WebhookMessage?
    private var lastEvent: WebhookMessage.Event?
    private var failures = 0
    /// The end of the pause after a call, and of the one that the receiver has asked for.
    private var nextCall: UInt64 = 0
    private var retryTime: UInt64

    private static let longestPauseSeconds: UInt64 = 60
    private static let longRetrySeconds: UInt64 = 600
    /// A longer `Retry-After` is probably a mistake, and would hide an outage.
    private static let longestRetrySeconds: UInt64 = 86400

    /// `dampsAlerts` if the cluster can store what people have been told.
    init(_ webhook: WebhookRecord, dampsAlerts: Bool, now: UInt64, wallSeconds: UInt64) {
        (self.webhook, self.dampsAlerts) = (webhook, dampsAlerts)
        switch webhook.kind {
        case .heartbeat: feed = HeartbeatFeed()
        case _ where dampsAlerts && webhook.kind != .json: feed = AlertFeed()
        default: feed = CheckFeed()
        }
        retryTime = Self.time(ofRetry: webhook, now: now, wallSeconds: wallSeconds)
    }

    private static func time(ofRetry webhook: WebhookRecord, now: UInt64, wallSeconds: UInt64) -> UInt64 {
        now + 1000 * min(max(webhook.retryTime ?? 0, wallSeconds) - wallSeconds, longestRetrySeconds)
    }

    func serves(_ stored: WebhookRecord, dampsAlerts: Bool) -> Bool {
        (webhook.epoch, self.dampsAlerts) == (stored.epoch, dampsAlerts)
    }

    /// Call this every second. Returns the request to send, if one is due. `finishCall` must follow it.
    mutating func tick(_ seen: WebhookObservation, now: UInt64) -> WebhookRequest? {
        if seen.health == nil, inFlight == nil {
            // Another monitor reports health, if any does.
            webhook = seen.stored
            retryTime = max(retryTime, Self.time(ofRetry: webhook, now: now, wallSeconds: seen.origin.time))
            if lastEvent == .health { (lastEvent, nextCall) = (nil, now) }
        }
        let maySend = inFlight == nil && now >= max(nextCall, retryTime)
        guard let message = feed.message(seen, after: &webhook, maySend: maySend, now: now) else { return nil }
        (inFlight, lastEvent) = (message, message.event)
        return WebhookRequest(message, to: webhook)
    }

    /// Handles the end of a call. Returns the record to store, if the call was the leader's.
    mutating func finishCall(_ failure: WebhookFailure?, now: UInt64, wallSeconds: UInt64) -> WebhookRecord? {
        guard let message = inFlight.take() else { preconditionFailure("a call ends that has not begun") }
        let retrySeconds = failure?.retrySeconds.map { min($0, Self.longestRetrySeconds) }
        let isDelivered = failure?.isPartial ?? true
        failures = isDelivered ? 0 : failures + 1
        nextCall = now + 1000 * min(1 << min(failures, 6), Self.longestPauseSeconds)
        retryTime = now + 1000 * (retrySeconds ?? 0)
        feed.finish(message, failures: failures, &webhook)
        guard message.event == .health else { return nil }
        // A short pause is over before another monitor could lead, so it is not worth an epoch.
        webhook.retryTime = retrySeconds.flatMap { $0 > Self.longestPauseSeconds ? wallSeconds + $0 : nil }
        if isDelivered {
            (webhook.failures, webhook.failure) = (0, failure?.reason)
        } else if webhook.failures < WebhookRecord.failureLimit {
            // After a long pause, the third failure would come too late.
            webhook.failures =
                retrySeconds ?? 0 < Self.longRetrySeconds ? webhook.failures + 1 : WebhookRecord.failureLimit
            webhook.failure = failure?.reason
        }
        return webhook
    }
}
