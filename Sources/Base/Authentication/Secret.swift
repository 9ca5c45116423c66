import Wire

/// A secret that an entity shares with the monitors. Never logged: its description does not reveal it.
public struct Secret: Hashable, Sendable, CustomStringConvertible {
    /// The bytes of the key.
    public let bytes: Bytes
    /// The creation time from the key's text form: seconds since 1970, and nanoseconds.
    public let made: Moment
    /// The cipher that Ceph's clients use with this key. Our own protocol uses only the bytes.
    public let cipher: Cipher

    /// The types of keys, with Ceph's numbers and names.
    public enum Cipher: UInt16, Sendable, CaseIterable {
        /// AES-128 without authentication, which all of Ceph's clients know.
        case aes = 1
        /// AES-256 with authentication, as in RFC 8009. Releases before `FormatLevel` 3 cannot read such a key.
        case aes256k = 2

        /// The cipher's name in commands.
        public var word: String { self == .aes ? "aes" : "aes256k" }

        /// The key size in bytes that Ceph's clients expect.
        public var keySize: Int { self == .aes ? Secret.clientSize : Secret.standardSize }
    }

    /// A timestamp, as encoded in a key's text form.
    public struct Moment: Hashable, Sendable {
        public var seconds: UInt32
        public var nanoseconds: UInt32

        public init(seconds: UInt32 = 0, nanoseconds: UInt32 = 0) {
            self.seconds = seconds
            self.nanoseconds = nanoseconds
        }
    }

    /// The size in bytes of the secrets that Nacre creates.
    public static let standardSize = 32
    /// The size in bytes of a client's secret. Ceph's kernel module accepts no other size.
    public static let clientSize = 16

    /// A secret of 16 to 64 bytes, and of at least 32 for `aes256k`; nil for any other size.
    public init?(_ bytes: Bytes, made: Moment = Moment(), cipher: Cipher = .aes) {
        guard (cipher.keySize...64).contains(bytes.count) else { return nil }
        self.bytes = bytes
        self.made = made
        self.cipher = cipher
    }

    /// Parses the text form that `ceph-authtool` and keyrings use; nil when the text is invalid.
    public init?(text: String) {
        guard let raw = Base64.decode(text) else { return nil }
        var reader = ByteReader(raw)
        guard let type = try? reader.readU16(), let cipher = Cipher(rawValue: type),
            let seconds = try? reader.readU32(),
            let nanoseconds = try? reader.readU32(), let count = try? reader.readU16(), reader.remaining == Int(count),
            let bytes = try? reader.readRaw(Int(count))
        else { return nil }
        self.init(bytes.compacted(), made: Moment(seconds: seconds, nanoseconds: nanoseconds), cipher: cipher)
    }

    /// The text form of the key: base64 of u16 type, u32 seconds, u32 nanoseconds, u16 length, bytes.
    public var text: String {
        Base64.encode(
            Bytes.encoding(capacity: 12 + bytes.count) { writer in
                writer.writeU16(cipher.rawValue)
                writer.writeU32(made.seconds)
                writer.writeU32(made.nanoseconds)
                writer.writeU16(UInt16(bytes.count))
                writer.writeRaw(bytes)
            })
    }

    /// A placeholder that does not reveal the secret.
    public var description: String { "(secret)" }

    /// True when the bytes and the key types are equal. The comparison is constant-time for a given length, so it does
    /// not reveal where the keys differ.
    public static func == (left: Secret, right: Secret) -> Bool {
        left.bytes.isSameSecret(as: right.bytes) && left.cipher == right.cipher
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(bytes) }
}

extension Bytes {
    /// Compares in constant time: the duration depends only on the lengths.
    public func isSameSecret(as other: Bytes) -> Bool {
        guard count == other.count else { return false }
        return withUnsafeBytes { local in
            other.withUnsafeBytes { remote in
                var difference: UInt8 = 0
                for index in 0..<local.count { difference |= local[index] ^ remote[index] }
                return difference == 0
            }
        }
    }
}
