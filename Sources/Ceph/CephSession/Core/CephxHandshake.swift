import Authentication
import CephWire
import SecureTransport
import Wire

/// Authenticates a Ceph client: by its cephx key at a monitor, by a ticket at an OSD, or not at all where that is
/// allowed. A state machine without I/O: it takes the client's messages and returns the replies.
struct CephxHandshake {
    /// The reply to the client.
    enum Reply {
        /// A challenge that the client must answer.
        case challenge(Bytes)
        case admitted(AdmittedClient)
        /// The client may retry with one of these methods and modes.
        case refused(Refusal, [CephAuthMethod], [CephConnectionMode])
    }

    /// Why a client is refused.
    enum Refusal {
        case wrongProof
        case method
        case mode

        /// The Linux client names the rejected method or mode only if the error is EOPNOTSUPP.
        var result: Int32 { self == .wrongProof ? -13 : -95 }
    }

    /// An admitted client.
    struct AdmittedClient {
        var number: UInt64
        /// The payload of the final reply.
        var reply: Bytes
        /// The key with which both ends sign the handshake; nil without authentication.
        var key: Secret?
        /// The secret for secure mode; empty if frames are not encrypted.
        var connectionSecret: Bytes = .empty
        var peer: AuthenticatedPeer?
        /// The entity that an unauthenticated client claims to be.
        var claimed = ""
        /// See `CephClient.isNew`.
        var isNew = false
    }

    var daemon: CephDaemon
    private let isLocal: Bool
    private unowned let authenticator: any CephAuthenticator
    private var modes: [CephConnectionMode] = []
    private var login: CephxServer?
    private var authorizer: CephAuthorizer?

    private static let clientEntityType: UInt32 = 8

    /// `isLocal` is true if the client connected from this host.
    init(to daemon: CephDaemon, isLocal: Bool, authenticator: any CephAuthenticator) {
        (self.daemon, self.isLocal, self.authenticator) = (daemon, isLocal, authenticator)
    }

    private var allowsUnauthenticated: Bool { isLocal && authenticator.admitsUnauthenticated }

    /// Remote clients use secure mode, unless the cluster has encryption turned off.
    private var mode: CephConnectionMode? {
        if daemon.seals, modes.contains(.sealed) { return .sealed }
        if !daemon.seals || isLocal, modes.contains(.plain) { return .plain }
        return modes.contains(.sealed) ? .sealed : nil
    }

    /// Nil unless the daemon is a monitor.
    private var monitor: (any CephMonitorAuthenticator)? {
        daemon.service == .monitor ? (authenticator as? any CephMonitorAuthenticator) : nil
    }

    private func refusal(_ reason: Refusal) -> Reply {
        .refused(
            reason, allowsUnauthenticated ? [.tickets, .none] : [.tickets],
            daemon.seals && !isLocal ? [.sealed] : [.sealed, .plain])
    }

    /// Handles a client's request to authenticate with `method`. `modes` are the connection modes that it supports.
    mutating func handleAuthRequest(_ method: UInt32, _ modes: [UInt32], _ claim: Bytes) throws(WireError) -> Reply {
        self.modes = modes.compactMap(CephConnectionMode.init)
        (login, authorizer) = (nil, nil)
        switch CephAuthMethod(rawValue: method) {
        case CephAuthMethod.none? where allowsUnauthenticated: return try admitUnauthenticated(claim)
        case .tickets?:
            guard mode != nil else { return refusal(.mode) }
            guard let monitor else {
                authorizer = CephAuthorizer(authenticator)
                return try handleChallengeResponse(claim)
            }
            guard monitor.hasTickets else { return refusal(.method) }
            let (entity, number) = try Self.decodeIdentity(claim)
            let login = CephxServer(entity, number: number, authenticator: monitor)
            self.login = login
            return .challenge(login.encodedChallenge)
        default: return refusal(.method)
        }
    }

    /// Decodes the identity that a client claims. The first byte is the kind of claim.
    private static func decodeIdentity(_ claim: Bytes) throws(WireError) -> (entity: Bytes, number: UInt64) {
        var reader = ByteReader(claim)
        _ = try reader.readU8()
        let kind = try reader.readU32(), name = try reader.readBytes(atMost: CephLimits.maxNameBytes)
        // Only clients are accepted, not Ceph's daemons.
        let entity = kind == clientEntityType ? Bytes(Array("client.".utf8) + name.array) : .empty
        return (entity, try reader.readU64())
    }

    private func admitUnauthenticated(_ claim: Bytes) throws(WireError) -> Reply {
        let (entity, claimed) = try Self.decodeIdentity(claim)
        guard let number = claimed == 0 ? monitor?.newNumber() : claimed else {
            throw WireError("a client without a number")
        }
        return .admitted(AdmittedClient(number: number, reply: .empty, claimed: String(entity), isNew: claimed == 0))
    }

    /// Handles the client's answer to a challenge.
    mutating func handleChallengeResponse(_ payload: Bytes) throws(WireError) -> Reply {
        let secret: Bytes = mode == .sealed ? authenticator.unguessable(Msgr2SecureFrames.secretSize) : .empty
        if login != nil {
            guard let reply = try login?.reply(to: payload, connectionSecret: secret), let login else {
                return refusal(.wrongProof)
            }
            return .admitted(
                AdmittedClient(
                    number: login.number, reply: reply, key: login.key, connectionSecret: secret, peer: login.peer,
                    isNew: login.isNew))
        }
        guard authorizer != nil else { throw WireError("an unexpected authentication reply") }
        switch try authorizer?.reply(to: payload, connectionSecret: secret) {
        case .challenge(let challenge)?: return .challenge(challenge)
        case .done(let reply)?:
            return .admitted(
                AdmittedClient(
                    number: authorizer?.number ?? 0, reply: reply, key: authorizer?.key, connectionSecret: secret,
                    peer: authorizer?.peer))
        case nil: return refusal(.wrongProof)
        }
    }

    /// The cipher with which both ends sign; nil without authentication.
    func signingCipher(of admitted: AdmittedClient) -> CephxCipher? { admitted.key.map { authenticator.seal($0) } }

    /// Answers an open session's request for new tickets; nil if it did not log in with cephx here.
    mutating func renewTickets(_ message: CephMessage) throws(WireError) -> CephMessage? {
        guard login != nil else { return nil }
        var reader = ByteReader(message.front)
        _ = try reader.readRaw(8 + 2 + 8 + 4)
        let reply = try login?.renewTickets(try reader.readBytes(atMost: CephLimits.maxCephxPayloadBytes))
        let front = Bytes.encoding { w in
            w.writeU32(CephAuthMethod.tickets.rawValue)
            w.writeI32(reply == nil ? Refusal.wrongProof.result : 0)
            w.writeU64(login?.number ?? 0)
            w.writeBytes(reply ?? .empty)
            w.writeString("")
        }
        return CephMessage(.authenticationReply, tid: message.tid, front: front)
    }
}

/// Authentication methods: none, or cephx.
enum CephAuthMethod: UInt32 {
    case none = 1
    case tickets = 2
}

/// The connection modes of msgr2.
enum CephConnectionMode: UInt32 {
    /// Ceph's `crc` mode: checksums only.
    case plain = 1
    /// Ceph's `secure` mode: encrypted.
    case sealed = 2
}
