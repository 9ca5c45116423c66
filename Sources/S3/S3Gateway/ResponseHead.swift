import Glibc
import S3
import Wire

/// The status line and headers of a response.
enum ResponseHead {
    private static let reasons: [Int: String] = [
        200: "OK", 201: "Created", 202: "Accepted", 204: "No Content", 206: "Partial Content", 303: "See Other",
        304: "Not Modified", 400: "Bad Request", 401: "Unauthorized", 403: "Forbidden", 404: "Not Found",
        405: "Method Not Allowed", 408: "Request Timeout", 409: "Conflict", 411: "Length Required",
        412: "Precondition Failed", 413: "Content Too Large", 416: "Range Not Satisfiable",
        422: "Unprocessable Content", 500: "Internal Server Error", 501: "Not Implemented", 503: "Service Unavailable",
        507: "Insufficient Storage",
    ]

    /// The status line and headers, with the final empty line. `connection` is the `Connection` header, if one is
    /// needed.
    static func text(_ response: S3Response, connection: String?, date: String) -> String {
        var text = "HTTP/1.1 \(response.status) \(reasons[response.status] ?? "Status")\r\n"
        for (name, value) in response.fields { text += "\(name): \(value)\r\n" }
        let count: UInt64
        switch response.content {
        case .bytes(let bytes): count = UInt64(bytes.count)
        case .stream(let length, _), .head(let length): count = length
        }
        if response.status != 204, response.status != 304 { text += "Content-Length: \(count)\r\n" }
        text += "Date: \(date)\r\nServer: Nacre\r\n"
        if let connection { text += "Connection: \(connection)\r\n" }
        return text + "\r\n"
    }
}
