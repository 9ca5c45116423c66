import JSONTree
import S3Format
import SecureTransport
import Wire

/// Authenticates Swift requests: login, tokens and temporary URLs.
extension S3Service {
    private static let unauthorized = S3Error(
        .accessDenied, "The credentials are missing, wrong or expired", status: 401)

    func handle(
        swift request: S3Request, _ address: Address, _ path: SwiftPath, _ body: any ContentSource,
        _ record: inout RequestRecord
    ) async throws(S3Error) -> S3Response {
        record.isSwift = true
        guard case .storage(let account, let resource) = path else {

            if case .login = path { return try await logIn(request, &record) }
            record.operation = "SwiftInfo"
            return S3Response(json: SwiftLimits.info)
        }
        record.bucket = resource.bucket
        guard resource.bucket != nil || resource.key == nil else {
            throw S3Error(.invalidURI, "The container has no name")
        }
        try resource.key?.checkKey()
        if request.method == "OPTIONS" { return try await handlePreflight(request, &record) }
        guard let verb = SwiftCall.verbs[request.method] else { throw SwiftCall.wrongMethod }
        record.operation =
            "Swift" + verb + (resource.key != nil ? "Object" : resource.bucket != nil ? "Container" : "Account")
        let caller: Caller
        if address.has("temp_url_sig") {
            caller = try await TemporaryURL(request, address, account, resource).authenticate(in: store)
        } else if let token = request.fields["x-auth-token"] ?? request.fields["x-storage-token"] {
            caller = try await self.authenticateToken(token)
        } else {
            caller = try await anonymousCaller()
        }
        record.user = caller.user
        let swift = try SwiftCall(request, address, account, resource, body, caller, record.origin, store)
        record.body = swift.call.body
        return try await swift.handle(resource)
    }

    /// A token holds the access key and an expiry time, signed with the secret key. Every gateway can verify it, and
    /// removing the key revokes it.
    private static func makeToken(_ accessKey: String, _ secret: String, until: Int64) -> String {
        let text = "AUTH_tk\(Bytes(accessKey).hexadecimal)_\(until)"
        return text + "_" + Digest.hmac(Bytes(text), key: Bytes("swift token " + secret)).hexadecimal
    }

    private func authenticateToken(_ token: String) async throws(S3Error) -> Caller {
        let tokens = Name(token).dropping("AUTH_tk")?.text.split(separator: "_") ?? []
        guard tokens.count == 3, let accessKey = Bytes(hexadecimal: tokens[0]).map({ String($0) }),
            let until = Int64(tokens[1]),
            isCurrent(tokenUntil: until), let key = try await store.userDirectory.key(accessKey),
            Self.makeToken(accessKey, key.secret, until: until).isSameSecret(as: token)
        else { throw Self.unauthorized }
        return Caller(key)
    }

    /// True if the token has not expired. An expiry too far in the future is rejected too: it comes from a gateway
    /// whose clock was ahead.
    private func isCurrent(tokenUntil until: Int64) -> Bool {
        let now = store.clock.now().seconds
        return until > now && until <= now + SwiftLimits.tokenSeconds + Int64(S3Limits.clockTolerance / 1000)
    }

    private func logIn(_ request: S3Request, _ record: inout RequestRecord) async throws(S3Error) -> S3Response {
        record.operation = "SwiftLogin"
        guard let login = request.fields["x-auth-user"] ?? request.fields["x-storage-user"], login.hasSuffix(":swift"),
            login.utf8.count <= 2 * S3FormatLimits.text,
            let secret = request.fields["x-auth-key"] ?? request.fields["x-storage-pass"]
        else { throw S3Error(.accessDenied, "Log in as NAME:swift, with a secret key of that user", status: 401) }
        let user = Name(String(login.dropLast(":swift".count)))
        // The key may be new.
        store.userDirectory.evict(user)
        for accessKey in try await store.userDirectory.user(user)?.keys ?? [] {
            guard let key = try await store.userDirectory.key(accessKey), key.user == user,
                key.secret.isSameSecret(as: secret)
            else {
                continue
            }
            record.user = user
            let token = Self.makeToken(
                accessKey, key.secret, until: store.clock.now().seconds + SwiftLimits.tokenSeconds)
            let url = "\(record.origin.scheme)://\(request.fields["host"] ?? "")" + SwiftPath.url(of: user)
            return S3Response(
                200,
                [
                    ("X-Storage-Url", url), ("X-Auth-Token", token), ("X-Storage-Token", token),
                    ("X-Auth-Token-Expires", "\(SwiftLimits.tokenSeconds)"),
                ])
        }
        throw Self.unauthorized
    }
}

extension S3Response {
    init(json value: JSONValue, status: Int = 200) {
        self.init(status, [("Content-Type", "application/json; charset=utf-8")], .bytes(value.bytes))
    }

    init(text: String, status: Int = 200) {
        self.init(status, [("Content-Type", "text/plain; charset=utf-8")], .bytes(Bytes(text)))
    }

    init(swift error: S3Error, isHead: Bool, isAnonymous: Bool) {
        let status = error.swiftStatus == 403 && isAnonymous ? 401 : error.swiftStatus
        self.init(text: isHead || status == 304 ? "" : error.description + "\n", status: status)
        fields +=
            error.fields.filter { !$0.0.hasPrefix("x-amz-") }.map { ($0, $0 == "ETag" ? $1.filter { $0 != "\"" } : $1) }
            + [("X-Content-Type-Options", "nosniff")]
        if status == 401 { fields.append(("WWW-Authenticate", "Swift realm=\"nacre\"")) }
    }
}

extension S3Error {
    var swiftStatus: Int {
        switch code {
        case .badDigest, .invalidDigest: 422
        case .quotaExceeded, .entityTooLarge: 413
        case .requestTimeout: 408
        default: status
        }
    }
}
