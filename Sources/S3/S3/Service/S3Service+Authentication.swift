import S3Format
import Wire

/// Finds out who sends a request.
extension S3Service {
    func anonymousCaller() async throws(S3Error) -> Caller {
        guard await store.allowsAnonymous else { throw .denied }
        return Caller()
    }

    static let wrongSignature = S3Error(
        .signatureDoesNotMatch,
        "The request signature we calculated does not match the signature you provided. Check your key and signing method."
    )

    func requireKeyRecord(_ accessKey: String) async throws(S3Error) -> KeyRecord {
        guard let key = try await store.userDirectory.key(accessKey) else {
            throw S3Error(.invalidAccessKeyID, "The AWS Access Key Id you provided does not exist in our records.")
        }
        return key
    }

    /// Returns the request's caller, and the seed for the chunk signatures of its body.
    func authenticate(
        _ request: S3Request, _ address: Address, _ bucketOfHost: Name?
    ) async throws(S3Error) -> (Caller, ChunkDecoder.Signatures?) {
        guard let signature = try RequestSignature(of: request, address) else {
            guard let old = SignatureV2(of: request, address) else {
                guard !request.isSigned(address) else { throw .denied }
                return (try await anonymousCaller(), nil)
            }
            try old.checkTime(request, store.clock.now())
            let key = try await requireKeyRecord(old.accessKey)
            guard old.isValid(for: request, address, secret: key.secret, bucketOfHost: bucketOfHost) else {
                throw Self.wrongSignature
            }
            return (Caller(key), nil)
        }
        try signature.checkTime(store.clock.now())
        try signature.requireSignedHeaders(request.fields)
        let key = try await requireKeyRecord(signature.accessKey)
        let signer = SignatureV4(secret: key.secret, date: signature.date, scope: signature.scope)
        var contents = request.fields.values("x-amz-content-sha256").prefix(1)
        // Some SDKs include the declared payload hash in a presigned URL's signature, and others do not.
        if signature.lifetime != nil {
            contents += address.headers.values("x-amz-content-sha256").prefix(1) + ["UNSIGNED-PAYLOAD"]
        }
        guard !contents.isEmpty else {
            throw S3Error(.invalidRequest, "Missing required header for this request: x-amz-content-sha256")
        }
        for content in contents {
            let expected = signer.signature(of: request, address, names: signature.names, content: content)
            if expected.isSameSecret(as: signature.signature) {
                return (Caller(key), ChunkDecoder.Signatures(by: signer, previous: expected))
            }
        }
        throw Self.wrongSignature
    }
}

extension S3Request {
    /// Whether the request has a signature of S3, valid or not.
    func isSigned(_ address: Address) -> Bool {
        fields["authorization"] != nil || address.has("X-Amz-Algorithm") || address.has("Signature")
    }
}
