import COpenSSL
import Wire

/// Bytes that only who has a key can read: AES-128 in the mode CBC. Whoever changes them is not noticed, so they say something only to
/// who would see that they make no sense. For Ceph's clients, which know nothing better for what is short.
public enum AESCBC {
    /// Bytes of a key, and of what the first block is mixed with.
    public static let keySize = 16

    /// What was encrypted, filled up to whole blocks.
    public static func seal(_ plain: Bytes, key: Bytes, start: Bytes) -> Bytes {
        precondition(key.count == keySize && start.count == keySize, "a key of \(key.count) bytes")
        return Bytes(count: plain.count / keySize * keySize + keySize) { sealed in
            let done = with(key, start, plain) { key, start, plain in
                nacre_chain_encrypt(
                    key, start, plain.baseAddress, plain.count, sealed.bindMemory(to: UInt8.self).baseAddress)
            }
            precondition(done == 1, "OpenSSL does not encrypt \(plain.count) bytes")
        }
    }

    /// What was sealed; nil when it does not end as it should. With another key it means nothing.
    public static func open(_ sealed: Bytes, key: Bytes, start: Bytes) -> Bytes? {
        precondition(key.count == keySize && start.count == keySize, "a key of \(key.count) bytes")
        guard !sealed.isEmpty, sealed.count % keySize == 0 else { return nil }
        var (done, count): (Int32, Int) = (0, 0)
        let plain = Bytes(count: sealed.count + keySize) { plain in
            plain.initializeMemory(as: UInt8.self, repeating: 0)
            done = with(key, start, sealed) { key, start, sealed in
                nacre_chain_decrypt(
                    key, start, sealed.baseAddress, sealed.count, plain.bindMemory(to: UInt8.self).baseAddress, &count)
            }
        }
        return done == 1 ? plain[0..<count] : nil
    }

    private static func with(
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
    /// By which who has the key sees that these are the bytes that another with it had: HMAC-SHA256.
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
