import Authentication
import SecureTransport
import Wire

/// The encryption of cephx. The plaintext begins with a magic number, by which the reader verifies the key. The key's
/// type selects the cipher.
package struct CephxCipher {
    /// The key usage. With `aes256k` keys, decryption succeeds only with the same usage.
    package enum KeyUsage: UInt32 {
        case connectionSecret = 0x03
        /// The key that comes with a ticket.
        case ticketKey = 0x04
        /// The client's authorizer, the daemon's challenge, and the daemon's final reply.
        case authorizer = 0x10
        case challenge = 0x11
        case reply = 0x12
    }

    private let cipher: Secret.Cipher
    private let key: Bytes
    private let unguessable: (Int) -> Bytes

    private static let initializationVector = Bytes("cephsageyudagreg")
    private static let magic = Bytes.encoding { w in
        w.writeU8(1)
        w.writeU64(0xff00_9cad_8826_aa55)
    }

    /// Only the beginning of a longer `aes` key is used. `unguessable` returns the given number of random bytes.
    package init(_ secret: Secret, unguessable: @escaping (Int) -> Bytes) {
        cipher = secret.cipher
        key = secret.cipher == .aes ? secret.bytes[0..<AESCBC.keySize] : secret.bytes
        self.unguessable = unguessable
    }

    /// Encrypts what `body` writes.
    package func seal(_ use: KeyUsage, _ body: (inout ByteWriter) -> Void) -> Bytes {
        let plain = Bytes.encoding { w in
            w.writeRaw(Self.magic)
            body(&w)
        }
        guard cipher == .aes256k else { return AESCBC.seal(plain, key: key, start: Self.initializationVector) }
        let confounder = unguessable(KerberosCipher.confounderSize)
        return KerberosCipher(key: key, usage: use.rawValue).seal(plain, confounder: confounder)
    }

    /// Decrypts, and returns a reader positioned after the magic number. Throws if the key is wrong.
    package func open(_ sealed: Bytes, _ use: KeyUsage) throws(WireError) -> ByteReader {
        let opened =
            switch cipher {
            case .aes: AESCBC.open(sealed, key: key, start: Self.initializationVector)
            case .aes256k: KerberosCipher(key: key, usage: use.rawValue).open(sealed)
            }
        guard let plain = opened, plain.count >= Self.magic.count, plain[0..<Self.magic.count] == Self.magic else {
            throw WireError("its key is wrong")
        }
        return ByteReader(plain[Self.magic.count..<plain.count])
    }

    /// A 32-byte signature made with this key.
    package func signature(of bytes: Bytes) -> Bytes { bytes.signature(with: key) }

    /// A client's response to a monitor's challenge and its own: the XOR of the 64-bit words of the encrypted pair,
    /// including its length. `aes256k` encryption is randomized, so it uses the pair's signature instead.
    package func challengeResponse(_ challenge: Bytes, _ own: Bytes) -> UInt64 {
        let pair = Bytes(challenge.array + own.array)
        var words = signature(of: pair)
        if cipher == .aes {
            let sealed = seal(.challenge) { $0.writeRaw(pair) }
            words = Bytes.encoding { $0.writeBytes(sealed) }
        }
        var (reader, folded) = (ByteReader(words), UInt64(0))
        while let word = try? reader.readU64() { folded ^= word }
        return folded
    }
}

extension CephAuthenticator {
    /// The cipher for a key, using this authenticator's random numbers.
    package func seal(_ secret: Secret) -> CephxCipher { CephxCipher(secret) { self.unguessable($0) } }

    /// A new session key, of the same type as the client's own key.
    func makeSessionKey(_ cipher: Secret.Cipher) -> Secret {
        guard let secret = Secret(unguessable(cipher.keySize), cipher: cipher) else {
            preconditionFailure("\(cipher.keySize) bytes are a key")
        }
        return secret
    }
}
