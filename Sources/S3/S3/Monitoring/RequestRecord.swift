import JSONTree
import Wire

/// The facts about a request for metrics and the access log. They are filled in as it is parsed.
struct RequestRecord: Sendable {
    let id: String
    let method: String
    /// The path, still percent-encoded. The query is left out, because it may hold a signature.
    let path: Substring
    var origin: RequestOrigin
    var operation = "Unknown"
    var isSwift = false
    var user: Name?
    var bucket: Name?
    var body: RequestBody?

    init(id: String, _ request: S3Request, origin: RequestOrigin) {
        (self.id, method, self.origin) = (id, request.method, origin)
        path = Substring(request.target.utf8.prefix { $0 != UInt8(ascii: "?") })
    }

    /// The line for the access log, in JSON.
    func line(_ response: S3Response, _ time: Duration, at now: S3Timestamp) -> String {
        let members: [String: JSONValue] = [
            "time": .text(now.text), "request_id": .text(id), "client": .text(origin.address),
            "user": user.map { .text($0.text) } ?? .null, "operation": .text(operation), "method": .text(method),
            "path": .text(String(path)), "status": .number(Int64(response.status)),
            "bytes_received": JSONValue(body?.received ?? 0), "bytes_sent": JSONValue(response.length),
            "microseconds": JSONValue(time.microseconds),
        ]
        return String(JSONValue.object(members).bytes)
    }
}

extension Duration {
    var microseconds: UInt64 {
        UInt64(clamping: components.seconds * 1_000_000 + components.attoseconds / 1_000_000_000_000)
    }
}
