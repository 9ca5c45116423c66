import Wire

/// Keeps a notifier for each receiver, and passes their requests to the monitor's process.
final class WebhookCaller {
    /// What the monitor knows, for any receiver.
    typealias Observer = (WebhookRecord) -> WebhookObservation

    private unowned let process: any MonitorProcess
    private var notifiers: [String: WebhookNotifier] = [:]
    /// The call that each notifier waits for. The result of any other is dropped.
    private var calls: [String: Int] = [:]
    private var callCount = 0
    private var nextTick: UInt64 = 0
    /// Decoding all records takes too long for each second.
    private var stored: (epoch: Epoch, webhooks: [WebhookRecord])?

    init(_ process: any MonitorProcess) { self.process = process }

    /// `store` gets the records that the leader should store.
    func tick(
        _ records: MonitorRecords, epoch: Epoch, dampsAlerts: Bool, observe: Observer,
        store: @escaping (WebhookRecord) -> Void
    ) {
        let now = process.nowMilliseconds
        guard now >= nextTick else { return }
        nextTick = now + 1000
        if stored?.epoch != epoch { stored = (epoch, records.webhooks) }
        let webhooks = stored?.webhooks ?? []
        notifiers = notifiers.filter { name, notifier in
            webhooks.contains { $0.label == name && notifier.serves($0, dampsAlerts: dampsAlerts) }
        }
        calls = calls.filter { notifiers[$0.key] != nil }
        for webhook in webhooks {
            var notifier =
                notifiers[webhook.label]
                ?? WebhookNotifier(webhook, dampsAlerts: dampsAlerts, now: now, wallSeconds: process.wallSeconds)
            let request = notifier.tick(observe(webhook), now: now)
            notifiers[webhook.label] = notifier
            if let request { send(request, store: store) }
        }
    }

    private func send(_ request: WebhookRequest, store: @escaping (WebhookRecord) -> Void) {
        callCount += 1
        calls[request.receiver] = callCount
        process.callWebhook(request) { [weak self, name = request.receiver, callCount] failure in
            guard let self, calls[name] == callCount else { return }
            if let failure, !failure.isPartial {
                process.logNotice("a call of the webhook \(name) has failed, and will be repeated: \(failure.reason)")
            }
            let (now, wall) = (process.nowMilliseconds, process.wallSeconds)
            if let result = notifiers[name]?.finishCall(failure, now: now, wallSeconds: wall) { store(result) }
        }
    }
}
