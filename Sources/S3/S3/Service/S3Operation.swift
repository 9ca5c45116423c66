/// An S3 operation. A request is refused if it has an unsupported query parameter or header that could change the
/// request's meaning.
final class S3Operation: Sendable {
    enum Kind: Sendable {
        /// These check their permissions for each bucket or object.
        case listBuckets, createBucket, deleteObjects
        case onBucket(OnBucket, S3Action)
        case onObject(OnObject, S3Action)
    }

    enum OnBucket: Sendable {
        case head, delete, list, listVersions, listUploads, getACL, putACL, getVersioning, putVersioning
        case getLocation, getPolicyStatus
        case getSetting(BucketSettings.Setting)
        case putSetting(BucketSettings.Setting)
        case deleteSetting(BucketSettings.Setting)
        /// An unimplemented setting, which always reads as not configured.
        case getFixed(String)
        case putFixed(String)
        case deleteFixed
    }

    enum OnObject: Sendable {
        case get, put, copy, delete, getAttributes, getACL, putACL
        case getTags, putTags, deleteTags, getRetention, putRetention, getHold, putHold
        case beginUpload, putPart, copyPart, completeUpload, abortUpload, listParts
    }

    private struct Route: Hashable {
        var method: String
        var hasBucket: Bool
        var hasKey: Bool
    }

    /// Its name in metrics and in the access log.
    let name: String
    let kind: Kind
    private let route: Route
    /// The query parameter that selects the operation; nil for the default operation of its method.
    private let selector: String?
    private let parameters: Set<String>
    private let headers: Set<String>
    private let isCopy: Bool

    init(
        _ name: String, _ kind: Kind, _ method: String, _ selector: String? = nil, parameters: [String] = [],
        headers: [String] = []
    ) {
        (self.name, self.kind, self.selector) = (name, kind, selector)
        (self.parameters, self.headers, isCopy) = (Set(parameters), Set(headers), headers.contains(Self.copySource))
        route =
            switch kind {
            case .listBuckets: Route(method: method, hasBucket: false, hasKey: false)
            case .createBucket, .deleteObjects, .onBucket: Route(method: method, hasBucket: true, hasKey: false)
            case .onObject: Route(method: method, hasBucket: true, hasKey: true)
            }
    }

    private var isRead: Bool { route.method == "GET" || route.method == "HEAD" }

    private static let routes = Dictionary(grouping: table, by: \.route)

    /// Includes the selectors of unimplemented S3 reads. A selector applies whatever its value is.
    private static let selectors = Set(table.compactMap(\.selector)).union([
        "analytics", "annotation", "intelligent-tiering", "inventory", "metrics", "session",
        "torrent",
    ])
    /// Parameters that a read may have without a value. Download links often have `download`.
    private static let parameters = Set(table.flatMap(\.parameters) + ["download"])
    private static let signatureParameters: Set<String> = ["AWSAccessKeyId", "Expires", "Signature"]

    /// Headers that every operation accepts. An operation that does not use one of them can safely ignore it.
    private static let commonHeaders: Set<String> = [
        "x-amz-api-version", "x-amz-bypass-governance-retention", "x-amz-checksum-mode", "x-amz-content-sha256",
        "x-amz-date", "x-amz-decoded-content-length", "x-amz-expected-bucket-owner", "x-amz-mfa",
        "x-amz-optional-object-attributes", "x-amz-request-payer", "x-amz-security-token", "x-amz-te",
        "x-amz-user-agent",
    ]
    private static let commonPrefixes = [S3Call.metadataPrefix, "x-amz-sdk-"]

