import Glibc
import Wire

/// A URL of HTTP, HTTPS or a mail server. Errors do not quote it.
struct WebhookURL {
    let text: String
    let host: String

    init(_ file: Bytes) throws(CommandFailure) {
        guard (1...MonitorBounds.webhookURL).contains(file.count) else {
            throw CommandFailure(
                EINVAL,
                "give a URL of at most \(MonitorBounds.webhookURL) bytes with -i FILE, or with -i - on standard input")
        }
        let pattern =
            #/\s*((?:http|smtp)s?://)(?:([^\s/?#]*)@)?([\w.-]+|\[[0-9A-Fa-f:.]+\])(?::(\d+))?([/?][!-~]*)?\s*/#
        guard let (whole, scheme, login, host, port, path) = String(file).wholeMatch(of: pattern)?.output,
            whole.utf8.allSatisfy({ $0 < 0x7f }), login?.utf8.allSatisfy({ $0 > 0x20 }) != false,
            port.map({ UInt16($0) ?? 0 }) != 0
        else {
            throw CommandFailure(
                EINVAL,
                "the input is not one URL: give one in ASCII, such as https://ntfy.example.org/topic, with / ? # in a "
                    + "password as %2F %3F %23")
        }
        // The login of a mail server is often an e-mail address.
        let credentials = login.map { String($0).replacing("@", with: "%40") + "@" } ?? ""
        text = "\(scheme)\(credentials)\(host)\(port.map { ":\($0)" } ?? "")\(path ?? "")"
        self.host = host.lowercased()
    }

    var isMailServer: Bool { text.hasPrefix("smtp") }

    var likelyKind: WebhookRecord.Kind {
        switch host {
        case _ where isMailServer: .email
        case "hooks.slack.com", "chat.googleapis.com": .slack
        case "discord.com", "discordapp.com": .discord
        case _
        where [".api.powerplatform.com", ".logic.azure.com", ".webhook.office.com"].contains(where: host.hasSuffix):
            .teams
        default: host.hasPrefix("ntfy.") ? .ntfy : .json
        }
    }
}
