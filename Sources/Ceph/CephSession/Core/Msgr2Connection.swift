import Authentication
import CephWire
import Wire

/// A connection of a client of Ceph's, from its first byte to its last, at the end that it has dialed. A machine without I/O: it takes
/// bytes, and what it has for the client is in `takeOutput`.
///
/// The ends say in turns: the version of the protocol (`banner`), what they are (`hello`), who the client is (`authentication`), that
/// nobody between them has changed any of it (`signature`), and by which addresses they know each other (`identity`). Messages follow.
///
/// Each monitor is also the manager, on the same port. A client's `hello` has the nonce of the address that it dials,
/// so a monitor waits for that before it says what it is.
///
/// Nothing outlives the connection. Clients open another one, and send again what was not answered.
public struct Msgr2Connection: ~Copyable {
    /// What the bytes have come to.
    public enum Event: Sendable {
        /// The client has said who it is: messages follow.
        case opened(CephClient)
        case message(CephMessage)
        /// The client is not let in, and only an administrator can help: a line for the log.
        case refused(String)
    }

    private enum Stage { case banner, hello, authentication, signature, identity, open }

    private var daemon: CephDaemon
    private let peer: CephAddress
    private var stage = Stage.banner
    private var banner: [UInt8] = []
    private var parser = CephFrameParser()
    /// In the place of `parser` once frames are sealed.
    private var sealed: Msgr2SecureFrames?
    private var proof: CephxHandshake
    private var admitted: CephxHandshake.Admitted?
    /// All that the ends have said until the client had proven who it is: they sign it.
    private var heard: [UInt8] = []
    private var said: [UInt8] = []
    private var expectedSignature = Bytes.empty
    private var output = ByteWriter(ofPayload: outputCapacity)
    /// Bytes that `takeOutput` has.
    public private(set) var outputCount = 0
    private var sequence: UInt64 = 0
    private var refusals = 0

    private static let outputCapacity = 1024
    /// How often a client may try another way to say who it is.
    private static let mostRefusals = 8
    private static let modeAdvice =
        "it does not encrypt: allow `secure` in ms_client_mode and ms_mon_client_mode, or map with ms_mode=prefer-crc"

    /// A client has connected to `daemon` from the address `peer`.
    public init(to daemon: CephDaemon, from peer: CephAddress, gatekeeper: any CephGatekeeper) {
        (self.daemon, self.peer) = (daemon, peer)
        proof = CephxHandshake(to: daemon, isLocal: peer.host.isLoopback, gatekeeper: gatekeeper)
        write(CephBanner.own)
        if daemon.service != .monitor { greet() }
    }

    /// True when messages may be sent.
    public var isOpen: Bool { stage == .open }

    // MARK: Input

