import Authentication
import S3Format
import Wire

/// An authenticated Swift request. It runs through an `S3Call`, so that the same permissions, versions, locks and
/// quotas apply.
struct SwiftCall: Sendable {
    /// The same request, with its headers translated to those of S3.
    let call: S3Call
    let request: S3Request
    let query: Address
    let account: Name

    static let metadataPrefix = "x-object-meta-"
    static let verbs = ["GET": "Get", "HEAD": "Head", "PUT": "Put", "POST": "Post", "DELETE": "Delete", "COPY": "Copy"]
    static let wrongMethod = S3Error(.methodNotAllowed, "The method is not allowed for this resource.")
    private static let sharedHeaders = Set(
        S3Call.storedHeaders + Conditions.headers + [
            "content-length", "content-md5", "transfer-encoding", "range", "if-range",
        ])
    private static let unsupportedHeaders: Set<String> = [
        "x-account-access-control", "x-container-sync-key", "x-container-sync-to", "x-container-write",
        "x-history-location",
        "x-symlink-target", "x-versions-enabled", "x-versions-location", "content-range", "x-if-delete-at",
    ]

    var store: S3Store { call.store }

    init(
        _ request: S3Request, _ query: Address, _ account: Name, _ resource: Resource, _ body: any ContentSource,
        _ caller: Caller,
        _ origin: RequestOrigin, _ store: S3Store
    ) throws(S3Error) {
        try SwiftQuery.check(query, of: request.method, on: resource)
        let isOnOneObject = resource.key != nil && query["multipart-manifest"] != "delete"
        var translated = S3Request(method: request.method, target: request.target, fields: HeaderFields())
        translated.fields.add("x-amz-expected-bucket-owner", account.text)
        for (name, value) in request.fields.all where !value.isEmpty || Self.isCondition(name) {
            let isOtherAccount =
                ["x-copy-from-account", "destination-account"].contains(name)
                && PercentCoding.decode(value) != "AUTH_\(account)"
            let isOtherPolicy = name == "x-storage-policy" && value.lowercased() != SwiftLimits.policy
            guard !name.hasPrefix("x-amz-"), !Self.unsupportedHeaders.contains(name), !isOtherAccount, !isOtherPolicy
            else {
                throw .notImplemented("The header \(name)")
            }
            // A condition is about one object.
            guard !Self.isCondition(name) || ["GET", "HEAD"].contains(request.method) || isOnOneObject else {
                throw .notImplemented("The header \(name) in a change of several objects, a container or an account")
            }
            if let suffix = Name(name).dropping(Self.metadataPrefix) {
                guard !suffix.isEmpty else { throw S3Error(.invalidArgument, "Metadata needs a name") }
                translated.fields.add(S3Call.metadataPrefix + suffix.text, value)
            } else if name == "etag", request.method == "PUT", query["multipart-manifest"] != "put",
                request.fields["x-copy-from"] == nil
            {
                translated.fields.add("content-md5", Base64.encode(Self.digest(in: value) ?? .empty))
            } else if Self.sharedHeaders.contains(name) {
                translated.fields.add(name, value)
            }
        }
        guard Set(translated.fields.values("content-md5")).count <= 1 else {
            throw S3Error(.badDigest, "The ETag and Content-MD5 differ")
        }
        var options = try RequestOptions(translated.fields, from: origin, at: store.clock.now())
        if let container = resource.bucket, let key = resource.key {
            if request.method == "COPY" { options.source = .init(bucket: container, key: key) }
            if request.method == "PUT" { options.source = try request.fields["x-copy-from"].map(Self.parseObjectPath) }
        }
        (self.request, self.query, self.account) = (request, query, account)
        call = S3Call(
            store: store, request: translated, address: Address(path: query.path), options: options, origin: origin,
            caller: caller,
            body: try RequestBody(body, of: translated, .whole(nil), nil))
    }

    /// A condition counts even if it is empty. Otherwise a script's unset variable would remove the protection.
    private static func isCondition(_ name: String) -> Bool {
        Conditions.headers.contains(name) || name == "x-if-delete-at"
    }

    static func digest(in tag: String) -> Bytes? { Bytes(hexadecimal: tag.filter { $0 != "\"" }) }

    /// Whether the caller has all rights of the account's user.
    var isOwner: Bool { call.caller.user == account && call.caller.scope == nil }

    func handle(_ resource: Resource) async throws(S3Error) -> S3Response {
        if query.has("bulk-delete"), resource.key == nil, ["POST", "DELETE"].contains(request.method) {
            return try await deleteInBulk(in: resource.bucket)
        }
        guard let container = resource.bucket else {
            guard call.caller.user == account else { throw .denied }
            switch request.method {
            case "GET", "HEAD": return try await showAccount()
            case "POST": return try await changeAccount()
            default: throw Self.wrongMethod
            }
        }
        guard let key = resource.key else {
            switch request.method {
            case "GET", "HEAD": return try await showContainer(container)
            case "PUT": return try await createContainer(container)
            case "POST":
                try await updateContainer(try await call.lookUpBucket(container, for: Access(.headBucket)))
                return S3Response(204)
            case "DELETE": try await remove(resource)
            default: throw Self.wrongMethod
            }
            return S3Response(204)
        }
        switch request.method {
        case "GET", "HEAD":
            return try await get(key, in: try await call.lookUpBucket(container, for: Access(.getObject, key)))
        case "PUT":
            if let source = call.options.source {
                return try await copy(source, to: .init(bucket: container, key: key))
            }
            return try await put(key, in: try await call.lookUpBucket(container, for: Access(.putObject, key)))
        case "COPY":
            return try await copy(
                .init(bucket: container, key: key), to: try Self.parseObjectPath(request.fields["destination"] ?? ""))
        case "POST":
            return try await replaceMetadata(
                key, in: try await call.lookUpBucket(container, for: Access(.putObject, key)))
        default:
            if query["multipart-manifest"] == "delete" { return try await deleteWithSegments(key, in: container) }
            try await remove(resource)
            return S3Response(204)
        }
    }

    /// Parses `CONTAINER/OBJECT` from a header.
    private static func parseObjectPath(_ header: String) throws(S3Error) -> RequestOptions.Object {
        let resource = Resource(named: PercentCoding.decode(header) ?? "")
        guard let container = resource.bucket, let key = resource.key else {
            throw S3Error(.preconditionFailed, "A copy needs its other object as CONTAINER/OBJECT")
        }
        try key.checkKey()
        return .init(bucket: container, key: key)
    }

    /// Removes an object or a container. Unlike in S3, a missing object is an error.
    func remove(_ resource: Resource) async throws(S3Error) {
        guard let key = resource.key else {
            return try await store.remove(
                try await call.lookUpBucket(resource.bucket ?? "", for: Access(.deleteBucket)))
        }
        try key.checkKey()
        let access = Access(.deleteObject, key)
        let bucket = try await call.lookUpBucket(resource.bucket ?? "", for: access)
        _ = try await call.readAuthorizedObject(access, in: bucket)
        _ = try await call.remove(access, in: bucket, try RemovalConditions(call.request.fields))
    }

    static func timestampHeader(_ milliseconds: UInt64) -> (name: String, value: String) {
        ("X-Timestamp", "\(milliseconds / 1000)." + String(100_000 + milliseconds % 1000 * 100).dropFirst())
    }

    /// A time in listings.
    static func formatListingDate(_ milliseconds: UInt64) -> String {
        S3Timestamp(milliseconds: milliseconds).text.dropLast() + "000"
    }
}
