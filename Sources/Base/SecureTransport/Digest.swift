import COpenSSL
import Wire

/// A digest of bytes that arrive in pieces. Used by one task at a time.
public final class Digest: @unchecked Sendable {
    public enum Kind: Int32, Sendable {
        case md5 = 0
        case sha1 = 1
        case sha256 = 2
        case sha384 = 3

        var size: Int {
            switch self {
            case .md5: 16
            case .sha1: 20
            case .sha256: 32
            case .sha384: 48
            }
        }
    }

    private let kind: Kind
    private let pointer: OpaquePointer

    /// Creates an empty digest.
    public init(_ kind: Kind) {
        guard let pointer = nacre_digest_new(kind.rawValue) else { preconditionFailure("no memory for a digest") }
        (self.kind, self.pointer) = (kind, pointer)
    }

    deinit { nacre_digest_free(pointer) }

    /// Adds the next bytes.
    public func add(_ bytes: Bytes) {
        let done = bytes.withUnsafeBytes {
            nacre_digest_add(pointer, $0.baseAddress?.assumingMemoryBound(to: UInt8.self), $0.count)
        }
        precondition(done == 1, "OpenSSL computes no digest")
    }

    /// The digest of everything that was added. Nothing can be added after this.
    public func finish() -> Bytes {
        Bytes(count: kind.size) {
            let done = nacre_digest_finish(pointer, $0.baseAddress?.assumingMemoryBound(to: UInt8.self))
            precondition(done == 1, "OpenSSL computes no digest")
        }
    }

    /// The digest of these bytes.
    public static func of(_ bytes: Bytes, _ kind: Kind = .sha256) -> Bytes {
        let digest = Digest(kind)
        digest.add(bytes)
        return digest.finish()
    }

    /// A slow hash of 32 bytes, which needs `blocks` KiB of memory. Nil if OpenSSL refuses the parameters.
    package static func scrypt(_ password: Bytes, salt: Bytes, blocks: UInt64, passes: UInt64) -> Bytes? {
        var key = [UInt8](repeating: 0, count: 32)
        let done = nacre_scrypt(password.array, password.count, salt.array, salt.count, blocks, passes, &key)
        return done == 1 ? Bytes(key) : nil
    }

    /// The authentication code of a message under a key.
    public static func hmac(_ message: Bytes, key: Bytes, _ kind: Kind = .sha256) -> Bytes {
        Bytes(count: kind.size) { code in
            let done = message.withUnsafeBytes { message in
                key.withUnsafeBytes { key in
                    nacre_hmac(
                        kind.rawValue, key.baseAddress?.assumingMemoryBound(to: UInt8.self), key.count,
                        message.baseAddress?.assumingMemoryBound(to: UInt8.self), message.count,
                        code.baseAddress?.assumingMemoryBound(to: UInt8.self))
                }
            }
            precondition(done == 1, "OpenSSL computes no HMAC")
        }
    }
}
