import S3Format
import Wire

/// The options of a request that a policy can test. They are parsed once, from S3, Swift or a form. Policies and
/// operations read the same value, so they cannot interpret a request differently.
struct RequestOptions: Sendable {
    /// An object, or one of its versions.
    struct Object: Equatable, Sendable, CustomStringConvertible {
        var bucket: Name
        var key: Name
        var version: VersionID?

        var description: String { "\(bucket)/\(key)" }
    }

    struct Listing: Sendable {
        var prefix: Name
        var delimiter: Name = ""
        var limit: Int?
    }

    enum Directive: String {
        case copy = "COPY"
        case replace = "REPLACE"
    }

    var version: VersionID?
    /// The source of a copy.
    var source: Object?
    var listing = Listing(prefix: "")
    /// True for the requests of an upload before its completion.
    private(set) var isUploadStep = false
    /// The name of the canned ACL.
    let acl: String?
    let storageClass: String?
    let metadataDirective: Directive?
    let tagDirective: Directive?
    let tags: [TagSet.Tag]?
    let lock: ObjectLock
    let bypassesGovernance: Bool
    /// The algorithm for encryption with the cluster's key.
    let encryption: String?
    /// The client's keys for the object, and for the source of a copy.
    let clientKey: ClientKey?
    let sourceKey: ClientKey?
    let ifMatch: String?
    let ifNoneMatch: String?

    /// An empty header counts as absent.
    init(_ fields: HeaderFields, from origin: RequestOrigin, at now: S3Timestamp) throws(S3Error) {
        var values: [String: String] = [:]
        for (name, value) in fields.all
        where Self.headers.contains(name) && (!value.isEmpty || name == S3Operation.copySource) {
            guard values.updateValue(value, forKey: name) ?? value == value else {
                throw S3Error(.invalidArgument, "The header \(name) has two different values")
            }
        }
        func directive(_ name: String) throws(S3Error) -> Directive? {
            guard let text = values[name] else { return nil }
            guard let directive = Directive(rawValue: text.uppercased()) else {
                throw S3Error(.invalidArgument, "\(name) is COPY or REPLACE")
            }
            return directive
        }
        source = try values[S3Operation.copySource].map(Object.init(header:))
        (acl, storageClass) = (values["x-amz-acl"]?.lowercased(), values["x-amz-storage-class"]?.uppercased())
        (metadataDirective, tagDirective) = (
            try directive("x-amz-metadata-directive"), try directive("x-amz-tagging-directive")
        )
        tags = try values["x-amz-tagging"].map(TagSet.parseTags(inHeader:))
        lock = try ObjectLock(values, at: now)
        bypassesGovernance = values["x-amz-bypass-governance-retention"]?.lowercased() == "true"
        encryption = values[Encryption.header]
        clientKey = ClientKey(ClientKey.ownHeaders, in: values, origin)
        sourceKey = ClientKey(ClientKey.sourceHeaders, in: values, origin)
        (ifMatch, ifNoneMatch) = (fields["if-match"], fields["if-none-match"] == "*" ? "*" : nil)
    }

    private static let headers = Set(
        [
            "x-amz-acl", "x-amz-bypass-governance-retention", "x-amz-metadata-directive",
            "x-amz-object-lock-legal-hold",
            "x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-storage-class", "x-amz-tagging",
            "x-amz-tagging-directive", S3Operation.copySource, Encryption.header,
        ] + ClientKey.ownHeaders + ClientKey.sourceHeaders)

    /// Adds the options in the query string of an S3 request.
    mutating func read(_ address: Address, for kind: S3Operation.Kind) throws(S3Error) {
        switch kind {
        case .onObject(.beginUpload, _), .onObject(.putPart, _), .onObject(.copyPart, _): isUploadStep = true
        case .onObject: version = try Self.parseVersionID(address["versionId"])
        case .onBucket(_, let action) where action.isListing:
            listing = Listing(
                prefix: try address.keyParameter("prefix"), delimiter: Name(address["delimiter"] ?? ""),
                limit: try address.numericParameter(action == .listBucketMultipartUploads ? "max-uploads" : "max-keys"))
        default: break
        }
    }

    /// Parses a version ID; nil if absent. An empty ID is an error, so that it cannot select the current version by
    /// accident.
    static func parseVersionID(_ text: String?) throws(S3Error) -> VersionID? {
        guard let text else { return nil }
        guard !text.isEmpty else { throw S3Error(.invalidArgument, "Version id cannot be the empty string") }
        guard let version = VersionID(text) else { throw S3Call.noSuchVersion }
        return version
    }
}

extension RequestOptions.Object {
    fileprivate init(header: String) throws(S3Error) {
        let invalid = S3Error(
            .invalidArgument, "Copy Source must mention the source bucket and key: sourcebucket/sourcekey")
        let parts = header.split(atByte: "?", maxSplits: 1, omittingEmptySubsequences: false)
        let resource = Resource(named: PercentCoding.decode(parts[0]) ?? "")
        guard let bucket = resource.bucket, let key = resource.key else { throw invalid }
        try key.checkKey()
        self.init(bucket: bucket, key: key)
        guard parts.count > 1, !parts[1].isEmpty else { return }
        guard let text = Name(String(parts[1])).dropping("versionId=") else { throw invalid }
        version = try RequestOptions.parseVersionID(text.text)
    }
}

extension ObjectLock {
    fileprivate init(_ headers: [String: String], at now: S3Timestamp) throws(S3Error) {
        self.init()
        let (mode, date) = (headers["x-amz-object-lock-mode"], headers["x-amz-object-lock-retain-until-date"])
        if mode != nil || date != nil {
            guard let mode = mode.flatMap(Retention.Mode.init), let date else {
                throw S3Error(.invalidArgument, "A retention needs a date, and the mode GOVERNANCE or COMPLIANCE")
            }
            retention = try Retention(mode, until: date, at: now)
        }
        let hold = headers["x-amz-object-lock-legal-hold"]?.uppercased() ?? "OFF"
        guard hold == "ON" || hold == "OFF" else { throw S3Error(.invalidArgument, "A legal hold is ON or OFF") }
        isHeld = hold == "ON"
    }
}

extension Retention {
    init(_ mode: Mode, until date: String, at now: S3Timestamp) throws(S3Error) {
        guard let until = S3Timestamp(iso: date), until > now,
            until.milliseconds - now.milliseconds <= S3Limits.maxRetention
        else {
            throw S3Error(
                .invalidArgument, "The retain until date must be within the next 100 years, as in 2099-01-31T12:00:00Z")
        }
        self.init(mode, until: until.milliseconds)
    }
}
