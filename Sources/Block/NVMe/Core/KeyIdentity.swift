import Authentication
import SecureTransport
import Wire

/// The name under which a host offers a pre-shared key with SHA-256: `NVMe0R01 HOST SUBSYSTEM`, or
/// `NVMe1R01 HOST SUBSYSTEM DIGEST`.
package struct KeyIdentity: Sendable {
    package let host: String
    let label: Bytes
    /// What binds the key of TLS to this identity.
    private let context: Bytes

    package init?(_ label: Bytes) {
        let words = label.array.split(separator: UInt8(ascii: " ")).map { Bytes(Array($0)) }
        switch (words.count, words.first.map { String($0) }) {
        case (3, "NVMe0R01"): context = label
        case (4, "NVMe1R01"): context = Bytes(joining: [Bytes("01 "), words[3]])
        default: return nil
        }
        guard let host = ConnectRequest.name(in: words[1]), context.count <= UInt8.max else { return nil }
        (self.host, self.label) = (host, label)
    }

    /// The keys of TLS that a host may derive from a configured key: as in RFC 8446, and as nvme-cli 2.13 does.
    package func sessionKeys(from configured: Bytes) -> [Bytes] {
        [true, false].map { isStandard in
            let retained = Self.derive(configured, "tls13 HostNQN", Bytes(host), isStandard: isStandard)
            return Self.derive(retained, "tls13 nvme-tls-psk", context, isStandard: isStandard)
        }
    }

    /// HKDF-Extract without a salt, and one block of HKDF-Expand-Label. The other form has a little-endian length of the
    /// output, and no lengths of label and context.
    private static func derive(_ key: Bytes, _ label: String, _ context: Bytes, isStandard: Bool) -> Bytes {
        let message = Bytes.encoding { writer in
            writer.writeU16(isStandard ? UInt16(32).byteSwapped : 32)
            for field in [Bytes(label), context] {
                if isStandard { writer.writeU8(UInt8(field.count)) }
                writer.writeRaw(field)
            }
            writer.writeU8(1)
        }
        return Digest.hmac(message, key: Digest.hmac(key, key: .empty))
    }
}

/// The configured key with which a host has authenticated.
struct HostCredential: Sendable {
    let host: String
    let key: Bytes
}

extension HostCredential? {
    /// Whether a host with these keys may use a connection that has this credential.
    func isValid(among keys: [Bytes]) -> Bool {
        map { credential in keys.contains { $0.isSameSecret(as: credential.key) } } ?? keys.isEmpty
    }
}
