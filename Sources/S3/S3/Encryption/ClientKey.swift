import Authentication
import SecureTransport
import Wire

/// The encryption key that a client sends with its request (SSE-C). Policy conditions can test the algorithm even if
/// the key is invalid.
struct ClientKey: Sendable {
    let algorithm: String?
    let secret: Result<Bytes, S3Error>

    /// The headers for the algorithm, the key and its MD5.
    static let (ownHeaders, sourceHeaders) = (headers("x-amz-"), headers("x-amz-copy-source-"))

    private static func headers(_ prefix: String) -> [String] {
        ["algorithm", "key", "key-md5"].map { "\(prefix)server-side-encryption-customer-\($0)" }
    }

    /// Nil if the request has none of these headers.
    init?(_ names: [String], in fields: [String: String], _ origin: RequestOrigin) {
        guard names.contains(where: { fields[$0] != nil }) else { return nil }
        algorithm = fields[names[0]]
        secret = Result { () throws(S3Error) in try Self.secret(names, in: fields, origin) }
    }

    private static func secret(_ names: [String], in fields: [String: String], _ origin: RequestOrigin) throws(S3Error)
        -> Bytes
    {
        guard let stated = fields[names[0]], let text = fields[names[1]], let digest = fields[names[2]] else {
            throw S3Error(.invalidArgument, "Encryption with your own key needs \(names.joined(separator: ", "))")
        }
        guard stated == Encryption.algorithm else {
            throw S3Error(.invalidEncryptionAlgorithmError, "The encryption algorithm must be \(Encryption.algorithm)")
        }
        guard let key = Base64.decode(text), key.count == AESGCM.keySize else {
            throw S3Error(.invalidArgument, "The encryption key must be \(AESGCM.keySize) bytes in Base64")
        }
        guard Base64.decode(digest) == Digest.of(key, .md5) else {
            throw S3Error(
                .invalidArgument, "The calculated MD5 hash of the key did not match the hash that was provided.")
        }
        guard origin.mayCarryKeys else {
            throw S3Error(
                .invalidRequest, "A request with an encryption key must use HTTPS, or come through a --trusted-proxy")
        }
        return key
    }
}
