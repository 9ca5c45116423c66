import ArgumentParser
import Glibc
import Wire

/// `webhook …`. The URL is a secret: it arrives in the input file, and no command returns it.
enum WebhookCommands {
    static let all: [any ClusterCommand.Type] = [Change.self, Test.self, Status.self, Remove.self]

    private static let types = "json, slack, discord, teams, ntfy, email or heartbeat"

    struct Change: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "webhook set", "Send alerts to a URL or by e-mail, or add a heartbeat.",
            discussion: """
                The URL is a secret, so it is read from a file. That of a mail server begins with smtp:// or smtps://. \
                The first message has the current health.
                """)
        @Option(help: "\(types). Default: what the URL suggests, or else json.") var type: String?
        @Argument(help: "The receiver to add or replace. Default: \(WebhookRecord.defaultName).") var name: String?
        @Option(help: "Send only problems of this kind or worse: advice, redundancy, outage or data-loss.")
        var severity: String?
        @Option(help: "The recipients of e-mail, separated by commas.") var to: String?
        @Option(help: "Its sender. Default: the first recipient.") var from: String?
        var input = CommandInput()
        static var inputKind: String? { "a file with the URL" }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.webhook)
            let name = try checked(name), url = try WebhookURL(input.bytes), kind = try kind(of: url)
            var webhook = WebhookRecord(url: url.text, kind: kind, epoch: draft.epoch)
            (webhook.name, webhook.severity, webhook.envelope) = (name, try effect(for: kind), try envelope(for: kind))
            if name != nil || webhook.severity != nil || kind == .email || kind == .heartbeat {
                try draft.require(.alertReceivers)
            }
            guard draft.records[webhook.key] != nil || draft.records.webhooks.count < MonitorBounds.webhooks else {
                throw CommandFailure(
                    ENOSPC, "there are \(MonitorBounds.webhooks) webhooks, which is the limit: remove one")
            }
            return try start([webhook], &draft)
        }

        private func kind(of url: WebhookURL) throws(CommandFailure) -> WebhookRecord.Kind {
            guard let kind = WebhookRecord.Kind(rawValue: type ?? url.likelyKind.rawValue) else {
                throw CommandFailure(EINVAL, "there is no type '\(Text.short(type ?? ""))': give \(types)")
            }
            guard url.isMailServer == (kind == .email) else {
                let schemes = kind == .email ? "smtp:// or smtps://" : "http:// or https://"
                throw CommandFailure(EINVAL, "the type \(kind) needs a URL that begins with \(schemes)")
            }
            return kind
        }

        private func effect(for kind: WebhookRecord.Kind) throws(CommandFailure) -> HealthProblem.Effect? {
            guard let severity else { return nil }
            guard kind != .heartbeat else {
                throw CommandFailure(EINVAL, "a heartbeat reports no problems: leave out --severity")
            }
            let effects = HealthProblem.Effect.allCases
            guard let effect = effects.first(where: { [$0.severityName, $0.rawValue].contains(severity) }) else {
                throw CommandFailure(
                    EINVAL,
                    "there is no severity '\(Text.short(severity))': give advice, redundancy, outage or data-loss")
            }
            return effect == .advice ? nil : effect
        }

        private func envelope(for kind: WebhookRecord.Kind) throws(CommandFailure) -> WebhookRecord.Envelope? {
            guard kind == .email else {
                if to == nil, from == nil { return nil }
                throw CommandFailure(EINVAL, "--to and --from are for e-mail: give a URL such as smtp://localhost")
            }
            let recipients = (to ?? "").split { $0 == "," || $0 == ";" || $0 == " " }.map(String.init)
            guard (1...MonitorBounds.mailRecipients).contains(recipients.count) else {
                throw CommandFailure(EINVAL, "give 1 to \(MonitorBounds.mailRecipients) recipients with --to")
            }
            let envelope = WebhookRecord.Envelope(from: from ?? recipients[0], to: recipients)
            let pattern = #/[A-Za-z0-9.!#$%&'*+/=?^_`{|}~-]{1,64}@[A-Za-z0-9.-]{1,189}/#
            if let wrong = (recipients + [envelope.from]).first(where: { $0.wholeMatch(of: pattern) == nil }) {
                throw CommandFailure(
                    EINVAL, "'\(Text.short(wrong))' is not an e-mail address: give one such as ops@example.org")
            }
            return envelope
        }
    }

    struct Test: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("webhook test", "Send the current health to the webhooks.")
        @Argument(help: "The receiver. Default: all.") var name: String?

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try start(try existing(name, draft.records).map { $0.restarted(in: draft.epoch) }, &draft)
        }
    }

    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("webhook status", "Show the receivers, and whether their messages arrive.")
        @Argument(help: "The receiver. Default: all.") var name: String?

        func reply(_ view: ClusterView) throws(CommandFailure) -> WebhookReport {
            WebhookReport(try existing(name, view.records), now: view.wallSeconds)
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("webhook rm", "Stop sending messages to a receiver, and forget its URL.")
        @Argument(help: "The receiver. Default: \(WebhookRecord.defaultName).") var name: String?

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard name != nil || !draft.records.webhooks.isEmpty else { return "there is no webhook" }
            for webhook in try existing(name ?? WebhookRecord.defaultName, draft.records) {
                draft.setRecord(webhook.key, to: nil)
            }
            return "removed the webhook"
        }
    }

    private static func start(_ webhooks: [WebhookRecord], _ draft: inout MapDraft) throws(CommandFailure)
        -> CommandResult
    {
        for webhook in webhooks { try draft.store(webhook, at: webhook.key) }
        let kinds = webhooks.map(\.kind.rawValue).joined(separator: ", ")
        return "sending a message of type \(kinds): `nacre webhook status` shows the result"
    }

    /// Nil for the default receiver. A URL in the place of the name must not appear in the error.
    private static func checked(_ name: String?) throws(CommandFailure) -> String? {
        guard let name, name != WebhookRecord.defaultName else { return nil }
        guard name.wholeMatch(of: #/[A-Za-z0-9][A-Za-z0-9._-]{0,63}/#) != nil else {
            throw CommandFailure(
                EINVAL, "a receiver's name has up to 64 of a-z, A-Z, 0-9 and . _ -: give the URL with -i FILE")
        }
        return name
    }

    /// The receiver with this name, or all.
    private static func existing(_ name: String?, _ records: MonitorRecords) throws(CommandFailure) -> [WebhookRecord] {
        let all = records.webhooks, found = all.filter { $0.label == name ?? $0.label }
        guard !all.isEmpty else {
            throw CommandFailure(ENOENT, "there is no webhook: give its URL to `nacre webhook set -i FILE`")
        }
        guard found.isEmpty else { return found }
        let names = all.map(\.label).joined(separator: ", ")
        throw CommandFailure(
            ENOENT, "there is no webhook '\(try checked(name) ?? WebhookRecord.defaultName)': give one of \(names)")
    }
}
