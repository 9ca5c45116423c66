import Authentication
import Wire

/// The wire format of a ticket, which its holder presents as its label: u8 form, u8 service, u64 key generation, a
/// nonce, and the encrypted ticket. The tag also authenticates the part before the nonce.
extension Ticket {
    private static let formatVersion: UInt8 = 1
    private static let headerSize = 10

    /// The ticket, sealed for a service with a new random nonce of 12 bytes.
    public func sealed(for service: Service, _ keys: ServiceKeys, nonce: Bytes) -> Bytes {
        let key = keys.current
        let header = Bytes.encoding(capacity: Self.headerSize) { writer in
            writer.writeU8(Self.formatVersion)
            writer.writeU8(service.rawValue)
            writer.writeU64(key.generation)
        }
        let sealed = AESGCM.seal(encoded, header: header, key: key.secret.bytes, nonce: nonce)
        return Bytes.encoding(capacity: header.count + nonce.count + sealed.count) { writer in
            writer.writeRaw(header)
            writer.writeRaw(nonce)
            writer.writeRaw(sealed)
        }
    }

    /// The generation of the key with which a label claims to be sealed.
    public static func generation(of label: Bytes) -> UInt64? {
        var reader = ByteReader(label)
        guard (try? reader.readU8()) != nil, (try? reader.readU8()) != nil else { return nil }
        return try? reader.readU64()
    }

    /// The ticket in a label, if it is for this service, unchanged, and sealed with a key that is still valid.
    public init?(opening label: Bytes, for service: Service, _ keys: ServiceKeys) {
        var reader = ByteReader(label)
        guard (try? reader.readU8()) == Self.formatVersion, (try? reader.readU8()) == service.rawValue,
            let generation = try? reader.readU64(), let key = keys[generation],
            let nonce = try? reader.readRaw(AESGCM.nonceSize), let sealed = try? reader.readRaw(reader.remaining),
            let plain = AESGCM.open(
                sealed, header: label[0..<Self.headerSize], key: key.secret.bytes, nonce: nonce),
            let ticket = try? Ticket(decoding: plain)
        else { return nil }
        self = ticket
    }
}

extension ServiceKeys {
    /// The keys that seal tickets for metadata servers. They are derived from those of the OSDs, so they rotate with
    /// them, and a ticket for one kind of daemon is useless at the other.
    package var ofMetadataServers: ServiceKeys {
        mapSecrets { secret in
            guard let derived = Secret(Digest.hmac(Bytes("tickets for metadata servers"), key: secret.bytes)) else {
                preconditionFailure("a digest is too short for a secret")
            }
            return derived
        }
    }
}
