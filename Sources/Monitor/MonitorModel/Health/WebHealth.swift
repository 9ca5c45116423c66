/// The checks of the dashboard and the webhook.
enum WebHealth {
    static func check(_ view: ClusterView, _ add: AddCheck) {
        if let certificate = view.records.dashboard.activeSettings?.certificate,
            view.wallSeconds >= certificate.renewal
        {
            let end = certificate.expires, verb = end <= view.wallSeconds ? "expired" : "expires"
            add("DASHBOARD_CERTIFICATE", .warning, "the dashboard's certificate \(verb) at \(Text.time(end))", 1, [])
        }
        // The reason is left out, because it may quote a part of the secret URL.
        let failing = view.records.webhooks.filter { $0.failures == WebhookRecord.failureLimit }
        let named = failing.compactMap(\.name)
        add(
            WebhookRecord.healthCheck, .warning, "messages do not reach the webhook", failing.count,
            named.map { "the calls of webhook \($0) fail" },
            advice: HealthAdvice.byCheck[WebhookRecord.healthCheck].map { advice in
                named.first.map { advice.replacing("webhook set", with: "webhook set \($0)") } ?? advice
            })
    }
}
