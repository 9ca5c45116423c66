import Wire

/// A receiver of alerts, and its delivery state, which lets a new leader resume where the previous one stopped.
///
/// Level 11 has one receiver. It has none of the optional settings, and stores neither `alerts` nor `retryTime`.
package struct WebhookRecord: Report, Hashable, Sendable {
    /// The form of the requests.
    package enum Kind: String, Codable, CaseIterable, Sendable {
        case json, slack, discord, teams, ntfy
        /// From level 12 on.
        case email, heartbeat
    }

    /// A health check that fails, and is not muted.
    package struct Finding: Codable, Hashable, Sendable {
        package var code: String
        package var severity: HealthReport.Severity
        package var summary: HealthReport.Check.Summary

        package init(_ code: String, _ check: HealthReport.Check) {
            (self.code, severity, summary) = (code, check.severity, check.summary)
        }
    }

    /// The addresses of an e-mail.
    package struct Envelope: Codable, Hashable, Sendable {
        package var from: String
        package var to: [String]

        package init(from: String, to: [String]) { (self.from, self.to) = (from, to) }
    }

    /// What commands call the receiver without a name.
    package static let defaultName = "default"
    /// Health warns after this many failures in a row. Further ones are not stored.
    package static let failureLimit = 3
    package static let healthCheck = "WEBHOOK_FAILING"

    /// A secret: chat services take the URL as the password.
    package let url: String
    package let kind: Kind
    /// The epoch of `webhook set` or `webhook test`. The results of earlier calls are dropped.
    package private(set) var epoch: UInt32
    package var name: String?
    /// The mildest effect that it is told about; nil for all.
    package var severity: HealthProblem.Effect?
    package var envelope: Envelope?

    /// What it has been told: a program gets `findings`, and people get `alerts`. Nil before the first message.
    package var findings: [Finding]?
    package var alerts: [AlertState]?
    /// The time of the last delivery. A heartbeat has that of the first since a failure. Times are seconds since 1970.
    package var deliveryTime: UInt64?
    /// The failed calls since then, and the reason for the last one.
    package var failures = 0
    package var failure: String?
    /// The receiver has asked to get no call before this time.
    package var retryTime: UInt64?

    package init(url: String, kind: Kind, epoch: Epoch) {
        (self.url, self.kind, self.epoch) = (url, kind, epoch.rawValue)
    }

    package var label: String { name ?? Self.defaultName }
    package var key: Bytes { Bytes(name.map { "webhook/\($0)" } ?? "webhook") }

    /// The same receiver, to which nothing has been delivered. So the leader sends it a message at once.
    package func restarted(in epoch: Epoch) -> WebhookRecord {
        var record = self
        (record.epoch, record.findings, record.alerts) = (epoch.rawValue, nil, nil)
        (record.deliveryTime, record.failures, record.failure) = (nil, 0, nil)
        return record
    }
}

/// What a receiver has been told about one problem. It is kept for a day after the problem has ended.
package struct AlertState: Codable, Hashable, Sendable {
    /// As in the `HealthProblem`.
    package var id: String
    package var checks: [String]
    /// Its effect and its cause, for the message about its end.
    package var text: String
    /// The effect that the receiver believes in; nil after the end.
    package var effect: HealthProblem.Effect?
    /// The worst effect, and all subjects, that it has been told.
    package var worstEffect: HealthProblem.Effect
    package var subjects: [String] = []
    /// When the last message was sent, in seconds since 1970.
    package var time: UInt64
    /// The messages since the problem was new.
    package var messages = 0
    /// For how many seconds a problem that comes and goes must be absent before it has ended; 0 for others.
    package var quietSeconds: UInt64 = 0

    package init(_ problem: HealthProblem, at time: UInt64) {
        (id, checks, text) = (problem.id, problem.checks, problem.summary)
        (effect, worstEffect, self.time) = (problem.effect, problem.effect, time)
    }
}

extension MonitorRecords {
    /// The receiver without a name.
    package var webhook: WebhookRecord? { self[Bytes("webhook")].flatMap { try? WebhookRecord(json: $0) } }

    /// That one first, and then the others by name.
    package var webhooks: [WebhookRecord] {
        withPrefix(Bytes("webhook")).compactMap { try? WebhookRecord(json: $0.value) }
    }
}

extension MapDraft {
    /// Stores the result of a call, unless the webhook has been replaced or removed meanwhile.
    package mutating func update(_ webhook: WebhookRecord) {
        var webhook = webhook
        if !map.supports(.alertReceivers) { webhook.retryTime = nil }
        guard let stored = records[webhook.key].flatMap({ try? WebhookRecord(json: $0) }),
            stored.epoch == webhook.epoch, stored != webhook
        else { return }
        setRecord(webhook.key, to: webhook.json())
    }
}
