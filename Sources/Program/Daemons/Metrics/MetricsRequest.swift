import Authentication
import FoundationEssentials
import NIOHTTP1
import Wire

/// What somebody asks at the door for figures and the page.
package struct MetricsRequest: Sendable {
    package var path: String
    /// Whether it comes from this host.
    package var isLocal: Bool
    /// The name by which it calls this host.
    package var host: String?
    /// What it proves itself with.
    package var authorization: String?

    package init(path: String, isLocal: Bool, host: String?, authorization: String? = nil) {
        (self.path, self.isLocal, self.host, self.authorization) = (path, isLocal, host, authorization)
    }

    /// Why the page is not for whoever asks; nil when it may be. A page of somebody else's could ask through a browser of this host, by a
    /// name that leads here.
    package func objection(on machine: String) -> String? {
        guard isLocal else {
            return "this page is for this host alone: run `ssh -L 9283:127.0.0.1:9283 \(machine)`, and open "
                + "http://127.0.0.1:9283"
        }
        var name = (host ?? "")[...]
        if name.first == "[" {
            name = name.dropFirst().prefix { $0 != "]" }
        } else {
            name = name.prefix { $0 != ":" }
        }
        let isOurs = ["localhost", "127.0.0.1", "::1", machine.lowercased()].contains(name.lowercased())
        return isOurs ? nil : "this host has another name: open http://127.0.0.1 with this port"
    }

    /// The key that is shown as a name and a password.
    package var key: Keyring.Entry? {
        guard let text = authorization, text.lowercased().hasPrefix("basic "),
            let data = Data(base64Encoded: String(text.dropFirst(6)))
        else { return nil }
        let words = String(decoding: data, as: UTF8.self).split(separator: ":", maxSplits: 1).map(String.init)
        guard words.count == 2, let secret = Secret(text: words[1]) else { return nil }
        let name = words[0].contains(".") ? words[0] : "client.\(words[0])"
        return EntityName(name).map { Keyring.Entry(name: $0, secret: secret) }
    }
}

/// What is answered.
package struct MetricsResponse: Sendable {
    package var status: HTTPResponseStatus
    package var type = "text/plain; charset=utf-8"
    package var headers: [(name: String, value: String)] = []
    package var body: Bytes

    /// A line.
    init(_ status: HTTPResponseStatus, _ line: String) { (self.status, body) = (status, Bytes(line + "\n")) }

    init(_ body: Bytes, type: String, headers: [(name: String, value: String)] = []) {
        (status, self.type, self.headers, self.body) = (.ok, type, headers, body)
    }
}
