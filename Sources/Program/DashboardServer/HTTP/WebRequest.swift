import NIOHTTP1
import Wire

/// A complete HTTP request.
package struct WebRequest: Sendable {
    /// HEAD appears as GET.
    package let method: String
    /// Still percent-encoded.
    package let path: String
    /// Still percent-encoded, and without the question mark.
    package let query: String
    package let headers: HTTPHeaders
    package let body: Bytes
    /// The client's IP address.
    package internal(set) var peer: String

    package init(
        method: String, target: String, headers: HTTPHeaders = [:], body: Bytes = .empty, peer: String = "127.0.0.1"
    ) {
        let path = target.utf8.prefix { $0 != UInt8(ascii: "?") }
        self.path = String(decoding: path, as: UTF8.self)
        query = String(decoding: target.utf8.dropFirst(path.count + 1), as: UTF8.self)
        self.method = method == "HEAD" ? "GET" : method
        (self.headers, self.body, self.peer) = (headers, body, peer)
    }

    /// The host and port that the client has asked for. Empty unless there is exactly one `Host` header.
    var authority: String { headers["Host"].count == 1 ? headers["Host"][0].lowercased() : "" }
}
