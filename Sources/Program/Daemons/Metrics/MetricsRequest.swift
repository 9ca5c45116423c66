import Authentication
import FoundationEssentials
import NIOHTTP1
import PageFiles
import Wire

/// An HTTP request to the metrics server.
package struct MetricsRequest: Sendable {
    package var path: String
    /// Whether the request comes from this host.
    package var isLocal: Bool
    /// The `Host` header.
    package var host: String?
    /// The `Authorization` header.
    package var authorization: String?

    package init(path: String, isLocal: Bool, host: String?, authorization: String? = nil) {
        (self.path, self.isLocal, self.host, self.authorization) = (path, isLocal, host, authorization)
    }

    /// Why the request is denied access to the status page; nil if access is allowed. The host name is checked to
    /// prevent DNS rebinding, in which a foreign page sends requests through a local browser.
    package func denial(on machine: String) -> String? {
        guard isLocal else {
            return "this page is only for this host: run `ssh -L 9283:127.0.0.1:9283 \(machine)`, and open "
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

    /// The key from the user name and password of basic authentication.
    package var key: Keyring.Entry? {
        guard let text = authorization, text.lowercased().hasPrefix("basic "),
            let data = Data(base64Encoded: String(text.dropFirst(6)))
        else { return nil }
        let fields = String(decoding: data, as: UTF8.self).split(separator: ":", maxSplits: 1).map(String.init)
        guard fields.count == 2, let secret = Secret(text: fields[1]) else { return nil }
        let name = fields[0].contains(".") ? fields[0] : "client.\(fields[0])"
        return EntityName(name).map { Keyring.Entry(name: $0, secret: secret) }
    }
}

/// An HTTP response of the metrics server.
package struct MetricsResponse: Sendable {
    package var status: HTTPResponseStatus
    package var type = "text/plain; charset=utf-8"
    package var headers: [(name: String, value: String)] = []
    package var body: Bytes

    /// A response with one line of text.
    init(_ status: HTTPResponseStatus, _ line: String) { (self.status, body) = (status, Bytes(line + "\n")) }

    init(_ body: Bytes, type: String, headers: [(name: String, value: String)] = []) {
        (status, self.type, self.headers, self.body) = (.ok, type, headers, body)
    }

    init(_ file: PageFile) {
        self.init(file.body, type: file.type, headers: [("Content-Security-Policy", PageFile.securityPolicy)])
    }
}
