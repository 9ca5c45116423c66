import S3Format
import SecureTransport
import Wire

/// The encryption that a request asks for.
enum Encryption: Sendable {
    /// SSE-S3: a master key wraps the object's key.
    case cluster
    /// SSE-C: the client's key wraps it.
    case client(Bytes)

    static let header = "x-amz-server-side-encryption"
    static let algorithm = "AES256"

    /// The encryption of a new object; nil if the request names none.
    init?(_ options: RequestOptions, hasKMSKeyID: Bool) throws(S3Error) {
        let (method, key) = (options.encryption, try options.clientKey?.secret.get())
        guard method == nil || key == nil else {
            throw S3Error(.invalidArgument, "\(Self.header) does not go with your own encryption key")
        }
        guard method?.hasPrefix("aws:kms") != true else {
            throw S3Error(.notImplemented, "There is no key management service: use the algorithm \(Self.algorithm)")
        }
        guard method ?? Self.algorithm == Self.algorithm, !hasKMSKeyID else {
            throw S3Error(.invalidArgument, "The encryption method must be \(Self.algorithm), without the ID of a key")
        }
        if let key { self = .client(key) } else if method != nil { self = .cluster } else { return nil }
    }

    /// The response headers for an object with this key.
    static func fields(for key: ObjectDetails.WrappedKey?, answering request: HeaderFields) -> ResponseFields {
        guard let key else { return [] }
        guard key.masterKey == nil else { return [(header, algorithm)] }
        let names = ClientKey.ownHeaders
        return [(names[0], algorithm)] + (request[names[2]].map { [(names[2], $0)] } ?? [])
    }
}

extension ObjectDetails {
    mutating func mapChecksum(_ transform: (String) -> String) {
        for index in fields.indices where fields[index].isChecksum {
            fields[index].value = transform(fields[index].value)
        }
    }
}

extension ObjectDetails.Field {
    var isChecksum: Bool { name.hasPrefix("x-amz-checksum-") }
}
