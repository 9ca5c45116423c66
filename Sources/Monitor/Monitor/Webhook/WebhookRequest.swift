import Wire

/// An HTTP POST with a message, in the form that its receiver expects.
package struct WebhookRequest: Hashable, Sendable {
    package let url: String
    /// Lines such as `Name: value`.
    package private(set) var headers = ["Content-Type: application/json"]
    package let body: Bytes

    init(_ message: WebhookMessage, to webhook: WebhookRecord) {
        func json(_ fields: JSONFields) -> Bytes { Bytes(fields.json) }
        url = webhook.url
        switch webhook.kind {
        case .json:
            body = json([
                "text": message.text, "event": message.event.rawValue, "cluster": message.origin.cluster,
                "monitor": message.origin.monitor, "time": Text.time(message.origin.time),
                "status": message.status?.rawValue,
                "checks": message.event == .health ? JSONText(message.findings) : nil as JSONText?,
            ])
        case .slack:
            // The name of an image must not become a link or a mention.
            let text = message.text.replacing("&", with: "&amp;").replacing("<", with: "&lt;")
            body = json(["text": text.replacing(">", with: "&gt;")])
        case .discord:
            body = json(["content": message.text, "allowed_mentions": JSONFields([("parse", [String]())])])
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
                switch message.status {
                case .error: (5, "rotating_light")
                case .warning: (4, "warning")
                case .ok, nil: (3, "white_check_mark")
                }
            headers = ["Content-Type: text/plain; charset=utf-8", "X-Priority: \(priority)", "X-Tags: \(icon)"]
            body = Bytes(message.text)
        }
    }
}
