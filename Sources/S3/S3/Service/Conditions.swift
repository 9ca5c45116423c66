import S3Format
import Wire

/// A request's preconditions, from the headers that begin with `prefix`.
struct Conditions: Sendable {
    static let headers = ["if-match", "if-none-match", "if-modified-since", "if-unmodified-since"]

    private let ifMatch: String?
    private let ifNoneMatch: String?
    private let ifModifiedSince: S3Timestamp?
    private let ifUnmodifiedSince: S3Timestamp?

    /// The conditions of a read. A malformed date is ignored, as HTTP requires.
    init(_ fields: HeaderFields, prefix: String = "") {
        func list(_ name: String) -> String? {
            fields[prefix + name] == nil ? nil : fields.values(prefix + name).joined(separator: ",")
        }
        (ifMatch, ifNoneMatch) = (list("if-match"), list("if-none-match"))
        ifModifiedSince = fields["\(prefix)if-modified-since"].flatMap { S3Timestamp(header: $0) }
        ifUnmodifiedSince = fields["\(prefix)if-unmodified-since"].flatMap { S3Timestamp(header: $0) }
    }

    /// The conditions of a write. Unlike a read, it fails if a date cannot be parsed, or a condition is empty. An
    /// empty `If-Match` never holds.
    init(ofChange fields: HeaderFields, prefix: String = "") throws(S3Error) {
        self.init(fields, prefix: prefix)
        for name in ["\(prefix)if-modified-since", "\(prefix)if-unmodified-since"] {
            guard let text = fields[name], S3Timestamp(header: text) == nil else { continue }
            throw S3Error(.invalidArgument, "\(name) is not a date like 'Sun, 31 Jan 2027 12:00:00 GMT'")
        }
        guard ifNoneMatch != "" else {
            throw S3Error(.invalidArgument, "\(prefix)if-none-match is empty: give * or an ETag")
        }
    }

    var isEmpty: Bool { ifMatch == nil && ifNoneMatch == nil && ifModifiedSince == nil && ifUnmodifiedSince == nil }

    fileprivate static let failed = S3Error(
        .preconditionFailed, "At least one of the pre-conditions you specified did not hold")

    /// Whether the header is `*` or lists this ETag.
    fileprivate static func matchesETag(_ header: String, _ tag: EntityTag) -> Bool {
        header.split(separator: ",").contains { token in
            var token = token.drop { $0 == " " }
            if token.hasPrefix("W/") { token = token.dropFirst(2) }
            let text = token.filter { $0 != "\"" && $0 != " " }
            return text == "*" || text == tag.description
        }
    }

    /// Throws PreconditionFailed, or NotModified if a reader's copy is current.
    func check(_ entry: ObjectEntry, isRead: Bool = false) throws(S3Error) {
        let modified = Int64(entry.modified / 1000)
        if let ifMatch {
            guard Self.matchesETag(ifMatch, entry.tag) else { throw Self.failed }
        } else if let ifUnmodifiedSince, modified > ifUnmodifiedSince.seconds {
            throw Self.failed
        }
        let isUnchanged: Bool
        if let ifNoneMatch {
            isUnchanged = Self.matchesETag(ifNoneMatch, entry.tag)
        } else if let ifModifiedSince {
            isUnchanged = modified <= ifModifiedSince.seconds
        } else {
            isUnchanged = false
        }
        guard isUnchanged else { return }
        guard isRead else { throw Self.failed }
        var error = S3Error(.notModified, "Not Modified")
        error.fields = [
            ("ETag", "\"\(entry.tag)\""), ("Last-Modified", S3Timestamp(milliseconds: entry.modified).header),
        ]
        throw error
    }

    /// Whether the object matches the ETag or date in `If-Range`; true without that header.
    static func matchesIfRange(_ header: String?, _ entry: ObjectEntry) -> Bool {
        guard let header else { return true }
        if let date = S3Timestamp(header: header) { return date.seconds == Int64(entry.modified / 1000) }
        return header.filter { $0 != "\"" && $0 != " " } == entry.tag.description
    }

    /// Throws unless a write may replace `old`.
    func requireWriteAllowed(over old: ObjectEntry?) throws(S3Error) {
        if let old { return try check(old) }
        if ifMatch != nil { throw .noSuchKey }
    }
}

/// The preconditions of a delete. They always hold for a missing object.
struct RemovalConditions: Sendable {
    private let standard: Conditions
    private let modified: S3Timestamp?
    private let size: UInt64?

    /// Reads the conditions from a request's headers.
    init(_ fields: HeaderFields) throws(S3Error) {
        try self.init(
            try Conditions(ofChange: fields), modified: fields["x-amz-if-match-last-modified-time"],
            size: fields["x-amz-if-match-size"])
    }

    /// Reads the conditions of one object in a multi-object delete.
    init(_ object: XMLElement) throws(S3Error) {
        var fields = HeaderFields()
        if let tag = object["ETag"]?.text { fields.add("if-match", tag) }
        try self.init(Conditions(fields), modified: object["LastModifiedTime"]?.text, size: object["Size"]?.text)
    }

    private init(_ standard: Conditions, modified: String?, size: String?) throws(S3Error) {
        self.standard = standard
        self.modified = modified.flatMap { S3Timestamp(header: $0) }
        self.size = size.flatMap { UInt64($0) }
        // A malformed condition must not be ignored.
        guard (self.modified == nil) == (modified == nil), (self.size == nil) == (size == nil) else {
            throw S3Error(.invalidArgument, "The date or the size that the object is to have is not valid")
        }
    }

    var isEmpty: Bool { standard.isEmpty && modified == nil && size == nil }

    /// Throws PreconditionFailed unless the conditions hold.
    func check(_ entry: ObjectEntry) throws(S3Error) {
        try standard.check(entry)
        guard size ?? entry.size == entry.size,
            modified.map({ $0.seconds == Int64(entry.modified / 1000) }) ?? true
        else { throw Conditions.failed }
    }
}
