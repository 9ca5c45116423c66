import Wire

/// Headers, or their equivalents from a query or trailer.
public struct HeaderFields: Sendable {
    /// Names in lower case.
    public private(set) var all: [(name: String, value: String)] = []

    public init() {}

    public mutating func add(_ name: String, _ value: String) {
        all.append((name.utf8.contains { (0x41...0x5a).contains($0) } ? name.lowercased() : name, value))
    }

    /// The first value of a header. `name` must be in lower case.
    public subscript(name: String) -> String? { all.first { $0.name == name }?.value }

    func values(_ name: String) -> [String] { all.filter { $0.name == name }.map(\.value) }

    func removing(where isRemoved: (_ name: String, _ value: String) -> Bool) -> HeaderFields {
        var fields = self
        fields.all.removeAll { isRemoved($0.name, $0.value) }
        return fields
    }
}

/// A request without its body.
public struct S3Request: Sendable {
    /// Such as `GET`.
    public var method: String
    /// The path and query, still encoded.
    public var target: String
    public var fields: HeaderFields
    /// Whether the request arrived encrypted.
    public var isEncrypted = false
    /// Such as `1.3`.
    public var tlsVersion: String?
    /// The IP address of the other end of the connection.
    public var peer = ""

    public init(method: String, target: String, fields: HeaderFields) {
        (self.method, self.target, self.fields) = (method, target, fields)
    }

    /// The request in origin form: without the scheme and host that proxy clients put before the path.
    var inOriginForm: S3Request {
        guard !target.hasPrefix("/"), let scheme = ["http://", "https://"].first(where: target.lowercased().hasPrefix)
        else { return self }
        var request = self
        let host = target.dropFirst(scheme.count).prefix { $0 != "/" && $0 != "?" }
        let rest = target[host.endIndex...]
        request.target = rest.hasPrefix("/") ? String(rest) : "/\(rest)"
        if fields["host"] == nil { request.fields.add("host", String(host)) }
        return request
    }

    /// The headers, including those passed as query parameters. A checksum in a presigned URL is left out, because SDKs
    /// add it before they know the body.
    func fields(with address: Address) throws(S3Error) -> HeaderFields {
        var all = fields
        for (name, value) in address.headers.all {
            let isChecksum = name.hasPrefix("x-amz-checksum-") && !Self.checksumHeaders.contains(name)
            if isChecksum || name == "x-amz-content-sha256" && value == "UNSIGNED-PAYLOAD" { continue }
            if fields[name] == nil {
                all.add(name, value)
            } else if !fields.values(name).contains(value), name.hasPrefix("x-amz-"), name != "x-amz-date" {
                throw S3Error(.invalidArgument, "The query and the headers have different values for \(name)")
            }
        }
        return all
    }

    private static let checksumHeaders = ["x-amz-checksum-algorithm", "x-amz-checksum-mode", "x-amz-checksum-type"]
}

/// The path and the query of a request, decoded.
package struct Address: Sendable {
    /// Includes the leading slash.
    var path: String
    /// In their original order. Parameters without a value have an empty one.
    var query: [(name: String, value: String)]

    init(path: String, query: [(name: String, value: String)] = []) { (self.path, self.query) = (path, query) }

    /// Throws if the target is not correctly percent-encoded.
    package init(_ target: String) throws(S3Error) {
        let parts = target.split(atByte: "?", maxSplits: 1, omittingEmptySubsequences: false)
        guard let path = PercentCoding.decode(parts[0]), path.utf8.first == UInt8(ascii: "/"), !path.utf8.contains(0)
        else { throw S3Error(.invalidURI, "The path is not percent-encoded UTF-8") }
        self.path = path
        query = []
        guard parts.count > 1 else { return }
        for item in parts[1].split(atByte: "&") {
            let tokens = item.split(atByte: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = PercentCoding.decode(tokens[0], plusIsSpace: true),
                let value = PercentCoding.decode(tokens.count > 1 ? tokens[1] : "", plusIsSpace: true)
            else { throw S3Error(.invalidURI, "The query is not percent-encoded UTF-8") }
            query.append((name, value))
        }
    }

    subscript(name: String) -> String? { query.first { $0.name == name }?.value }
    func has(_ name: String) -> Bool { query.contains { $0.name == name } }

    /// The query parameters that act as headers.
    var headers: HeaderFields {
        var fields = HeaderFields()
        for (parameter, value) in query where Self.isHeader(parameter) { fields.add(parameter, value) }
        return fields
    }

    /// SDKs move these headers into the query of a presigned URL. `Expires` belongs to the signature there.
    static func isHeader(_ parameter: String) -> Bool {
        let name = parameter.lowercased()
        if name.hasPrefix("x-amz-") { return !ofSignature.contains(name) }
        return name == "content-md5" || name != "expires" && S3Call.storedHeaders.contains(name)
    }

    private static let ofSignature: Set<String> = [
        "x-amz-algorithm", "x-amz-credential", "x-amz-expires", "x-amz-signature", "x-amz-signedheaders",
    ]

    /// A numeric limit or start position of a listing; nil if absent.
    func numericParameter(_ name: String) throws(S3Error) -> Int? {
        guard let text = self[name], !text.isEmpty else { return nil }
        guard let count = Int32(text), count >= 0 else {
            throw S3Error(.invalidArgument, "Argument \(name) must be an integer between 0 and \(Int32.max)")
        }
        return Int(count)
    }

    /// A parameter that is an object name or a prefix of one; empty if absent. Throws KeyTooLongError.
    func keyParameter(_ name: String) throws(S3Error) -> Name {
        let key = Name(self[name] ?? "")
        try key.checkKeyLength()
        return key
    }
}

extension Name {
    /// Throws KeyTooLongError if the name is too long. Call it before any request to the cluster, because OSDs reject
    /// such names.
    func checkKeyLength() throws(S3Error) {
        guard utf8.count <= S3Limits.maxKeyBytes else { throw S3Error(.keyTooLong, "Your key is too long") }
    }

    /// Throws if the name is too long or contains NUL, which terminates names in the omap keys of versions.
    func checkKey() throws(S3Error) {
        try checkKeyLength()
        guard !utf8.contains(0) else { throw S3Error(.invalidArgument, "A key cannot contain a NUL character") }
    }
}

/// The bucket and object that a request addresses.
struct Resource: Hashable, Sendable {
    /// Nil for the service itself.
    var bucket: Name?
    /// Nil for a bucket.
    var key: Name?

    init(_ bucket: Name?, _ key: Name?) { (self.bucket, self.key) = (bucket, key) }

    /// Parses `BUCKET/KEY`, with or without a leading slash.
    init(named path: String) {
        self.init(path: path.utf8.first == UInt8(ascii: "/") ? path : "/" + path, bucketOfHost: nil)
    }

    /// Parses a path: first the bucket, unless the host name gave it, then the object.
    init(path: String, bucketOfHost: Name?) {
        let path = path.utf8.dropFirst()
        if let bucketOfHost {
            bucket = bucketOfHost
            key = path.isEmpty ? nil : Name(String(Substring(path)))
            return
        }
        let end = path.firstIndex(of: UInt8(ascii: "/")) ?? path.endIndex
        let rest = path[end...].dropFirst()
        bucket = end == path.startIndex ? nil : Name(String(Substring(path[..<end])))
        key = rest.isEmpty ? nil : Name(String(Substring(rest)))
    }
}
