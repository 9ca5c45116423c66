import Authentication
import NBD
import SecureTransport
import Wire

/// The start of a TLS handshake, until the host's key is known.
///
/// OpenSSL wants the key at once, but the directory takes time. So a first session only reveals the key's identity, and
/// fails. The same bytes then go to a new session for each possible key, until one accepts the host's proof.
final class HostHello {
    /// The first byte of a handshake, which is no type of a PDU.
    static let firstByte: UInt8 = 0x16

    /// Linux 6.12 cannot follow a key update.
    private static let context = Result { () throws(TLSError) in
        try TLSContext.prescribed(
            isAcceptor: true, suite: "TLS_AES_128_GCM_SHA256", groups: "X25519:P-256:P-384:ffdhe3072",
            recordsPerKey: .max)
    }

    /// After a failure, its output is the alert for the host.
    private(set) var probe: TLSSession?
    private var received: [UInt8] = []
    private var label: Bytes?

    /// Returns the identity once, when it has arrived.
    func receive(_ bytes: UnsafeRawBufferPointer) throws(OpenFailure) -> KeyIdentity? {
        guard received.count + bytes.count <= NVMeLimits.helloBytes else {
            throw OpenFailure(.invalid, "its first message has more than \(NVMeLimits.helloBytes) bytes")
        }
        received += bytes
        guard label == nil else { return nil }
        do throws(TLSError) {
            if probe == nil {
                probe = try Self.session { [unowned self] in
                    label = label ?? $0
                    return nil
                }
            }
            try probe?.receive(bytes) { _ in }
        } catch {
            if label == nil { throw OpenFailure(.invalid, error.description) }
        }
        guard let label else { return nil }
        guard let identity = KeyIdentity(label) else {
            throw OpenFailure(.invalid, "its key is not a retained key of NVMe with SHA-256")
        }
        return identity
    }

    /// Continues the handshake with the one of `keys` that the host has.
    func accept(_ identity: KeyIdentity, keys: [Bytes]) throws(OpenFailure) -> (TLSSession, HostCredential) {
        for key in keys {
            for derived in identity.sessionKeys(from: key) {
                let session = try? Self.session { $0 == identity.label ? Secret(derived) : nil }
                guard let session, (try? received.withUnsafeBytes { try session.receive($0) { _ in } }) != nil else {
                    continue
                }
                return (session, HostCredential(host: identity.host, key: key))
            }
        }
        throw OpenFailure(.refused, "its key is not a valid key of \(identity.host)")
    }

    private static func session(admit: @escaping TLSSession.Admit) throws(TLSError) -> TLSSession {
        try TLSSession(acceptor: context.get(), admit: admit)
    }
}
