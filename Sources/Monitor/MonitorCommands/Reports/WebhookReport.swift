import Wire

/// The webhooks without their secrets.
struct WebhookReport: ReadableReport {
    struct Receiver: Codable {
        var name: String
        var host: String
        var type: WebhookRecord.Kind
        var severity: String
        var to: [String]?
        /// When the last message arrived, in ISO 8601. For a heartbeat, since when its calls arrive.
        var delivered: String?
        /// Why a later call has failed, and until when the receiver wants no call.
        var failure: String?
        var retryAfter: String?

        fileprivate var text: String {
            let delivery = delivered.map { type == .heartbeat && failure == nil ? "twice a minute since \($0)" : $0 }
            let fields: KeyValuePairs<String, String?> = [
                "name": name, "host": host, "type": type.rawValue, "severity": type == .heartbeat ? nil : severity,
                "to": to?.joined(separator: ", "), "delivered": delivery ?? "nothing yet", "failure": failure,
                "retry after": retryAfter,
            ]
            return fields.compactMap { name, value in value.map { "\(name): \($0)\n" } }.joined()
        }
    }

    /// Those of the first receiver.
    var host: String
    var type: WebhookRecord.Kind
    var delivered: String?
    var failure: String?
    /// Absent from monitors of earlier releases.
    var receivers: [Receiver]?

    init(_ webhooks: [WebhookRecord], now: UInt64) {
        let all = webhooks.map { webhook in
            Receiver(
                name: webhook.label, host: (try? WebhookURL(Bytes(webhook.url)).host) ?? "", type: webhook.kind,
                severity: (webhook.severity ?? .advice).severityName, to: webhook.envelope?.to,
                delivered: webhook.deliveryTime.map(Text.time), failure: webhook.failure,
                retryAfter: webhook.retryTime.flatMap { $0 > now ? Text.time($0) : nil })
        }
        (host, type, delivered, failure, receivers) = (all[0].host, all[0].type, all[0].delivered, all[0].failure, all)
    }

    var text: String {
        let only = Receiver(
            name: WebhookRecord.defaultName, host: host, type: type, severity: "advice", delivered: delivered,
            failure: failure)
        return (receivers ?? [only]).map(\.text).joined(separator: "\n")
    }
}

extension HealthProblem.Effect {
    /// The value of `--severity`.
    var severityName: String {
        switch self {
        case .advice: "advice"
        case .redundancyReduced: "redundancy"
        case .clientsStopped: "outage"
        case .dataLost: "data-loss"
        }
    }
}
