import Authentication
import S3Format
import SecureTransport
import Wire

/// The random key of an encrypted object. Each use has its own key, derived from this one.
struct ObjectKey: Sendable {
    private let secret: Bytes
    /// With a key of the client, not even digests of the content may be stored.
    private let isOfClient: Bool

    init(isOfClient: Bool) { (secret, self.isOfClient) = (.unguessable(AESGCM.keySize), isOfClient) }

    /// Nil if `wrapping` is not the key that wrapped it.
    init?(_ wrapped: ObjectDetails.WrappedKey, wrapping: Bytes) {
        guard let secret = Self.open(wrapped.sealed, with: wrapping) else { return nil }
        (self.secret, isOfClient) = (secret, wrapped.masterKey == nil)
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

    private func derived(_ use: String) -> Bytes { Digest.hmac(Bytes(use), key: secret) }

    /// The cipher of a body, or for nil of inline content. A part that is uploaded twice has two bodies, so no nonce is
    /// used twice with one key.
    func cipher(for body: BodyID?) -> ContentCipher {
        ContentCipher(key: derived(body.map { "body \($0.instance) \($0.number)" } ?? "inline"))
    }

    /// What is stored in place of an MD5.
    func conceal(digest: Bytes) -> Bytes {
        isOfClient ? Digest.hmac(digest, key: derived("etag"))[0..<digest.count] : digest
    }

    /// What is stored in place of a checksum.
    func conceal(_ checksum: String) -> String {
        isOfClient && !checksum.isEmpty
            ? Base64.encode(Self.seal(Bytes(checksum), with: derived("checksum"))) : checksum
    }

    func reveal(_ stored: String) -> String {
        guard isOfClient else { return stored }
        return Base64.decode(stored).flatMap { Self.open($0, with: derived("checksum")) }.map { String($0) } ?? ""
    }
}