    /// What the beginning of `input` comes to, which is removed from it. Nil when more must come. After an error the connection is of no
    /// use.
    public mutating func next(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> Event? {
        if stage == .banner {
            let before = input
            let isWhole = try CephBanner.collect(&input, into: &banner)
            heard += before[..<(before.count - input.count)]
            guard isWhole else { return nil }
            stage = .hello
        }
        while let frame = try nextFrame(&input) {
            if let event = try handle(frame) { return event }
        }
        return nil
    }

    private mutating func nextFrame(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> CephFrame? {
        if sealed != nil { return try sealed?.next(&input) }
        guard stage == .hello || stage == .authentication else { return try parser.next(&input) }
        let before = input
        let frame = try parser.next(&input)
        heard += before[..<(before.count - input.count)]
        return frame
    }

    /// Lets `source` put what comes next of a long message where it stays. False when none is under way, or nothing came.
    public mutating func take(from source: (UnsafeMutableRawBufferPointer) -> Int) -> Bool {
        isOpen && parser.take(from: source)
    }

    private mutating func handle(_ frame: CephFrame) throws(WireError) -> Event? {
        switch (stage, frame.tag) {
        case (.open, .message):
            let message = try CephMessage(frame)
            guard message.kind == CephMessage.Kind.authentication.rawValue else { return .message(message) }
            if let answer = try proof.renewal(message) { send(answer) }
        case (.open, .keepAlive): write(.keepAliveAnswer) { $0.writeRaw(frame.first) }
        case (.open, .acknowledgement): break
        case (.hello, .hello):
            if daemon.service == .monitor { answerHello(frame.first) }
            stage = .authentication
        case (.authentication, .authenticationRequest):
            var request = ByteReader(frame.first)
            let method = try request.readU32()
            let modes = try request.readArray(atMost: CephLimits.methods) { r throws(WireError) in try r.readU32() }
            let claim = try request.readBytes(atMost: CephLimits.proof)
            let answer = try proof.request(method, modes, claim)
            try tell(answer, method)
            if case .refused(.mode, _, _) = answer { return .refused(Self.modeAdvice) }
        case (.authentication, .authenticationAnswer):
            var words = ByteReader(frame.first)
            try tell(try proof.answer(try words.readBytes(atMost: CephLimits.proof)), CephMethod.tickets.rawValue)
        case (.signature, .signature):
            guard frame.first.isSameSecret(as: expectedSignature) else {
                throw WireError("somebody has changed what it said")
            }
            stage = .identity
        case (.identity, .clientIdentity): return .opened(try identify(ByteReader(frame.first)))
        default: throw WireError("a frame '\(frame.tag)' at the stage '\(stage)'")
        }
        return nil
    }

    private mutating func answerHello(_ hello: Bytes) {
        var reader = ByteReader(hello)
        if (try? reader.readU8()) != nil, (try? CephAddress(from: &reader))?.nonce == CephManager.nonce {
            daemon = CephDaemon(.manager, number: CephManager.number, nonce: CephManager.nonce, seals: daemon.seals)
            proof.daemon = daemon
        }
        greet()
    }

    private mutating func greet() {
        let (service, address) = (daemon.service, peer)
        write(.hello) { w in
            w.writeU8(service.rawValue)
            address.encode(into: &w)
        }
    }

    private mutating func tell(_ answer: CephxHandshake.Answer, _ method: UInt32) throws(WireError) {
        switch answer {
        case .question(let question): write(.authenticationMore) { $0.writeBytes(question) }
        case .admitted(let admitted): try admit(admitted)
        case .refused(let reason, let methods, let modes):
            refusals += 1
            guard refusals < Self.mostRefusals else { throw WireError("it does not prove who it is") }
            write(.wrongMethod) { w in
                w.writeU32(method)
                w.writeI32(reason.result)
                w.writeArray(methods) { $0.writeU32($1.rawValue) }
                w.writeArray(modes) { $0.writeU32($1.rawValue) }
            }
        }
    }

    private mutating func admit(_ admitted: CephxHandshake.Admitted) throws(WireError) {
        self.admitted = admitted
        let secret = admitted.connectionSecret
        write(.authenticationDone) { w in
            w.writeU64(admitted.number)
            w.writeU32((secret.isEmpty ? CephMode.plain : .sealed).rawValue)
            w.writeBytes(admitted.answer)
        }
        stage = .signature
        if !secret.isEmpty { sealed = Msgr2SecureFrames(secret) }
        // Without a key there is nothing to sign with.
        let nothing = Bytes(repeating: 0, count: 32), seal = proof.seal(of: admitted)
        expectedSignature = seal?.signature(of: Bytes(said)) ?? nothing
        let own = seal?.signature(of: Bytes(heard)) ?? nothing
        (heard, said) = ([], [])
        write(.signature) { $0.writeRaw(own) }
    }

    private mutating func identify(_ identity: consuming ByteReader) throws(WireError) -> CephClient {
        let addresses = try CephAddress.list(from: &identity)
        let dialed = try CephAddress(from: &identity)
        guard dialed.nonce == daemon.nonce else { throw WireError("it looks for another run of this daemon") }
        var address = addresses.first ?? .blank
        if address.host == .none { address.host = peer.host }
        guard !CephInstance.isOfOurs(address) else {
            throw WireError("it claims the address of one of Nacre's clients")
        }
        let number = daemon.number
        write(.serverIdentity) { w in
            // Exactly as the client has dialed it.
            CephAddress.encode(dialed, into: &w)
            w.writeI64(number)
            w.writeU64(1)
            w.writeU64(CephFeatures.all)
            w.writeU64(0)
            // Nothing outlives this connection.
            w.writeU64(1)
            w.writeU64(0)
        }
        stage = .open
        parser.limit = CephLimits.frameBytes
        sealed?.limit = CephLimits.frameBytes
        var client = CephClient(number: admitted?.number ?? 0, address: address, dialed: dialed, proven: admitted?.peer)
        client.entity = admitted?.peer?.entity ?? admitted?.claimed ?? ""
        client.source = peer.host
        return client
    }

    // MARK: Output

    /// Sends a message; only on an open connection.
    public mutating func send(_ message: CephMessage) {
        precondition(isOpen, "a message to a client that has not said who it is")
        sequence += 1
        if sealed == nil {
            message.encode(sequence, into: &output)
        } else {
            sealed?.write(
                .message, message.header(sequence), front: message.front, data: message.data, into: &output)
        }
        outputCount += message.front.count + message.data.count + 128
    }

    private mutating func write(_ tag: CephTag, _ body: (inout ByteWriter) -> Void) {
        let part = Bytes.encoding(body)
        guard sealed == nil else {
            sealed?.write(tag, part, into: &output)
            return outputCount += part.count + 128
        }
        write(.encoding { $0.writeCephFrame(tag, part) })
    }

    private mutating func write(_ bytes: Bytes) {
        output.writeRaw(bytes)
        outputCount += bytes.count
        switch stage {
        case .banner, .hello, .authentication: said += bytes.array
        case .signature, .identity, .open: break
        }
    }

    /// What is for the client; nil for nothing.
    public mutating func takeOutput() -> Payload? {
        guard outputCount > 0 else { return nil }
        var taken = ByteWriter(ofPayload: Self.outputCapacity)
        swap(&taken, &output)
        outputCount = 0
        return taken.finishPayload()
    }
}

/// The first that either end says: eight letters, and two sets of features of the protocol itself: those it has, and those it needs.
enum CephBanner {
    /// The second form of frames, which all clients since release 14.2.11 know.
    private static let form: UInt64 = 1
    private static let letters = Array("ceph v2\n".utf8)
    private static let count = 26

    static let own = Bytes.encoding { w in
        w.writeRaw(Bytes(letters))
        w.writeU16(16)
        w.writeU64(form)
        w.writeU64(0)
    }

    /// Takes the client's from `input`. False when more must come.
    static func collect(_ input: inout UnsafeRawBufferPointer, into banner: inout [UInt8]) throws(WireError) -> Bool {
        let piece = min(count - banner.count, input.count)
        banner.append(contentsOf: input[..<piece])
        input = UnsafeRawBufferPointer(rebasing: input[piece...])
        guard banner.count >= letters.count else { return false }
        guard banner.starts(with: letters) else {
            throw WireError(
                "it does not speak the second version of Ceph's protocol: give it the monitors as v2:ADDRESS:PORT")
        }
        guard banner.count == count else { return false }
        var reader = ByteReader(Bytes(banner))
        _ = try reader.readRaw(letters.count)
        guard try reader.readU16() == 16, try reader.readU64() & form != 0 else {
            throw WireError("it is older than Ceph 14.2.11")
        }
        return true
    }
}

extension CephAddress.Host {
    /// True for an address that only this host has.
    var isLoopback: Bool {
        switch self {
        case .none: false
        case .v4(let address): address >> 24 == 127
        case .v6(let high, let low): high == 0 && low == 1
        }
    }
}
