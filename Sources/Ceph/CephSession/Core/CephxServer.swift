import Authentication
import CephWire
import SecureTransport
import Wire

/// The monitor's side of cephx: it verifies that a client has its key, and issues tickets for the other daemons.
///
/// The monitor and the client each draw a challenge, and both show that they can encrypt the pair. The client then gets
/// a session key, and tickets with their own keys. It requests new tickets before they expire.
///
/// A client that reconnects keeps its global ID if it presents the auth ticket issued with that ID. Otherwise it gets a
/// new one.
struct CephxServer {
    /// Bits by which clients name services.
    private enum ServiceBit: UInt32, CaseIterable {
        case monitor = 1
        case metadata = 2
        case osd = 4
        case manager = 16
        case login = 32
    }

    private static let loginRequest: UInt16 = 0x0100
    private static let ticketRequest: UInt16 = 0x0200
    /// The ticket lifetime that clients are given, in seconds. OSDs accept tickets for longer; see `ServiceKeys`.
    private static let validitySeconds: UInt32 = 3600
    private static let loginValiditySeconds: UInt32 = 86_400

    /// The client's identity, once it is authenticated.
    private(set) var peer: AuthenticatedPeer?
    private(set) var key: Secret?
    private let entity: Bytes
    /// The client's global ID; 0 for none. Until authentication it is only a claim.
    private(set) var number: UInt64
    /// False if the client has kept the global ID of an earlier connection.
    private(set) var isNew = false
    private let challenge: Bytes
    private unowned let authenticator: any CephMonitorAuthenticator

    /// Starts a login for a client that claims this entity and global ID.
    init(_ entity: Bytes, number: UInt64, authenticator: any CephMonitorAuthenticator) {
        (self.entity, self.number, self.authenticator) = (entity, number, authenticator)
        challenge = authenticator.unguessable(8)
    }

    /// The challenge for the client.
    var encodedChallenge: Bytes {
        .encoding { w in
            w.writeU8(1)
            w.writeRaw(challenge)
        }
    }

    /// The reply to the client's response; nil if its key is wrong. `connectionSecret` is empty if frames are not
    /// encrypted.
    mutating func reply(to proof: Bytes, connectionSecret: Bytes) throws(WireError) -> Bytes? {
        var reader = ByteReader(proof)
        guard try reader.readU16() == Self.loginRequest else {
            throw WireError("its first request is not a login")
        }
        return try logIn(&reader, connectionSecret)
    }

    private mutating func logIn(_ reader: inout ByteReader, _ connectionSecret: Bytes) throws(WireError) -> Bytes? {
        let version = try reader.readU8()
        let own = try reader.readRaw(8), claimed = try reader.readU64()
        _ = try reader.readRaw(1 + 8)
        let former = try reader.readBytes(atMost: CephLimits.maxCephxPayloadBytes)
        let wanted = try version >= 2 && reader.remaining >= 4 ? reader.readU32() : 0
        // As in Ceph, a key without any monitor caps cannot log in.
        guard let admission = verifyChallengeResponse(claimed, own), admission.peer.capabilities.texts[.monitor] != nil
        else {
            return nil
        }
        // Assign a new global ID, unless the session is already open or the client proves that it owns the old ID.
        if peer == nil, number == 0 || !authenticator.isOwner(admission.peer, of: number, showing: former) {
            (number, isNew) = (authenticator.newNumber(), true)
        }
        let session = authenticator.makeSessionKey(admission.secret.cipher), seal = authenticator.seal(session)
        (peer, key) = (admission.peer, session)
        let label = authenticator.loginTicket(for: admission.peer, number: number)
        let login = encodeTicket(
            .login, label, session, Self.loginValiditySeconds, under: authenticator.seal(admission.secret))
        let encryptedSecret = seal.seal(.connectionSecret) { $0.writeBytes(connectionSecret) }
        let further = try issueTickets(wanted, for: admission.peer, under: session)
        return .encoding { w in
            w.writeU16(Self.loginRequest)
            w.writeI32(0)
            w.writeRaw(Self.encodeTicketList([login]))
            w.writeBytes(.encoding { $0.writeBytes(encryptedSecret) })
            w.writeBytes(further)
        }
    }

