import Authentication
import Glibc
import SecureTransport
import Wire

/// Signs and sends the requests for one bucket, and retries after temporary failures.
struct S3Client: Sendable {
    struct Request: Sendable {
        var method = "GET"
        /// The object key; nil for a request to the bucket itself.
        var key: String?
        var query: [(name: String, value: String)] = []
        /// Header names must be in lower case.
        var headers: [String: String] = [:]
        var body: Bytes?
        var limit = BackupLimits.documentBytes
    }

    struct Response: Sendable {
        var status: Int
        /// The header lines, in lower case.
        var head: [String]
        var body: Bytes

        var isSuccess: Bool { (200..<300).contains(status) }
        var document: XMLElement? { XMLElement(parsing: body) }
        /// The code of an error, such as `NoSuchKey`.
        var code: String { isSuccess ? "" : document?["Code"]?.text ?? "" }

        fileprivate var isFull: Bool { status == 507 || ["QuotaExceeded", "InsufficientCapacity"].contains(code) }
        fileprivate var isTemporary: Bool {
            (status >= 500 && status != 501 && !isFull) || status == 408 || status == 429
                || ["SlowDown", "RequestTimeout", "ConditionalRequestConflict", "OperationAborted"].contains(code)
                || code == "KMS.ThrottlingException"
                // The body was damaged on its way.
                || ["BadDigest", "IncompleteBody"].contains(code)
        }
    }

    /// The target's display name for messages.
    let label: String
    private let endpoint: S3Endpoint
    private let bucket: String
    private let region: String
    private let credentials: S3Credentials
    private let http: HTTPClient
    /// The maximum number of tries for a request. The pauses double, so ten tries take about a minute.
    var tries = 10

