/// The checks of the dashboard and the webhook.
enum WebHealth {
    static func check(_ view: ClusterView, _ add: ClusterView.AddCheck) {
        if let certificate = view.records.dashboard.activeSettings?.certificate,
            view.wallSeconds >= certificate.renewal
        {
            let end = certificate.expires, verb = end <= view.wallSeconds ? "expired" : "expires"
            add("DASHBOARD_CERTIFICATE", .warning, "the dashboard's certificate \(verb) at \(Text.time(end))", 1, [])
        }
        // The reason is left out, because it may quote a part of the secret URL.
        if view.records.webhook?.failures == WebhookRecord.failureLimit {
            add(WebhookRecord.healthCheck, .warning, "messages do not reach the webhook", 1, [])
        }
    }
}
