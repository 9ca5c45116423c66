/// The checks of the dashboard and the webhook.
enum WebHealth {
    private static let certificateWarningSeconds: UInt64 = 30 * 86400

    static func check(_ view: ClusterView, _ add: ClusterView.AddCheck) {
        if let end = view.records.dashboard.activeSettings?.certificate.expires,
            end < view.wallSeconds + certificateWarningSeconds
        {
            let verb = end <= view.wallSeconds ? "expired" : "expires"
            add("DASHBOARD_CERTIFICATE", .warning, "the dashboard's certificate \(verb) at \(Text.time(end))", 1, [])
        }
        // The reason is left out, because it may quote a part of the secret URL.
        if view.records.webhook?.failures == WebhookRecord.failureLimit {
            add(WebhookRecord.healthCheck, .warning, "messages do not reach the webhook", 1, [])
        }
    }
}
