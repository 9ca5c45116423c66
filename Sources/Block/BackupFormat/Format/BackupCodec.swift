import Compression
import Glibc
import SecureTransport
import Wire

/// The secret with which the backups of a target are encrypted.
package struct BackupKey: Sendable {
    private let bytes: Bytes

    private init(_ bytes: Bytes) { self.bytes = bytes }

    package static func generate() -> BackupKey { BackupKey(.unguessable(AESGCM.keySize)) }

    package init(text: String) throws {
        guard let bytes = Bytes(hexadecimal: text), bytes.count == AESGCM.keySize else {
            throw BackupError.invalid("this is not the key of a target: give its 64 hexadecimal digits")
        }
        self.bytes = bytes
    }

    package var text: String { bytes.hexadecimal }

    /// Derives a subkey for one purpose.
    fileprivate func deriveSubkey(_ purpose: String) -> Bytes { Digest.hmac(Bytes(purpose), key: bytes) }
}

/// Compresses objects with zstd, and encrypts them if the target has a key. An encrypted object consists of a random
/// nonce, the ciphertext and the tag. The object's label, `CHAIN/NAME`, is authenticated, and its subkey is derived
/// from it.
struct BackupCodec: Sendable {
    private let key: BackupKey?
    private let digestKey: Bytes?
    /// A fingerprint of the key. Zeros without a key.
    let keyCheck: Bytes

    private static let algorithm = CompressionAlgorithm.zstd
    /// The fastest level that still uses entropy coding.
    private static let level = 1

    init(key: BackupKey?) throws {
        if let advice = Self.algorithm.missingLibrary { throw BackupError(errno: ELIBACC, advice) }
        (self.key, digestKey) = (key, key?.deriveSubkey("digest"))
        keyCheck = key?.deriveSubkey("check")[0..<8] ?? Bytes(repeating: 0, count: 8)
    }

    /// Throws unless the stored fingerprint `check` matches this key.
    func requireKey(_ check: Bytes, of subject: String) throws {
        guard check != keyCheck else { return }
        let text =
            if key == nil {
                "is encrypted: give its key with --key-file"
            } else if check.isAllZero {
                "is not encrypted: give no key"
            } else {
                "is encrypted with another key: give the right one with --key-file"
            }
        throw BackupError(errno: EACCES, "\(subject) \(text)", kind: .wrongKey)
    }

    func digest(_ content: Bytes) -> BlockDigest {
        BlockDigest(digestKey.map { Digest.hmac(content, key: $0) } ?? Digest.of(content))
    }

    /// The maximum stored size of `count` bytes of content.
    static func maxPackedSize(_ count: Int) -> Int { algorithm.bound(count) + AESGCM.nonceSize + AESGCM.tagSize }

    func pack(_ content: Bytes, label: String) -> Bytes {
        var count: Int?
        let compressed = Bytes(count: Self.algorithm.bound(content.count)) { output in
            count = content.withUnsafeBytes { Self.algorithm.compress($0, into: output, level: Self.level) }
        }
        guard let count else { preconditionFailure("libzstd does not compress \(content.count) bytes") }
        guard let key else { return compressed[0..<count] }
        let nonce = Bytes.unguessable(AESGCM.nonceSize)
        let sealed = AESGCM.seal(
            compressed[0..<count], header: Bytes(label), key: key.deriveSubkey("seal \(label)"), nonce: nonce)
        return .encoding(capacity: nonce.count + sealed.count) {
            $0.writeRaw(nonce)
            $0.writeRaw(sealed)
        }
    }

    /// Nil if the bytes are damaged, belong to another name, or have more than `limit` bytes of content.
    func unpack(_ stored: Bytes, label: String, atMost limit: Int) -> Bytes? {
        var frame = stored
        if let key {
            guard stored.count >= AESGCM.nonceSize,
                let opened = AESGCM.open(
                    stored[AESGCM.nonceSize..<stored.count], header: Bytes(label),
                    key: key.deriveSubkey("seal \(label)"),
                    nonce: stored[0..<AESGCM.nonceSize])
            else { return nil }
            frame = opened
        }
        return frame.withUnsafeBytes { frame -> Bytes? in
            guard let size = Self.algorithm.contentSize(of: frame), size <= limit else { return nil }
            var isIntact = true
            let content = Bytes(count: size) { isIntact = Self.algorithm.decompress(frame, into: $0) }
            return isIntact ? content : nil
        }
    }
}
