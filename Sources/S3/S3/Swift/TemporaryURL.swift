import S3Format
import SecureTransport
import Wire

/// A URL for one object, or for a prefix, that is signed with a key in the metadata of its account or container.
struct TemporaryURL {
    /// The suffixes of the metadata names that hold signing keys.
    static let keyNames = ["-meta-temp-url-key", "-meta-temp-url-key-2"]
    private static let invalid = S3Error(.accessDenied, "The temporary URL is wrong, or has expired", status: 401)
    private static let rights: [String: Set<KeyScope.Right>] = [
        "GET": [.read, .list], "HEAD": [.read, .list], "PUT": [.write], "POST": [.write], "DELETE": [.delete, .list],
    ]

    private let account: Name
    private let container: Name
    private let signature: Bytes
    private let rights: Set<KeyScope.Right>
    private let expires: Int64
    /// The strings to sign. The signature must match one of them.
    private let texts: [String]

    init(_ request: S3Request, _ address: Address, _ account: Name, _ resource: Resource) throws(S3Error) {
        let end = address["temp_url_expires"] ?? ""
        guard let container = resource.bucket, let key = resource.key, let rights = Self.rights[request.method],
            let signature = Bytes(hexadecimal: address["temp_url_sig"] ?? ""),
            let expires = Int64(end) ?? S3Timestamp(iso: end)?.seconds,
            key.utf8.starts(with: (address["temp_url_prefix"] ?? "").utf8)
        else { throw Self.invalid }
        // A manifest or a copy would give access to other objects.
        let isRead = rights.contains(.read)
        guard
            isRead
                || request.fields["x-object-manifest"] == nil && request.fields["x-copy-from"] == nil
                    && !address.has("multipart-manifest")
        else { throw S3Error(.invalidRequest, "A temporary URL cannot change manifests, or copy") }
        guard !address.has("temp_url_ip_range") else { throw .notImplemented("temp_url_ip_range") }
        (self.account, self.container, self.signature, self.rights, self.expires) = (
            account, container, signature, rights, expires
        )
        let path = "/v1/AUTH_\(account)/\(container)/" + (address["temp_url_prefix"] ?? key.text)
        let kind = address.has("temp_url_prefix") ? "prefix:" : ""
        let methods = request.method == "HEAD" ? ["HEAD", "GET", "PUT", "POST"] : [request.method]
        texts = methods.flatMap { method in
            [path, SwiftPath.prefix + path].map { "\(method)\n\(expires)\n\(kind)\($0)" }
        }
    }

    /// Verifies the URL, and returns the account's user with only the rights that the method needs. A container's key
    /// is valid for that container only.
    func authenticate(in store: S3Store) async throws(S3Error) -> Caller {
        guard expires >= store.clock.now().seconds, account.utf8.count <= S3FormatLimits.text else {
            throw Self.invalid
        }
        if isSigned(by: try await store.userDirectory.metadata(of: account)) {
            return Caller(user: account, scope: KeyScope(bucket: nil, rights: rights))
        }
        guard let bucket = try? await store.catalog.bucket(container), bucket.record.owner == account,
            isSigned(by: bucket.settings.documents[.metadata])
        else { throw Self.invalid }
        return Caller(user: account, scope: KeyScope(bucket: container, rights: rights))
    }

    private func isSigned(by metadata: Bytes?) -> Bool {
        let keys = SwiftMetadata(metadata).secrets.map { Bytes($0) }
        return keys.contains { key in
            texts.contains {
                Digest.hmac(Bytes($0), key: key, signature.count == 20 ? .sha1 : .sha256).isSameSecret(as: signature)
            }
        }
    }
}
