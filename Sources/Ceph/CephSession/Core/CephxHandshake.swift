import Authentication
import CephWire
import SecureTransport
import Wire

/// How one of Ceph's clients says who it is, and proves it: with its key to a monitor, with a ticket to an OSD, or not at all where nobody
/// needs to. A machine without I/O: it takes what the client says, and gives what it is told.
struct CephxHandshake {
    /// What a client is told.
    enum Answer {
        /// It has to say more.
        case question(Bytes)
        case admitted(Admitted)
        /// It may try another way, one of these.
        case refused(Refusal, [CephMethod], [CephMode])
    }

    /// Why a client is not let in.
    enum Refusal {
        case wrongProof
        case method
        case mode

        /// Linux names the method or the mode only after EOPNOTSUPP.
        var result: Int32 { self == .wrongProof ? -13 : -95 }
    }

    /// A client that may go on.
    struct Admitted {
        var number: UInt64
        /// What it needs to know itself.
        var answer: Bytes
        /// With which both ends sign what they have said; nil where nothing was proven.
        var key: Secret?
        /// For sealing frames; empty where they are sent as they are.
        var connectionSecret: Bytes = .empty
        var peer: AuthenticatedPeer?
        /// The entity that it names without proof.
        var claimed = ""
    }

    var daemon: CephDaemon
    private let isLocal: Bool
    private unowned let gatekeeper: any CephGatekeeper
    private var modes: [CephMode] = []
    private var login: CephxServer?
    private var authorizer: CephAuthorizer?

    private static let clients: UInt32 = 8

    /// A client has connected to `daemon`, from this host where `isLocal` says so.
    init(to daemon: CephDaemon, isLocal: Bool, gatekeeper: any CephGatekeeper) {
        (self.daemon, self.isLocal, self.gatekeeper) = (daemon, isLocal, gatekeeper)
    }

    private var mayComeUnproven: Bool { isLocal && gatekeeper.admitsUnproven }

    /// Who connects from elsewhere has its frames sealed, unless this cluster wants none of that.
    private var mode: CephMode? {
        if daemon.seals, modes.contains(.sealed) { return .sealed }
        if !daemon.seals || isLocal, modes.contains(.plain) { return .plain }
        return modes.contains(.sealed) ? .sealed : nil
    }

    /// Nil at other daemons than monitors.
    private var monitor: (any CephMonitorGatekeeper)? {
        daemon.service == .monitor ? (gatekeeper as? any CephMonitorGatekeeper) : nil
    }

    private func refusal(_ reason: Refusal) -> Answer {
        .refused(
            reason, mayComeUnproven ? [.tickets, .none] : [.tickets],
            daemon.seals && !isLocal ? [.sealed] : [.sealed, .plain])
    }

    /// A client asks to be let in by a method, and names how it can send frames.
    mutating func request(_ method: UInt32, _ modes: [UInt32], _ claim: Bytes) throws(WireError) -> Answer {
        self.modes = modes.compactMap(CephMode.init)
        (login, authorizer) = (nil, nil)
        switch CephMethod(rawValue: method) {
        case CephMethod.none? where mayComeUnproven: return try admit(claim)
        case .tickets?:
            guard mode != nil else { return refusal(.mode) }
            guard let monitor else {
                authorizer = CephAuthorizer(gatekeeper)
                return try answer(claim)
            }
            guard monitor.hasTickets else { return refusal(.method) }
            let (entity, number) = try Self.claimed(claim)
            let login = CephxServer(entity, number: number, gatekeeper: monitor)
            self.login = login
            return .question(login.question)
        default: return refusal(.method)
        }
    }

    /// What a client claims to be: what stands before it says what sort of claim it is.
    private static func claimed(_ claim: Bytes) throws(WireError) -> (entity: Bytes, number: UInt64) {
        var reader = ByteReader(claim)
        _ = try reader.readU8()
        let kind = try reader.readU32(), name = try reader.readBytes(atMost: CephLimits.name)
        // Daemons of Ceph's are no peers of ours.
        let entity = kind == clients ? Bytes(Array("client.".utf8) + name.array) : .empty
        return (entity, try reader.readU64())
    }

    private func admit(_ claim: Bytes) throws(WireError) -> Answer {
        let (entity, claimed) = try Self.claimed(claim)
        guard let number = claimed == 0 ? monitor?.newNumber() : claimed else {
            throw WireError("a client without a number")
        }
        return .admitted(Admitted(number: number, answer: .empty, claimed: String(entity)))
    }

    /// A client answers a question.
    mutating func answer(_ words: Bytes) throws(WireError) -> Answer {
        let secret: Bytes = mode == .sealed ? gatekeeper.unguessable(Msgr2SecureFrames.secretSize) : .empty
        if login != nil {
            guard let answer = try login?.answer(to: words, connectionSecret: secret), let login else {
                return refusal(.wrongProof)
            }
            return .admitted(
                Admitted(
                    number: login.number, answer: answer, key: login.key, connectionSecret: secret, peer: login.peer))
        }
        guard authorizer != nil else { throw WireError("an answer that nobody has asked for") }
        switch try authorizer?.answer(to: words, connectionSecret: secret) {
        case .question(let question)?: return .question(question)
        case .done(let answer)?:
            return .admitted(
                Admitted(
                    number: authorizer?.number ?? 0, answer: answer, key: authorizer?.key, connectionSecret: secret,
                    peer: authorizer?.peer))
        case nil: return refusal(.wrongProof)
        }
    }

    /// With which both ends sign; nil where nothing was proven.
    func seal(of admitted: Admitted) -> CephxCipher? { admitted.key.map { gatekeeper.seal($0) } }

    /// The answer to an open session that asks a monitor for new tickets; nil where that has given none.
    mutating func renewal(_ message: CephMessage) throws(WireError) -> CephMessage? {
        guard login != nil else { return nil }
        var reader = ByteReader(message.front)
        _ = try reader.readRaw(8 + 2 + 8 + 4)
        let answer = try login?.renewed(try reader.readBytes(atMost: CephLimits.proof))
        let front = Bytes.encoding { w in
            w.writeU32(CephMethod.tickets.rawValue)
            w.writeI32(answer == nil ? Refusal.wrongProof.result : 0)
            w.writeU64(login?.number ?? 0)
            w.writeBytes(answer ?? .empty)
            w.writeString("")
        }
        return CephMessage(.authenticationAnswer, tid: message.tid, front: front)
    }
}

/// Ways to prove who one is.
enum CephMethod: UInt32 {
    case none = 1
    case tickets = 2
}

/// Ways to send frames.
enum CephMode: UInt32 {
    /// With checksums.
    case plain = 1
    /// So that only the ends can read them.
    case sealed = 2
}
