import CCurl
import Glibc
import Synchronization
import Wire

/// Sends HTTP requests and e-mail with libcurl, and keeps their connections. Proxies come from the environment.
package final class HTTPClient: Sendable {
    package enum Outcome: Sendable {
        /// The lines of `head` are in lower case.
        case response(status: Int, head: [String], body: Bytes)
        /// `isFinal` if repeating the request cannot help.
        case failure(String, isFinal: Bool)
    }

    /// Used by one thread at a time.
    private final class Connection: @unchecked Sendable {
        let handle: OpaquePointer

        init() throws {
            guard let handle = nacre_http_new() else {
                throw BackupError(errno: ELIBACC, "libcurl is not installed: install the package libcurl4")
            }
            self.handle = handle
        }

        deinit { nacre_http_free(handle) }
    }

    /// The state of one request, shared with libcurl's callbacks.
    private final class Transfer {
        var head: [String] = []
        var received: [UInt8] = []
        let limit: Int
        let isCancelled: () -> Bool

        init(limit: Int, isCancelled: @escaping () -> Bool) { (self.limit, self.isCancelled) = (limit, isCancelled) }

        static func of(_ context: UnsafeMutableRawPointer?) -> Transfer {
            unsafeBitCast(context, to: Unmanaged<Transfer>.self).takeUnretainedValue()
        }
    }

    private let certificates: String
    private let idle = Mutex<[Connection]>([])

    /// `certificates` are the CAs to trust, as PEM; nil for those of the system.
    package init(certificates: String?) { self.certificates = certificates ?? "" }

    /// Fails if the response has more than `limit` bytes.
    package func send(
        _ method: String, _ url: String, headers: [String], body: Bytes?, limit: Int
    ) async throws -> Outcome {
        try await perform(method, url, list: headers, body: body, sender: nil, limit: limit)
    }

    /// Hands a mail to the server of an SMTP URL. A password is only sent over TLS.
    package func send(mail: Bytes, from sender: String, to recipients: [String], through url: String) async throws
        -> Outcome
    {
        try await perform("", url, list: recipients, body: mail, sender: sender, limit: 1 << 20)
    }

    private func perform(
        _ method: String, _ url: String, list: [String], body: Bytes?, sender: String?, limit: Int
    ) async throws -> Outcome {
        try await BlockingCall<Outcome>.run { [self] isCancelled in
            let connection = try idle.withLock { $0.popLast() } ?? Connection()
            defer { idle.withLock { $0.append(connection) } }
            let transfer = Transfer(limit: limit, isCancelled: isCancelled)
            var request = nacre_http_request()
            (request.connect_seconds, request.stall_seconds) = (15, 60)
            request.context = Unmanaged.passUnretained(transfer).toOpaque()
            request.is_cancelled = { Transfer.of($0).isCancelled() ? 1 : 0 }
            request.receive_header = { context, bytes, count in
                let line = UnsafeBufferPointer(start: bytes, count: count).prefix { $0 != 0x0d && $0 != 0x0a }
                Transfer.of(context).head.append(String(decoding: line, as: UTF8.self).lowercased())
            }
            request.receive = { context, bytes, count in
                let transfer = Transfer.of(context)
                transfer.received.append(contentsOf: UnsafeBufferPointer(start: bytes, count: count))
                return transfer.received.count <= transfer.limit ? 1 : 0
            }
            let texts = [method, url, certificates, list.map { $0 + "\0" }.joined(), sender ?? ""].map { $0 + "\0" }
            let status = Array(texts.joined().utf8CString).withUnsafeBufferPointer { all in
                let starts = texts.indices.map { all.baseAddress?.advanced(by: texts[..<$0].joined().utf8.count) }
                (request.method, request.url, request.certificates, request.headers) = (
                    starts[0], starts[1], starts[2], starts[3]
                )
                if sender != nil { (request.mail_from, request.requires_tls) = (starts[4], url.contains("@") ? 1 : 0) }
                return (body ?? .empty).withUnsafeBytes { bytes in
                    if body != nil { (request.body, request.body_count) = (bytes.baseAddress, bytes.count) }
                    return Int(nacre_http_perform(connection.handle, &request))
                }
            }
            guard transfer.received.count <= limit else {
                return .failure("an answer has more than \(limit) bytes", isFinal: true)
            }
            if status >= 0 { return .response(status: status, head: transfer.head, body: Bytes(transfer.received)) }
            return .failure(String(cString: nacre_http_error(connection.handle)), isFinal: status == nacre_http_refused)
        }
    }
}
