import COpenSSL
import Wire

/// Authenticated encryption with AES in GCM mode.
public enum AESGCM {
    /// The size in bytes of our own keys. Keys for Ceph's clients have 16 bytes.
    public static let keySize = 32
    /// The size in bytes of a nonce, which must never be used twice with one key.
    public static let nonceSize = 12
    /// The size in bytes of the tag that follows the ciphertext.
    public static let tagSize = 16

    /// The ciphertext, followed by its tag. `header` is authenticated but not encrypted.
    public static func seal(_ plain: Bytes, header: Bytes, key: Bytes, nonce: Bytes) -> Bytes {
        checkKeyAndNonceSizes(key, nonce)
        return Bytes(count: plain.count + tagSize) { sealed in
            let done = withPointers(key, nonce, header) { secret, nonce, header in
                plain.withUnsafeBytes { plain in
                    nacre_seal(
                        secret, key.count, nonce, header.baseAddress, header.count,
                        plain.bindMemory(to: UInt8.self).baseAddress, plain.count,
                        sealed.bindMemory(to: UInt8.self).baseAddress)
                }
            }
            precondition(done == 1, "OpenSSL does not encrypt \(plain.count) bytes")
        }
    }

    /// The plaintext; nil when the ciphertext, the header or the nonce was changed, or the key is wrong.
    public static func open(_ sealed: Bytes, header: Bytes, key: Bytes, nonce: Bytes) -> Bytes? {
        checkKeyAndNonceSizes(key, nonce)
        guard sealed.count >= tagSize else { return nil }
        var done: Int32 = 0
        let count = sealed.count - tagSize
        // Allocate at least one byte, so that the buffer has an address.
        let plain = Bytes(count: count + 1) { plain in
            plain.initializeMemory(as: UInt8.self, repeating: 0)
            done = withPointers(key, nonce, header) { secret, nonce, header in
                sealed.withUnsafeBytes { sealed in
                    nacre_open(
                        secret, key.count, nonce, header.baseAddress, header.count,
                        sealed.bindMemory(to: UInt8.self).baseAddress, count,
                        plain.bindMemory(to: UInt8.self).baseAddress)
                }
            }
        }
        return done == 1 ? plain[0..<count] : nil
    }

    private static func checkKeyAndNonceSizes(_ key: Bytes, _ nonce: Bytes) {
        precondition(
            [keySize, keySize / 2].contains(key.count) && nonce.count == nonceSize,
            "a key of \(key.count), a nonce of \(nonce.count)")
    }

    private static func withPointers(
        _ key: Bytes, _ nonce: Bytes, _ header: Bytes,
        _ body: (UnsafePointer<UInt8>?, UnsafePointer<UInt8>?, UnsafeBufferPointer<UInt8>) -> Int32
    ) -> Int32 {
        key.withUnsafeBytes { key in
            nonce.withUnsafeBytes { nonce in
                header.withUnsafeBytes { header in
                    body(
                        key.bindMemory(to: UInt8.self).baseAddress, nonce.bindMemory(to: UInt8.self).baseAddress,
                        header.bindMemory(to: UInt8.self))
                }
            }
        }
    }
}