    /// Header values, in lower case, that request the default behaviour.
    private static let defaults: [String: Set<String>] = [
        "x-amz-acl": ["private", "bucket-owner-full-control", "bucket-owner-read"],
        "x-amz-bucket-namespace": ["global"],
        "x-amz-bucket-object-lock-enabled": ["false"],
        "x-amz-metadata-directive": ["copy"],
        "x-amz-object-annotation-directive": ["copy", "exclude"],
        "x-amz-object-lock-legal-hold": ["off"],
        "x-amz-transition-default-minimum-object-size": ["all_storage_classes_128k"],
        "x-amz-confirm-remove-self-bucket-access": ["false"],
        "x-amz-object-ownership": ["bucketownerenforced"],
        "x-amz-server-side-encryption-bucket-key-enabled": ["false"],
        "x-amz-storage-class": ["standard"],
        "x-amz-tagging-directive": ["copy"],
    ]

    // MARK: Requests

    /// True for a header that is empty or requests the default. An empty copy source does not count: ignoring it would
    /// replace the object with an empty one.
    static func isDefaultHeader(_ name: String, _ value: String) -> Bool {
        guard name.hasPrefix("x-amz-"), !name.hasPrefix(S3Call.metadataPrefix), name != copySource,
            !name.hasPrefix("x-amz-if-match"), !name.hasPrefix("x-amz-copy-source-if-")
        else { return false }
        return value.isEmpty || defaults[name]?.contains(value.lowercased()) == true
    }

    /// Finds a request's operation. Headers for which `isDefaultHeader` is true must have been removed.
    static func find(_ request: S3Request, _ address: Address, on resource: Resource) throws(S3Error) -> S3Operation {
        let route = Route(
            method: request.method, hasBucket: resource.bucket != nil,
            hasKey: resource.bucket != nil && resource.key != nil)
        let rows = routes[route] ?? []
        let selected = rows.filter { $0.selector.map(address.has) ?? false }
        let candidates = selected.isEmpty ? rows.filter { $0.selector == nil } : selected
        let isCopy = request.fields[Self.copySource] != nil
        guard let row = candidates.first(where: { $0.isCopy == isCopy }) ?? candidates.first else {
            if let parameter = address.query.first(where: { !Self.isCommonParameter($0.name) }) {
                throw .notImplemented("\(request.method) with ?\(parameter.name)")
            }
            throw S3Error(.methodNotAllowed, "The specified method is not allowed against this resource.")
        }
        for (parameter, value) in address.query where !Self.accepts(parameter, value, in: row) {
            guard parameter != "partNumber" else {
                throw S3Error(.invalidArgument, "A part needs the uploadId of its upload")
            }
            throw .notImplemented("\(request.method) with ?\(parameter)")
        }
        for (name, _) in request.fields.all where !Self.accepts(header: name, in: row) {
            throw .notImplemented("The header \(name)")
        }
        return row
    }

    /// S3 ignores parameters that begin with `x-`. Those with `x-amz-` are checked as headers.
    private static func isCommonParameter(_ parameter: String) -> Bool {
        parameter.hasPrefix("x-") || parameter.hasPrefix("X-") || signatureParameters.contains(parameter)
            || Address.isHeader(parameter)
    }

    private static func accepts(_ parameter: String, _ value: String, in row: S3Operation) -> Bool {
        if parameter == row.selector || row.parameters.contains(parameter) || isCommonParameter(parameter) {
            return true
        }
        guard row.isRead, !selectors.contains(parameter) else { return false }
        // S3 selects operations by parameters without a value. Links may carry unknown parameters, for example to
        // bypass caches.
        return !value.isEmpty || parameters.contains(parameter) || parameter.first?.isLetter != true
    }

    private static func accepts(header name: String, in row: S3Operation) -> Bool {
        if row.headers.contains(name) { return true }
        if name.hasPrefix("x-amz-") {
            return commonHeaders.contains(name) || commonPrefixes.contains(where: name.hasPrefix)
        }
        // A read may ignore cache validators, because a full response is always valid.
        if row.isRead { return name != "if-match" && name != "if-unmodified-since" }
        return name != "content-range" && !Conditions.headers.contains(name)
    }
}
