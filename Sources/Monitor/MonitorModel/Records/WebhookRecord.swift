import Wire

/// A webhook for health changes, and its delivery state, which lets a new leader resume where the previous one stopped.
package struct WebhookRecord: Report, Hashable, Sendable {
    /// The form of the requests.
    package enum Kind: String, Codable, CaseIterable, Sendable {
        case json, slack, discord, teams, ntfy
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

    package static let key = Bytes("webhook")
    /// Health warns after this many failures in a row. Further ones are not stored.
    package static let failureLimit = 3
    package static let healthCheck = "WEBHOOK_FAILING"

    /// A secret: chat services take the URL as the password.
    package let url: String
    package let kind: Kind
    /// The epoch of `webhook set` or `webhook test`. The results of earlier calls are dropped.
    package let epoch: UInt32
    /// The content of the last delivered message, and its time in seconds since 1970.
    package var findings: [Finding]?
    package var deliveryTime: UInt64?
    /// The failed calls since then, and the reason for the last one.
    package var failures = 0
    package var failure: String?

    package init(url: String, kind: Kind, epoch: Epoch) {
        (self.url, self.kind, self.epoch) = (url, kind, epoch.rawValue)
    }
}

extension MonitorRecords {
    package var webhook: WebhookRecord? { self[WebhookRecord.key].flatMap { try? WebhookRecord(json: $0) } }
}

extension MapDraft {
    /// Stores the result of a call, unless the webhook has been replaced or removed meanwhile.
    package mutating func update(_ webhook: WebhookRecord) {
        guard let stored = records.webhook, stored.epoch == webhook.epoch, stored != webhook else { return }
        setRecord(WebhookRecord.key, to: webhook.json())
    }
}
