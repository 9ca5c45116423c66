import Authentication
import SecureTransport
import Wire

/// A version 2 signature, as old clients make it. It covers the method, a few headers and the resource, but not the
/// body.
struct SignatureV2: Sendable {
    let accessKey: String
    private let signature: String
    /// The expiry of a presigned URL, in seconds since 1970; nil for a signature in a header.
    private let end: String?

    /// Parses a request's signature; nil if it has no version 2 signature.
    init?(of request: S3Request, _ address: Address) {
        if let header = request.fields["authorization"] {
            guard header.hasPrefix("AWS "), let colon = header.lastIndex(of: ":") else { return nil }
            accessKey = String(header[..<colon].dropFirst(4).drop { $0 == " " })
            signature = header[header.index(after: colon)...].filter { $0 != " " }
            end = nil
        } else if let key = address["AWSAccessKeyId"], let signature = address["Signature"],
            let end = address["Expires"]
        {
            (accessKey, self.signature, self.end) = (key, signature, end)
        } else {
            return nil
        }
    }

    /// The query parameters that are part of the signed resource.
    private static let subresources: Set<String> = [
        "accelerate", "acl", "analytics", "cors", "defaultObjectAcl", "delete", "inventory", "lifecycle", "location",
        "logging", "metrics", "notification", "object-lock", "partNumber", "policy", "replication", "requestPayment",
        "response-cache-control", "response-content-disposition", "response-content-encoding",
        "response-content-language", "response-content-type", "response-expires", "restore", "select", "select-type",
        "storageClass", "tagging", "torrent", "uploadId", "uploads", "versionId", "versioning", "versions", "website",
    ]

    private static let unsignedSelectors = [
        "encryption", "legal-hold", "ownershipControls", "policyStatus", "publicAccessBlock", "retention",
    ]

    /// Throws if the signature has expired or the client's clock is wrong.
    func checkTime(_ request: S3Request, _ now: S3Timestamp) throws(S3Error) {
        if let end {
            guard let end = Int64(end), end >= now.seconds else { throw S3Error(.accessDenied, "Request has expired") }
            return
        }
        let date = request.fields["x-amz-date"] ?? request.fields["date"]
        guard let made = date.flatMap({ S3Timestamp(header: $0) ?? S3Timestamp(signed: $0) }) else {
            throw S3Error(.accessDenied, "AWS authentication requires a valid Date or x-amz-date header")
        }
        guard abs(now.seconds - made.seconds) <= S3Limits.clockSkew else {
            throw S3Error(
                .requestTimeTooSkewed, "The difference between the request time and the server's time is too large")
        }
    }

    /// Whether the signature was made with `secret`. `bucketOfHost` is the bucket in the host name.
    func isValid(for request: S3Request, _ address: Address, secret: String, bucketOfHost: Name?) -> Bool {
        var fields = request.fields
        for (name, value) in address.headers.all where request.fields[name] == nil { fields.add(name, value) }
        let date = end ?? (fields["x-amz-date"] == nil ? fields["date"] ?? "" : "")
        var text = "\(request.method)\n\(fields["content-md5"] ?? "")\n\(fields["content-type"] ?? "")\n\(date)\n"
        for name in Set(fields.all.map(\.name)).filter({ $0.hasPrefix("x-amz-") }).sorted() {
            text += "\(name):\(fields.values(name).joined(separator: ","))\n"
        }
        let path = (bucketOfHost.map { "/\($0)" } ?? "") + request.target.prefix { $0 != "?" }
        let signed = address.query.filter { Self.subresources.contains($0.name) }
        // The holder of a presigned URL could add these, because they are not signed.
        guard end == nil || !Self.unsignedSelectors.contains(where: address.has) else { return false }
        // The signed text has decoded values, so a value with `&` could stand for several parameters.
        guard signed.allSatisfy({ $0.name.hasPrefix("response-") || !$0.value.contains("&") }) else { return false }
        let parameters = signed.sorted { $0.name < $1.name }
            .map { $0.value.isEmpty ? $0.name : "\($0.name)=\($0.value)" }
        let query = parameters.isEmpty ? "" : "?" + parameters.joined(separator: "&")
        // boto3 requests `/bucket` but signs the equivalent `/bucket/`.
        let paths = path.dropFirst().contains("/") ? [path] : [path, path + "/"]
        return paths.contains { path in
            let expected = Base64.encode(Digest.hmac(Bytes(text + path + query), key: Bytes(secret), .sha1))
            return expected.isSameSecret(as: signature)
        }
    }
}