    /// Verifies the client's response to the challenge. During a key rotation, both the old and the new key are
    /// accepted.
    private func verifyChallengeResponse(_ claimed: UInt64, _ own: Bytes) -> Admission? {
        for _ in 0..<2 {
            guard let admission = authenticator.admission(ofEntity: entity) else { return nil }
            if authenticator.seal(admission.secret).challengeResponse(challenge, own) == claimed { return admission }
        }
        return nil
    }

    /// Issues new tickets for an open session. Returns nil if the client is no longer entitled to tickets.
    mutating func renewTickets(_ request: Bytes) throws(WireError) -> Bytes? {
        var reader = ByteReader(request)
        let kind = try reader.readU16()
        if kind == Self.loginRequest { return try logIn(&reader, .empty) }
        guard kind == Self.ticketRequest, let key else {
            throw WireError("it asks the monitor for 0x\(String(kind, radix: 16))")
        }
        let claimed = try CephAuthorizer.Claim(from: &reader)
        _ = try authenticator.seal(key).open(claimed.sealedNonce, .authorizer)
        _ = try reader.readU8()
        let wanted = try reader.readU32()
        // Look the client up again: its caps may have changed, or its key may have been removed.
        guard let admission = authenticator.admission(ofEntity: entity) else { return nil }
        let tickets = try issueTickets(wanted, for: admission.peer, under: key)
        return .encoding { w in
            w.writeU16(Self.ticketRequest)
            w.writeI32(0)
            w.writeRaw(tickets)
        }
    }

    // MARK: Tickets

    /// Clients also request the auth ticket here, but it is not issued again: a second one would replace their session
    /// key.
    private func issueTickets(_ wanted: UInt32, for peer: AuthenticatedPeer, under session: Secret) throws(WireError)
        -> Bytes
    {
        var tickets: [Bytes] = []
        for target in ServiceBit.allCases where target != .login && wanted & target.rawValue != 0 {
            let secret = authenticator.makeSessionKey(session.cipher)
            // The ticket for monitors is never read.
            var label = Bytes.encoding { $0.writeU64(number) }
            if target != .monitor, let service = CephService(rawValue: UInt8(target.rawValue)) {
                guard let made = authenticator.ticket(for: peer, at: service, number: number, secret: secret) else {
                    throw WireError("there are no tickets yet")
                }
                label = made
            }
            tickets.append(
                encodeTicket(target, label, secret, Self.validitySeconds, under: authenticator.seal(session)))
        }
        return Self.encodeTicketList(tickets)
    }

    /// Encodes a ticket for a service, together with its key, which only the client can decrypt.
    private func encodeTicket(
        _ target: ServiceBit, _ label: Bytes, _ secret: Secret, _ validitySeconds: UInt32, under seal: CephxCipher
    ) -> Bytes {
        .encoding { w in
            w.writeU32(target.rawValue)
            w.writeU8(1)
            w.writeBytes(
                seal.seal(.ticketKey) { w in
                    w.writeU8(1)
                    w.writeU16(secret.cipher.rawValue)
                    w.writeU64(0)
                    w.writeU16(UInt16(secret.bytes.count))
                    w.writeRaw(secret.bytes)
                    w.writeU32(validitySeconds)
                    w.writeU32(0)
                })
            w.writeU8(0)
            w.writeBytes(
                .encoding { w in
                    w.writeU8(1)
                    w.writeU64(1)
                    w.writeBytes(label)
                })
        }
    }

    private static func encodeTicketList(_ tickets: [Bytes]) -> Bytes {
        .encoding { w in
            w.writeU8(1)
            w.writeArray(tickets) { $0.writeRaw($1) }
        }
    }
}
