import ArgumentParser
import Glibc
import Wire

/// `webhook …`. The URL is a secret: it arrives in the input file, and no command returns it.
enum WebhookCommands {
    static let all: [any ClusterCommand.Type] = [Change.self, Test.self, Status.self, Remove.self]

    struct Change: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "webhook set", "Send changes of health, and the loss of the quorum, to a URL.",
            discussion: "The URL is a secret, so it is read from a file. The first message has the current health.")
        @Option(help: "json, slack, discord, teams or ntfy. Default: what the URL's host suggests, or else json.")
        var type: String?
        var input = CommandInput()
        static var inputKind: String? { "a file with the URL" }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.webhook)
            let url = try WebhookURL(input.bytes), name = type ?? url.likelyKind.rawValue
            guard let kind = WebhookRecord.Kind(rawValue: name) else {
                throw CommandFailure(
                    EINVAL, "there is no type '\(Text.short(name))': give json, slack, discord, teams or ntfy")
            }
            return try start(url.text, kind, &draft)
        }
    }

    struct Test: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("webhook test", "Send the current health to the webhook.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let webhook = try existingWebhook(draft.records)
            return try start(webhook.url, webhook.kind, &draft)
        }
    }

    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("webhook status", "Show whether the last message has arrived.")

        func reply(_ view: ClusterView) throws(CommandFailure) -> WebhookReport {
            let webhook = try existingWebhook(view.records)
            return WebhookReport(
                host: try WebhookURL(Bytes(webhook.url)).host, type: webhook.kind,
                delivered: webhook.deliveryTime.map(Text.time), failure: webhook.failure)
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("webhook rm", "Stop sending messages, and forget the URL.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) -> CommandResult {
            guard draft.records.webhook != nil else { return "there is no webhook" }
            draft.setRecord(WebhookRecord.key, to: nil)
            return "removed the webhook"
        }
    }

    /// Nothing has been delivered to a new record, so the leader sends a message at once.
    private static func start(
        _ url: String, _ kind: WebhookRecord.Kind, _ draft: inout MapDraft
    ) throws(CommandFailure) -> CommandResult {
        try draft.store(WebhookRecord(url: url, kind: kind, epoch: draft.epoch), at: WebhookRecord.key)
        return "sending a message of type \(kind): `nacre webhook status` shows the result"
    }

    private static func existingWebhook(_ records: MonitorRecords) throws(CommandFailure) -> WebhookRecord {
        guard let webhook = records.webhook else {
            throw CommandFailure(ENOENT, "there is no webhook: give its URL to `nacre webhook set -i FILE`")
        }
        return webhook
    }
}

/// A webhook without its secret.
struct WebhookReport: ReadableReport {
    var host: String
    var type: WebhookRecord.Kind
    /// When the last message arrived, in ISO 8601.
    var delivered: String?
    /// Why a later call has failed.
    var failure: String?

    var text: String {
        "host: \(host)\ntype: \(type)\ndelivered: \(delivered ?? "nothing yet")\n"
            + (failure.map { "failure: \($0)\n" } ?? "")
    }
}

/// A URL of HTTP or HTTPS. Errors do not quote it.
private struct WebhookURL {
    let text: String
    let host: String

    init(_ file: Bytes) throws(CommandFailure) {
        guard (1...MonitorBounds.webhookURL).contains(file.count) else {
            throw CommandFailure(
                EINVAL,
                "give a URL of at most \(MonitorBounds.webhookURL) bytes with -i FILE, or with -i - on standard input")
        }
        let pattern = #/\s*(https?://(?:[^\s/?#@]*@)?([\w.-]+|\[[0-9A-Fa-f:.]+\])(?::(\d+))?(?:[/?][!-~]*)?)\s*/#
        guard let (_, url, host, port) = String(file).wholeMatch(of: pattern)?.output,
            url.utf8.allSatisfy({ (0x21..<0x7f).contains($0) }), port.map({ UInt16($0) ?? 0 }) != 0
        else {
            throw CommandFailure(
                EINVAL, "the input is not one URL: give one in ASCII, such as https://ntfy.example.org/topic")
        }
        (text, self.host) = (String(url), host.lowercased())
    }

    var likelyKind: WebhookRecord.Kind {
        switch host {
        case "hooks.slack.com", "chat.googleapis.com": .slack
        case "discord.com", "discordapp.com": .discord
        case _
        where [".api.powerplatform.com", ".logic.azure.com", ".webhook.office.com"].contains(where: host.hasSuffix):
            .teams
        default: host.hasPrefix("ntfy.") ? .ntfy : .json
        }
    }
}
