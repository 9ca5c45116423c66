import Wire

/// The parsed version 4 signature of a request. `SignatureV4` verifies it with the secret.
struct RequestSignature: Sendable {
    var accessKey: String
    /// `DAY/REGION/s3/aws4_request`.
    var scope: String
    /// The signed headers, in order.
    var names: [String]
    var signature: String
    /// The time of signing, as the client states it.
    var date: String
    /// The lifetime of a presigned URL in seconds; nil for a signature in a header.
    var lifetime: Int64?

    static let algorithm = SignatureV4.algorithm

    /// Parses a request's signature; nil if it has no version 4 signature.
    init?(of request: S3Request, _ address: Address) throws(S3Error) {
        if let header = request.fields["authorization"] {
            guard header.hasPrefix(Self.algorithm) else { return nil }
            try self.init(header: header.dropFirst(Self.algorithm.count), request)
        } else if address.has("X-Amz-Algorithm") {
            try self.init(address)
        } else {
            return nil
        }
    }

    private init(header: Substring, _ request: S3Request) throws(S3Error) {
        var parts: [String: String] = [:]
        for part in header.split(separator: ",") {
            let tokens = part.split(separator: "=", maxSplits: 1)
            guard tokens.count == 2 else { continue }
            parts[tokens[0].filter { $0 != " " }] = String(tokens[1].filter { $0 != " " })
        }
        guard let credential = parts["Credential"], let names = parts["SignedHeaders"],
            let signature = parts["Signature"]
        else {
            throw S3Error(
                .authorizationHeaderMalformed, "The authorization header needs Credential, SignedHeaders and Signature")
        }
        guard
            let date = request.fields["x-amz-date"]
                ?? request.fields["date"].flatMap({ S3Timestamp(signed: $0) ?? S3Timestamp(header: $0) })?.signed
        else {
            throw S3Error(.accessDenied, "AWS authentication requires a valid Date or x-amz-date header")
        }
        (accessKey, scope) = try Self.parseCredential(credential, .authorizationHeaderMalformed)
        (self.names, self.signature, self.date) = (names.split(separator: ";").map(String.init), signature, date)
    }

    private init(_ address: Address) throws(S3Error) {
        guard address["X-Amz-Algorithm"] == Self.algorithm, let credential = address["X-Amz-Credential"],
            let names = address["X-Amz-SignedHeaders"], let signature = address["X-Amz-Signature"],
            let date = address["X-Amz-Date"], let life = address["X-Amz-Expires"].flatMap({ Int64($0) })
        else {
            throw S3Error(
                .authorizationQueryParametersError,
                "Query-string authentication version 4 requires the X-Amz-Algorithm, X-Amz-Credential, X-Amz-Signature, "
                    + "X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters")
        }
        guard (1...S3Limits.presignedLifetime).contains(life) else {
            throw S3Error(
                .accessDenied,
                "X-Amz-Expires must be between 1 and \(S3Limits.presignedLifetime) seconds")
        }
        (accessKey, scope) = try Self.parseCredential(credential, .authorizationQueryParametersError)
        (self.names, self.signature, self.date) = (names.split(separator: ";").map(String.init), signature, date)
        self.lifetime = life
    }

    /// The access key and the scope. Any region is accepted: it is signed, but has no meaning here.
    static func parseCredential(_ credential: String, _ code: S3Error.Code) throws(S3Error) -> (String, String) {
        let parts = credential.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count >= 5, parts[parts.count - 2] == "s3", parts[parts.count - 1] == "aws4_request" else {
            throw S3Error(code, "The Credential is malformed; expecting \"<KEY>/YYYYMMDD/REGION/s3/aws4_request\"")
        }
        return (parts.dropLast(4).joined(separator: "/"), parts.suffix(4).joined(separator: "/"))
    }

    /// Throws if the signature has expired or the client's clock is wrong.
    func checkTime(_ now: S3Timestamp) throws(S3Error) {
        guard let made = S3Timestamp(signed: date) else {
            throw S3Error(.accessDenied, "AWS authentication requires a valid Date or x-amz-date header")
        }
        let age = now.seconds - made.seconds
        guard let lifetime else {
            guard abs(age) <= S3Limits.clockSkew else {
                throw S3Error(
                    .requestTimeTooSkewed, "The difference between the request time and the server's time is too large")
            }
            return
        }
        guard age <= lifetime else { throw S3Error(.accessDenied, "Request has expired") }
        guard age >= -S3Limits.clockSkew else { throw S3Error(.accessDenied, "Request is not valid yet") }
    }

    /// Throws if a header that affects the request is unsigned. A third party could have added it to make a presigned
    /// URL do something else.
    func requireSignedHeaders(_ fields: HeaderFields) throws(S3Error) {
        guard names.contains("host") else {
            throw S3Error(.accessDenied, "There were headers present in the request which were not signed: host")
        }
        for (name, _) in fields.all where name.hasPrefix("x-amz-") && name != "x-amz-content-sha256" {
            guard names.contains(name) else {
                throw S3Error(.accessDenied, "There were headers present in the request which were not signed: \(name)")
            }
        }
    }
}
