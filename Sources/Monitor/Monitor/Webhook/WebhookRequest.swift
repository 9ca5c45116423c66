import S3Wire
import Wire

/// A message in the form that its receiver expects: an HTTP POST, a GET without a body, or an e-mail.
package struct WebhookRequest: Hashable, Sendable {
    package let receiver: String
    package let url: String
    /// Only for e-mail.
    package let envelope: WebhookRecord.Envelope?
    /// Lines such as `Name: value`.
    package private(set) var headers = ["Content-Type: application/json"]
    package let body: Bytes?

    init(_ message: WebhookMessage, to webhook: WebhookRecord) {
        func json(_ fields: JSONFields) -> Bytes { Bytes(fields.json) }
        (receiver, url, envelope) = (webhook.label, webhook.url, webhook.envelope)
        switch webhook.kind {
        case .json:
            body = json([
                "text": message.text, "event": message.event.rawValue, "cluster": message.origin.cluster,
                "monitor": message.origin.monitor, "time": Text.time(message.origin.time),
                "status": message.status?.rawValue,
                "checks": message.event == .health ? JSONText(message.findings) : nil as JSONText?,
                "diagnosis": message.event == .health ? JSONText(message.problems) : nil as JSONText?,
            ])
        case .slack:
            // Slack and Google Chat read links and mentions also in a code block, and only Slack knows entities.
            let escapes: KeyValuePairs =
                url.contains("//chat.googleapis.com/") ? ["<": "<\u{200b}"] : ["&": "&amp;", "<": "&lt;", ">": "&gt;"]
            body = json(["text": escapes.reduce(message.codeBlock) { $0.replacing($1.key, with: $1.value) }])
        case .discord:
            body = json(["content": message.codeBlock, "allowed_mentions": JSONFields([("parse", [String]())])])
        case .teams:
            // Unlike a `TextBlock`, a `TextRun` is not read as Markdown.
            let blocks = message.text.split(separator: "\n").map { line -> JSONFields in
                ["type": "RichTextBlock", "inlines": [["type": "TextRun", "text": String(line)] as JSONFields]]
            }
            let card: JSONFields = ["type": "AdaptiveCard", "version": "1.2", "body": blocks]
            let attachment: JSONFields = ["contentType": "application/vnd.microsoft.card.adaptive", "content": card]
            body = json(["type": "message", "attachments": [attachment]])
        case .ntfy:
            let (priority, icon) =
                switch message.effect {
                case .dataLost, .clientsStopped: (5, "rotating_light")
                case .redundancyReduced: (4, "warning")
                case .advice: (3, "information_source")
                case nil: (3, "white_check_mark")
                }
            headers = ["Content-Type: text/plain; charset=utf-8", "X-Priority: \(priority)", "X-Tags: \(icon)"]
            body = Bytes(message.text)
        case .email: (headers, body) = ([], webhook.envelope.map { Mail.text(of: message, $0) })
        case .heartbeat: (headers, body) = ([], nil)
        }
    }
}

extension WebhookMessage {
    /// Chats read no Markdown in it, so a name cannot become a link.
    fileprivate var codeBlock: String { "```\n" + text.replacing(#/`{2,}/#, with: "`") + "\n```" }
}

/// Why a call has failed. It never quotes the answer, which may repeat the secret URL.
package struct WebhookFailure: Hashable, Sendable {
    package let reason: String
    /// The pause that the receiver has asked for.
    package private(set) var retrySeconds: UInt64?

    /// True if some recipients have the message, so that it must not be repeated.
    private(set) var isPartial = false

    package init(_ reason: String) { self.reason = reason }

    /// Nil unless the replies of a mail server that has taken a mail refuse some of its recipients.
    package init?(mailReplies: [String]) {
        let refusals = mailReplies.filter { $0.wholeMatch(of: #/[45]\d\d( .*)?/#) != nil }
        guard let first = refusals.first else { return nil }
        reason = "the server has refused \(refusals.count) of the recipients: \(Text.short(first))"
        isPartial = true
    }

    /// Nil for a success. The lines of `head` are in lower case. `Retry-After` has seconds, or a date.
    package init?(status: Int, head: [String], now: UInt64) {
        guard !(200..<300).contains(status) else { return nil }
        reason = "the answer has the HTTP status \(status)"
        func value(_ name: String) -> String? {
            head.last { $0.hasPrefix(name + ":") }.map {
                String($0.dropFirst(name.count + 1).drop(while: \.isWhitespace))
            }
        }
        func time(_ text: String?) -> UInt64? {
            text.flatMap { S3Timestamp(header: $0) }.map { $0.milliseconds / 1000 }
        }
        if let seconds = value("retry-after").flatMap({ Double($0.prefix { !$0.isWhitespace }) }), seconds >= 0 {
            retrySeconds = UInt64(min(seconds, 1e9).rounded(.up))
        } else if let end = time(value("retry-after")) {
            retrySeconds = end - min(end, time(value("date")) ?? now)
        }
    }
}
