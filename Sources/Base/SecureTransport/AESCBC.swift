import COpenSSL
import Wire

/// AES-128 in CBC mode. It provides no integrity: a receiver detects changes only if the plaintext makes no sense. Used
/// for Ceph's clients, which support nothing better for short messages.
public enum AESCBC {
    /// The size in bytes of a key, and of the IV.
    public static let keySize = 16

    /// The ciphertext, padded to whole blocks.
    public static func seal(_ plain: Bytes, key: Bytes, start: Bytes) -> Bytes {
        precondition(key.count == keySize && start.count == keySize, "a key of \(key.count) bytes")
        return Bytes(count: plain.count / keySize * keySize + keySize) { sealed in
            let done = withPointers(key, start, plain) { key, start, plain in
                nacre_chain_encrypt(
                    key, start, plain.baseAddress, plain.count, sealed.bindMemory(to: UInt8.self).baseAddress)
            }
            precondition(done == 1, "OpenSSL does not encrypt \(plain.count) bytes")
        }
    }

    /// The plaintext; nil if the padding is invalid. A wrong key gives garbage.
    public static func open(_ sealed: Bytes, key: Bytes, start: Bytes) -> Bytes? {
        precondition(key.count == keySize && start.count == keySize, "a key of \(key.count) bytes")
        guard !sealed.isEmpty, sealed.count % keySize == 0 else { return nil }
        var (done, count): (Int32, Int) = (0, 0)
        let plain = Bytes(count: sealed.count + keySize) { plain in
            plain.initializeMemory(as: UInt8.self, repeating: 0)
            done = withPointers(key, start, sealed) { key, start, sealed in
                nacre_chain_decrypt(
                    key, start, sealed.baseAddress, sealed.count, plain.bindMemory(to: UInt8.self).baseAddress, &count)
            }
        }
        return done == 1 ? plain[0..<count] : nil
    }

    private static func withPointers(
        _ key: Bytes, _ start: Bytes, _ bytes: Bytes,
        _ body: (UnsafePointer<UInt8>?, UnsafePointer<UInt8>?, UnsafeBufferPointer<UInt8>) -> Int32
    ) -> Int32 {
        key.withUnsafeBytes { key in
            start.withUnsafeBytes { start in
                bytes.withUnsafeBytes { bytes in
                    body(
                        key.bindMemory(to: UInt8.self).baseAddress, start.bindMemory(to: UInt8.self).baseAddress,
                        bytes.bindMemory(to: UInt8.self))
                }
            }
        }
    }
}

extension Bytes {
    /// The HMAC-SHA256 of these bytes.
    public func signature(with key: Bytes) -> Bytes {
        Bytes(count: 32) { signature in
            let done = key.withUnsafeBytes { key in
                withUnsafeBytes { bytes in
                    nacre_sign(
                        key.bindMemory(to: UInt8.self).baseAddress, key.count,
                        bytes.bindMemory(to: UInt8.self).baseAddress, bytes.count,
                        signature.bindMemory(to: UInt8.self).baseAddress)
                }
            }
            precondition(done == 1, "OpenSSL does not sign \(count) bytes")
        }
    }
}
