import Authentication
import S3Wire
import Wire

/// The text of an e-mail (RFC 5322). Base64 keeps its lines short and in ASCII, whatever the names in it are.
enum Mail {
    private static let subjectLimit = 200

    static func text(of message: WebhookMessage, _ envelope: WebhookRecord.Envelope) -> Bytes {
        let body = Bytes((message.wholeText + "\n").replacing("\n", with: "\r\n"))
        let date = S3Timestamp(milliseconds: message.origin.time * 1000).header.replacing("GMT", with: "+0000")
        let digest = Bytes("\(message.origin.monitor) \(envelope) \(message.wholeText)").sha256.hexadecimal.prefix(24)
        let domain = envelope.from.drop { $0 != "@" }
        let head =
            [
                "Date: \(date)", "From: Nacre <\(envelope.from)>", "To: " + envelope.to.joined(separator: ",\r\n "),
                "Subject: " + encoded(String(message.title.unicodeScalars.prefix(subjectLimit).map(Character.init))),
                "Message-ID: <\(message.origin.time).\(digest)\(domain)>", "Auto-Submitted: auto-generated",
                "MIME-Version: 1.0", "Content-Type: text/plain; charset=utf-8", "Content-Transfer-Encoding: base64",
            ] + (message.effect?.isOutage == true ? ["Importance: high", "X-Priority: 1"] : [])
        let lines = stride(from: 0, to: body.count, by: 57).map { Base64.encode(body[$0..<min($0 + 57, body.count)]) }
        return Bytes((head + [""] + lines).map { $0 + "\r\n" }.joined())
    }

    /// A header's text, as encoded words (RFC 2047) unless it is plain. No word may split a character.
    private static func encoded(_ text: String) -> String {
        guard text.contains("=?") || !text.utf8.allSatisfy({ $0 < 0x7f }) else { return text }
        var words = [""]
        for scalar in text.unicodeScalars {
            if words[words.count - 1].utf8.count > 35 { words.append("") }
            words[words.count - 1].unicodeScalars.append(scalar)
        }
        return words.map { "=?utf-8?B?\(Base64.encode(Bytes($0)))?=" }.joined(separator: "\r\n ")
    }
}
