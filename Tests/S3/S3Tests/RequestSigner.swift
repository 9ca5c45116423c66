import S3
import Wire

/// Signs requests as clients do.
enum RequestSigner {
    static let scope = "us-east-1/s3/aws4_request"

    static func sign(_ request: inout S3Request, _ key: S3Users.User.Key, at now: S3Timestamp, content: String) {
        let date = now.signed
        let scope = "\(date.prefix(8))/\(scope)"
        request.fields.add("x-amz-date", date)
        if request.fields["x-amz-content-sha256"] == nil { request.fields.add("x-amz-content-sha256", content) }
        let names = Set(request.fields.all.map(\.name)).filter { $0 == "host" || $0.hasPrefix("x-amz-") }.sorted()
        let signer = SignatureV4(secret: key.secret, date: date, scope: scope)
        guard let address = try? Address(request.target) else { return }
        let signature = signer.signature(of: request, address, names: names, content: content)
        request.fields.add(
            "authorization",
            "AWS4-HMAC-SHA256 Credential=\(key.access)/\(scope),SignedHeaders=\(names.joined(separator: ";")),"
                + "Signature=\(signature)")
    }
}