    init(_ settings: TargetSettings, bucket: String) throws {
        label = settings.label
        guard let endpoint = settings.endpoint else {
            throw BackupError.invalid("\(label) has no server: give --endpoint URL")
        }
        guard let credentials = settings.credentials else {
            throw BackupError.invalid("\(label) has no credentials: give --credentials FILE")
        }
        (self.endpoint, self.bucket, self.credentials) = (try S3Endpoint(endpoint), bucket, credentials)
        region = settings.region ?? "us-east-1"
        // The region and the access key become part of the Authorization header.
        guard (region + credentials.accessKey).utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw BackupError.invalid("\(label): the region or the access key has spaces or special characters")
        }
        http = HTTPClient(certificates: settings.certificate)
    }

    /// Returns the first response that is not a temporary failure.
    func send(_ request: Request) async throws -> Response {
        var request = request
        if let body = request.body {
            request.headers["content-md5"] = Base64.encode(Digest.of(body, .md5))
            request.headers["content-type"] = "application/octet-stream"
        }
        let path = "\(endpoint.path)/\(bucket)" + (request.key.map { "/\($0)" } ?? "")
        let query = request.query.map { "\($0.name)=\(PercentCoding.encode($0.value))" }.joined(separator: "&")
        let url = endpoint.origin + PercentCoding.encode(path, keepsSlashes: true) + (query.isEmpty ? "" : "?" + query)
        var reason = ""
        for attempt in 0..<tries {
            if attempt > 0 { try await Task.sleep(for: .milliseconds(Int.random(in: 50...75) << attempt)) }
            let headers = signedHeaders(request, path)
            switch try await http.send(request.method, url, headers: headers, body: request.body, limit: request.limit)
            {
            case .response(let status, let head, let body):
                var response = Response(status: status, head: head, body: body)
                // A success status may carry an error document. Object data is exempt, because it can contain anything.
                let isObject = request.method == "GET" && request.key != nil
                if response.isSuccess, !isObject, response.document?.name == "Error" { response.status = 500 }
                guard response.isTemporary else { return response }
                reason = Self.summary(response)
            case .failure(let text, let isFinal):
                reason = Self.sanitized(text)
                if isFinal {
                    throw BackupError(errno: EPROTO, "\(label): \(endpoint.origin) cannot be used: \(reason)")
                }
            }
        }
        throw BackupError(
            errno: EHOSTUNREACH, "\(label) is not available at \(endpoint.origin): \(reason)", kind: .unavailable)
    }

    /// The signature covers the body through `Content-MD5`, which saves a third digest of each block.
    private func signedHeaders(_ request: Request, _ path: String) -> [String] {
        let date = S3Timestamp(milliseconds: UInt64(time(nil)) * 1000).signed
        let scope = "\(date.prefix(8))/\(region)/s3/aws4_request"
        let content = request.body == nil ? Digest.of(.empty).hexadecimal : "UNSIGNED-PAYLOAD"
        var headers = request.headers
        headers["host"] = endpoint.host
        headers["x-amz-date"] = date
        headers["x-amz-content-sha256"] = content
        let names = headers.keys.sorted()
        let signature = SignatureV4(secret: credentials.secretKey, date: date, scope: scope).signature(
            method: request.method, path: path, query: request.query, names: names, content: content
        ) { [headers[$0] ?? ""] }
        headers["authorization"] =
            "\(SignatureV4.algorithm) Credential=\(credentials.accessKey)/\(scope), "
            + "SignedHeaders=\(names.joined(separator: ";")), Signature=\(signature)"
        return headers.map { "\($0): \($1)" }
    }

    /// The error for a response that refuses `action`.
    func failure(_ response: Response, _ action: String) -> BackupError {
        let code = response.code
        if response.isFull { return .targetFullError(label, errno: code == "QuotaExceeded" ? EDQUOT : ENOSPC) }
        switch code {
        case "InvalidAccessKeyId", "SignatureDoesNotMatch":
            return BackupError(errno: EACCES, "\(label) refuses the credentials (\(code)): check both keys")
        case "NoSuchBucket":
            return BackupError(errno: ENOENT, "\(label): the bucket '\(bucket)' does not exist: create it first")
        case "InvalidObjectState":
            return BackupError(
                errno: ENODATA,
                "\(label) refuses \(action), which is in an archive: thaw the bucket's objects, and remove the "
                    + "lifecycle rule that moves them there", kind: .archived)
        case "SecondLevelDomainForbidden", "PathStyleDomainForbidden":
            return BackupError(
                errno: EOPNOTSUPP, "\(label) does not let buckets be addressed by path (\(code)): choose another server"
            )
        case "RequestTimeTooSkewed":
            return BackupError(errno: EACCES, "\(label): its clock differs too much from this host's: set the clocks")
        case "AuthorizationHeaderMalformed", "PermanentRedirect", "TemporaryRedirect":
            let right = response.document?["Region"].map { " It is in '\(Self.sanitized($0.text))'." } ?? ""
            return .invalid("\(label) refuses the region '\(region)' (\(code)): check --region and --endpoint.\(right)")
        default:
            let isDenied = response.status == 401 || response.status == 403
            return BackupError(
                errno: isDenied ? EACCES : EIO,
                "\(label) refuses \(action) (\(Self.summary(response)))"
                    + (isDenied ? ": check the credentials and their permissions" : ""),
                // The errors of key services have status 400.
                kind: response.status == 400 || response.status == 403 ? .refused : .other)
        }
    }

    private static func summary(_ response: Response) -> String {
        let parts = ["HTTP \(response.status)", response.code, response.document?["Message"]?.text ?? ""]
        return sanitized(parts.filter { !$0.isEmpty }.joined(separator: ", "))
    }

    /// Reduces a server's message to one short line of printable ASCII.
    private static func sanitized(_ text: String) -> String {
        String(text.unicodeScalars.prefix(200).map { (0x20..<0x7f).contains($0.value) ? Character($0) : " " })
    }
}

/// The URL of an S3 server. Buckets are addressed by path.
private struct S3Endpoint: Sendable {
    /// `SCHEME://HOST[:PORT]`.
    let origin: String
    let host: String
    /// Empty, or a path without a slash at its end.
    let path: String

    /// Without a scheme, HTTPS is used.
    init(_ text: String) throws {
        let scheme = text.lowercased().hasPrefix("http://") ? "http://" : "https://"
        let rest = text.lowercased().hasPrefix(scheme) ? text.dropFirst(scheme.count) : text[...]
        let parts = rest.split(atByte: "/")
        guard let first = parts.first, !first.hasSuffix(":"),
            rest.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f && !"@?#%".utf8.contains($0) })
        else { throw BackupError.invalid("the endpoint is not the URL of a server: give https://HOST[:PORT]") }
        let usualPort = scheme == "http://" ? ":80" : ":443"
        host = first.hasSuffix(usualPort) ? String(first.dropLast(usualPort.count)) : first
        origin = scheme + host
        path = parts.dropFirst().map { "/" + $0 }.joined()
    }
}
