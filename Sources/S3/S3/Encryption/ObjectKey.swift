import Authentication
import S3Format
import SecureTransport
import Wire

/// The random key of an encrypted object. Separate keys for its content, ETag and checksum are derived from it.
struct ObjectKey: Sendable {
    private let secret: Bytes
    /// True for SSE-C, where digests of the content must not be stored in plain text either.
    private let usesClientKey: Bool

    init(usesClientKey: Bool) { (secret, self.usesClientKey) = (.unguessable(AESGCM.keySize), usesClientKey) }

    /// Unwraps an object key. Nil if `wrapping` is the wrong key.
    init?(_ wrapped: ObjectDetails.WrappedKey, wrapping: Bytes) {
        guard let secret = Self.open(wrapped.sealed, with: wrapping) else { return nil }
        (self.secret, usesClientKey) = (secret, wrapped.masterKey == nil)
    }

    func wrapped(with wrapping: Bytes, number: UInt32?) -> ObjectDetails.WrappedKey {
        ObjectDetails.WrappedKey(masterKey: number, sealed: Self.seal(secret, with: wrapping))
    }

    private static func seal(_ plain: Bytes, with key: Bytes) -> Bytes {
        let nonce = Bytes.unguessable(AESGCM.nonceSize)
        return Bytes(nonce.array + AESGCM.seal(plain, header: .empty, key: key, nonce: nonce).array)
    }

    private static func open(_ sealed: Bytes, with key: Bytes) -> Bytes? {
        guard sealed.count > AESGCM.nonceSize else { return nil }
        return AESGCM.open(
            sealed[AESGCM.nonceSize..<sealed.count], header: .empty, key: key, nonce: sealed[0..<AESGCM.nonceSize])
    }

    private func deriveKey(_ use: String) -> Bytes { Digest.hmac(Bytes(use), key: secret) }

    /// The cipher of a body; nil selects inline content. Each body has its own key, so uploading a part twice never
    /// reuses a nonce.
    func cipher(for body: BodyID?) -> ContentCipher {
        ContentCipher(key: deriveKey(body.map { "body \($0.instance) \($0.number)" } ?? "inline"))
    }

    /// The MD5 as it is stored. With SSE-C, this is a keyed hash of it.
    func conceal(digest: Bytes) -> Bytes {
        usesClientKey ? Digest.hmac(digest, key: deriveKey("etag"))[0..<digest.count] : digest
    }

    /// The checksum as it is stored. With SSE-C, it is encrypted.
    func conceal(_ checksum: String) -> String {
        usesClientKey && !checksum.isEmpty
            ? Base64.encode(Self.seal(Bytes(checksum), with: deriveKey("checksum"))) : checksum
    }

    func reveal(_ stored: String) -> String {
        guard usesClientKey else { return stored }
        return Base64.decode(stored).flatMap { Self.open($0, with: deriveKey("checksum")) }.map { String($0) } ?? ""
    }
}
