import Authentication
import COpenSSL
import Wire

/// Encryption with authentication as in RFC 8009, `aes256-cts-hmac-sha384-192`. Ceph calls it `aes256k`.
///
/// A sealed text is the encrypted confounder and plain text, followed by a tag. Each use of a key has a number, from
/// which the keys for the encryption and for the tag are derived. So a text that was sealed for one use is refused for
/// all others.
public struct KerberosCipher: Sendable {
    private let encryptionKey: Bytes
    private let tagKey: Bytes

    /// Random bytes that precede each text, so that no two sealed texts are alike.
    public static let confounderSize = 16
    private static let keySize = 32
    private static let tagSize = 24

    /// Derives the encryption key and the tag key for one key usage number.
    public init(key: Bytes, usage: UInt32) {
        encryptionKey = Self.deriveKey(from: key, usage, purpose: 0xaa, size: Self.keySize)
        tagKey = Self.deriveKey(from: key, usage, purpose: 0x55, size: Self.tagSize)
    }

    /// The numbers are big-endian: a counter, the label, a separator, and the bits that are wanted.
    private static func deriveKey(from key: Bytes, _ usage: UInt32, purpose: UInt8, size: Int) -> Bytes {
        let input = Bytes.encoding { w in
            w.writeU32(UInt32(1).byteSwapped)
            w.writeU32(usage.byteSwapped)
            w.writeU8(purpose)
            w.writeU8(0)
            w.writeU32(UInt32(size * 8).byteSwapped)
        }
        return Digest.hmac(input, key: key, .sha384)[0..<size]
    }

    /// The sealed text.
    public func seal(_ plain: Bytes, confounder: Bytes) -> Bytes {
        precondition(confounder.count == Self.confounderSize, "a confounder of \(confounder.count) bytes")
        let encrypted = applyCipher(Bytes(confounder.array + plain.array), encrypts: true)
        return Bytes(encrypted.array + tag(of: encrypted).array)
    }

    /// The plaintext; nil if the sealed text was changed, or the key or usage is wrong.
    public func open(_ sealed: Bytes) -> Bytes? {
        let end = sealed.count - Self.tagSize
        guard end >= Self.confounderSize, tag(of: sealed[0..<end]).isSameSecret(as: sealed[end..<sealed.count]) else {
            return nil
        }
        return applyCipher(sealed[0..<end], encrypts: false)[Self.confounderSize..<end]
    }

    /// The tag also covers the IV, which is all zeros.
    private func tag(of encrypted: Bytes) -> Bytes {
        let start = [UInt8](repeating: 0, count: 16)
        return Digest.hmac(Bytes(start + encrypted.array), key: tagKey, .sha384)[0..<Self.tagSize]
    }

    private func applyCipher(_ input: Bytes, encrypts: Bool) -> Bytes {
        var output = [UInt8](repeating: 0, count: input.count)
        let done = nacre_steal_cipher(encrypts ? 1 : 0, encryptionKey.array, input.array, input.count, &output)
        precondition(done == 1, "OpenSSL does not apply AES to \(input.count) bytes")
        return Bytes(output)
    }
}
