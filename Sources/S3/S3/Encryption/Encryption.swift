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
    init?(_ options: RequestOptions, namesKeyID: Bool) throws(S3Error) {
        let (method, key) = (options.encryption, try options.clientKey?.secret.get())
        guard method == nil || key == nil else {
            throw S3Error(.invalidArgument, "\(Self.header) does not go with your own encryption key")
        }
        guard method?.hasPrefix("aws:kms") != true else {
            throw S3Error(.notImplemented, "There is no key management service: use the algorithm \(Self.algorithm)")
        }
        guard method ?? Self.algorithm == Self.algorithm, !namesKeyID else {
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

extension S3Store {
    /// Gives a draft a key, which is new unless the content already has one.
    func encrypt(_ draft: inout ObjectDraft, _ encryption: Encryption, keeping old: ObjectKey? = nil)
        async throws(S3Error)
    {
        switch encryption {
        case .cluster:
            let master = try await verifiedMasterKey()
            try await recordUse(ofMasterKey: master.number)
            draft.key = old ?? ObjectKey(isOfClient: false)
            draft.details.key = draft.key?.wrapped(with: master.secret, number: master.number)
        case .client(let secret):
            draft.key = old ?? ObjectKey(isOfClient: true)
            draft.details.key = draft.key?.wrapped(with: secret, number: nil)
        }
    }

    /// The key of an object or an upload; nil if it is not encrypted.
    func unwrap(_ wrapped: ObjectDetails.WrappedKey?, clientKey: Bytes?) throws(S3Error) -> ObjectKey? {
        guard let wrapped, wrapped.masterKey == nil else {
            guard clientKey == nil else {
                throw S3Error(.invalidRequest, "The encryption parameters are not applicable to this object.")
            }
            guard let wrapped, let number = wrapped.masterKey else { return nil }
            guard let secret = masterKeys.keys?.secrets[number],
                let key = ObjectKey(wrapped, wrapping: secret)
            else {
                masterKeys.noteUse(of: number)
                throw S3Error(
                    .internalError, "The object needs master key \(number), which this gateway lacks or has wrong")
            }
            return key
        }
        guard let clientKey else {
            throw S3Error(.invalidRequest, "The object is encrypted with a key of its client: send that key")
        }
        guard let key = ObjectKey(wrapped, wrapping: clientKey) else {
            throw S3Error(.invalidArgument, "The object is encrypted with another key")
        }
        return key
    }

    /// The object with its key, and with its inline content and checksum decrypted.
    func unlock(_ object: Object, clientKey: Bytes?) throws(S3Error) -> Object {
        guard let key = try unwrap(object.details.key, clientKey: clientKey) else { return object }
        var object = object
        object.key = key
        if !object.inlineData.isEmpty {
            object.inlineData = try key.cipher(for: nil).open(object.inlineData, 0..<object.entry.size)
        }
        object.details.mapChecksum(key.reveal)
        return object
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
