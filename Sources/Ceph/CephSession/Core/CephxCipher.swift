import Authentication
import SecureTransport
import Wire

/// How Ceph's clients and daemons write what only who has a key can read: behind a mark, by which its reader sees that
/// the key is right. The type of the key decides on the cipher.
package struct CephxCipher {
    /// What a text is for. Keys of type `aes256k` open it only for the same use.
    package enum Use: UInt32 {
        case connectionSecret = 0x03
        /// The key that comes with a ticket.
        case ticketKey = 0x04
        /// What a client shows with its ticket, what it is asked then, and the last word of the daemon.
        case authorizer = 0x10
        case challenge = 0x11
        case reply = 0x12
    }

    private let cipher: Secret.Cipher
    private let key: Bytes
    private let unguessable: (Int) -> Bytes

    private static let start = Bytes("cephsageyudagreg")
    private static let mark = Bytes.encoding { w in
        w.writeU8(1)
        w.writeU64(0xff00_9cad_8826_aa55)
    }

    /// Of a longer key of type `aes` its beginning counts. `unguessable` gives so many random bytes.
    package init(_ secret: Secret, unguessable: @escaping (Int) -> Bytes) {
        cipher = secret.cipher
        key = secret.cipher == .aes ? secret.bytes[0..<AESCBC.keySize] : secret.bytes
        self.unguessable = unguessable
    }

    /// What `body` writes, sealed.
    package func seal(_ use: Use, _ body: (inout ByteWriter) -> Void) -> Bytes {
        let plain = Bytes.encoding { w in
            w.writeRaw(Self.mark)
            body(&w)
        }
        guard cipher == .aes256k else { return AESCBC.seal(plain, key: key, start: Self.start) }
        let confounder = unguessable(KerberosCipher.confounderSize)
        return KerberosCipher(key: key, usage: use.rawValue).seal(plain, confounder: confounder)
    }

    /// A reader behind the mark. Throws when the key is another.
    package func open(_ sealed: Bytes, _ use: Use) throws(WireError) -> ByteReader {
        let opened =
            switch cipher {
            case .aes: AESCBC.open(sealed, key: key, start: Self.start)
            case .aes256k: KerberosCipher(key: key, usage: use.rawValue).open(sealed)
            }
        guard let plain = opened, plain.count >= Self.mark.count, plain[0..<Self.mark.count] == Self.mark else {
            throw WireError("it has another key")
        }
        return ByteReader(plain[Self.mark.count..<plain.count])
    }

    /// 32 bytes that nobody else can make of these.
    package func signature(of bytes: Bytes) -> Bytes { bytes.signature(with: key) }

    /// What a client shows for a monitor's challenge and its own: the words of the sealed pair and of its length,
    /// folded into one. `aes256k` never seals twice alike, so there they are the words of the pair's signature.
    package func proof(_ challenge: Bytes, _ own: Bytes) -> UInt64 {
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

extension CephGatekeeper {
    /// The seal of a key, with this gatekeeper's random numbers.
    package func seal(_ secret: Secret) -> CephxCipher { CephxCipher(secret) { self.unguessable($0) } }

    /// A key for a session with one of Ceph's clients, of the type that its own key has.
    func sessionKey(_ cipher: Secret.Cipher) -> Secret {
        guard let secret = Secret(unguessable(cipher.keySize), cipher: cipher) else {
            preconditionFailure("\(cipher.keySize) bytes are a key")
        }
        return secret
    }
}
