import Authentication
import CephWire
import SecureTransport
import Wire

/// The cephx authorizer: a client presents its ticket to an OSD or the manager, and proves that it has the ticket's
/// key.
struct CephAuthorizer {
    /// The authorizer that a client sends.
    struct Claim {
        var number: UInt64
        /// The ticket, as a monitor issued it.
        var ticket: Bytes
        /// Encrypted with the ticket's key.
        var sealedNonce: Bytes

        init(from reader: inout ByteReader) throws(WireError) {
            _ = try reader.readU8()
            number = try reader.readU64()
            // The service, and a key number.
            _ = try reader.readRaw(4 + 1 + 8)
            ticket = try reader.readBytes(atMost: CephLimits.maxCephxPayloadBytes)
            sealedNonce = try reader.readBytes(atMost: CephLimits.maxCephxPayloadBytes)
        }
    }

    /// The reply to the client.
    enum Reply {
        case challenge(Bytes)
        case done(Bytes)
    }

    /// The authenticated identity.
    private(set) var peer: AuthenticatedPeer?
    private(set) var key: Secret?
    private(set) var number: UInt64 = 0
    private let challenge: UInt64
    private unowned let authenticator: any CephAuthenticator

    init(_ authenticator: any CephAuthenticator) {
        self.authenticator = authenticator
        challenge = authenticator.unguessable(8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
    }

    /// Nil if the ticket is invalid, or belongs to a client with another global ID.
    mutating func reply(to claim: Bytes, connectionSecret: Bytes) throws(WireError) -> Reply? {
        var reader = ByteReader(claim)
        let claim = try Claim(from: &reader)
        guard let admission = authenticator.admission(for: claim.ticket), admission.isValidForGlobalID(claim.number)
        else {
            return nil
        }
        let seal = authenticator.seal(admission.secret)
        var proof = try seal.open(claim.sealedNonce, .authorizer)
        _ = try proof.readU8()
        let nonce = try proof.readU64()
        guard try proof.readBool(), try proof.readU64() == challenge &+ 1 else {
            return .challenge(
                seal.seal(.challenge) { w in
                    w.writeU8(1)
                    w.writeU64(challenge)
                })
        }
        (peer, key, number) = (admission.peer, admission.secret, claim.number)
        return .done(
            .encoding { w in
                w.writeBytes(
                    seal.seal(.reply) { w in
                        w.writeU8(connectionSecret.isEmpty ? 1 : 2)
                        w.writeU64(nonce &+ 1)
                        if !connectionSecret.isEmpty { w.writeBytes(connectionSecret) }
                    })
            })
    }
}

extension Admission {
    /// Whether the ticket is for the client with this global ID. Below `FormatLevel` 3, the tickets of Ceph's clients
    /// have no global ID. The tickets of Nacre's clients never have one, and are rejected here because their secrets
    /// are longer.
    fileprivate func isValidForGlobalID(_ number: UInt64) -> Bool {
        clientNumber.map { $0 == number } ?? (secret.bytes.count == Secret.clientSize)
    }
}
