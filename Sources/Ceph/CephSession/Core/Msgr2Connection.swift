import Authentication
import CephWire
import Wire

/// The server side of a msgr2 connection. A state machine without I/O: it takes bytes, and `takeOutput` returns the
/// bytes for the client.
///
/// The handshake exchanges the protocol version (`banner`), the entity types (`hello`), the client's credentials
/// (`authentication`), signatures of all this (`signature`), and the addresses (`identity`). Messages follow.
///
/// Each monitor is also the manager, on the same port. A client's `hello` has the nonce of the address that it dials,
/// so a monitor waits for that before it sends its own `hello`.
///
/// Connections to monitors and OSDs are lossy: clients reconnect, and resend unanswered requests. Those to a metadata
/// server are lossless: its owner numbers the messages, keeps them until they are acknowledged, and sends them again
/// when the client resumes with the cookie of its first connection.
public struct Msgr2Connection: ~Copyable {
    /// The result of parsing input.
    public enum Event: Sendable {
        /// The handshake is complete, and messages follow.
        case opened(CephClient)
        case message(CephMessage)
        /// The client of a lossless connection has received all messages up to this number.
        case acknowledged(UInt64)
        /// The client is refused for a reason that an administrator must fix. The text is for the log.
        case refused(String)
    }

    private enum Stage { case banner, hello, authentication, signature, identity, open }

    private var daemon: CephDaemon
    private let peer: CephAddress
    private unowned let authenticator: any CephAuthenticator
    private var stage = Stage.banner
    private var banner: [UInt8] = []
    private var parser = CephFrameParser()
    /// Replaces `parser` in secure mode.
    private var sealed: Msgr2SecureFrames?
    private var handshake: CephxHandshake
    private var admitted: CephxHandshake.AdmittedClient?
    /// All bytes received and sent until authentication is complete. Both ends sign them.
    private var receivedBytes: [UInt8] = []
    private var sentBytes: [UInt8] = []
    private var expectedSignature = Bytes.empty
    private var output = ByteWriter(ofPayload: outputCapacity)
    /// Bytes waiting for `takeOutput`.
    public private(set) var outputCount = 0
    private var sequence: UInt64 = 0
    private var refusals = 0

    private static let outputCapacity = 1024
    /// How often a client may retry authentication.
    private static let maxRefusals = 8
    private static let otherIncarnation = WireError("it expects another incarnation of this daemon")
    private static let modeAdvice =
        "it does not encrypt: allow `secure` in ms_client_mode and ms_mon_client_mode, or map with ms_mode=prefer-crc"

    /// A client has connected to `daemon` from the address `peer`.
    public init(to daemon: CephDaemon, from peer: CephAddress, authenticator: any CephAuthenticator) {
        (self.daemon, self.peer, self.authenticator) = (daemon, peer, authenticator)
        handshake = CephxHandshake(to: daemon, isLocal: peer.host.isLoopback, authenticator: authenticator)
        write(CephBanner.own)
        if daemon.service != .monitor { sendHello() }
    }

    /// True when messages may be sent.
    public var isOpen: Bool { stage == .open }

    private var isLossless: Bool { daemon.service == .metadata }

    // MARK: Input

    /// Consumes `input` up to the next event. Returns nil if more input is needed. After an error the connection is
    /// unusable.
    public mutating func next(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> Event? {
        if stage == .banner {
            let before = input
            let isWhole = try CephBanner.collect(&input, into: &banner)
            receivedBytes += before[..<(before.count - input.count)]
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
        receivedBytes += before[..<(before.count - input.count)]
        return frame
    }

    /// Lets `source` write the next bytes of a long message directly into its buffer. Returns false if no such message
    /// is in progress, or nothing arrived.
    public mutating func take(from source: (UnsafeMutableRawBufferPointer) -> Int) -> Bool {
        isOpen && parser.take(from: source)
    }

    private mutating func handle(_ frame: CephFrame) throws(WireError) -> Event? {
        switch (stage, frame.tag) {
        case (.open, .message):
            let message = try CephMessage(frame)
            guard message.kind == CephMessage.Kind.authentication.rawValue else { return .message(message) }
            if let response = try handshake.renewTickets(message) { send(response) }
        case (.open, .keepAlive): write(.keepAliveReply) { $0.writeRaw(frame.first) }
        case (.open, .acknowledgement):
            var reader = ByteReader(frame.first)
            if isLossless { return .acknowledged(try reader.readU64()) }
        case (.hello, .hello):
            let nonce = Self.dialedNonce(inHello: frame.first)
            if daemon.service == .monitor { replyToHello(nonce) }
            // Check the daemon's nonce now, because a resume request carries no address. If the wrong incarnation
            // replied that the connection is unknown, the client would drop its session.
            if isLossless, nonce != daemon.nonce { throw Self.otherIncarnation }
            stage = .authentication
        case (.authentication, .authenticationRequest):
            var request = ByteReader(frame.first)
            let method = try request.readU32()
            let modes = try request.readArray(atMost: CephLimits.maxAuthMethods) { r throws(WireError) in
                try r.readU32()
            }
            let claim = try request.readBytes(atMost: CephLimits.maxCephxPayloadBytes)
            let response = try handshake.handleAuthRequest(method, modes, claim)
            try sendAuthReply(response, method)
            if case .refused(.mode, _, _) = response { return .refused(Self.modeAdvice) }
        case (.authentication, .authenticationReply):
            var payload = ByteReader(frame.first)
            try sendAuthReply(
                try handshake.handleChallengeResponse(try payload.readBytes(atMost: CephLimits.maxCephxPayloadBytes)),
                CephAuthMethod.tickets.rawValue)
        case (.signature, .signature):
            guard frame.first.isSameSecret(as: expectedSignature) else {
                throw WireError("its handshake was tampered with")
            }
            stage = .identity
        case (.identity, .clientIdentity): return .opened(try handleIdentity(ByteReader(frame.first)))
        case (.identity, .reconnect) where isLossless:
            return try resumeSession(ByteReader(frame.first)).map(Event.opened)
        default: throw WireError("a frame '\(frame.tag)' at the stage '\(stage)'")
        }
        return nil
    }

    private static func dialedNonce(inHello hello: Bytes) -> UInt32? {
        var reader = ByteReader(hello)
        return (try? reader.readU8()) == nil ? nil : (try? CephAddress(from: &reader))?.nonce
    }

    private mutating func replyToHello(_ dialedNonce: UInt32?) {
        if dialedNonce == CephManager.nonce {
            daemon = CephDaemon(.manager, number: CephManager.number, nonce: CephManager.nonce, seals: daemon.seals)
            handshake.daemon = daemon
        }
        sendHello()
    }

    private mutating func sendHello() {
        let (service, address) = (daemon.service, peer)
        write(.hello) { w in
            w.writeU8(service.rawValue)
            address.encode(into: &w)
        }
    }

    private mutating func sendAuthReply(_ response: CephxHandshake.Reply, _ method: UInt32) throws(WireError) {
        switch response {
        case .challenge(let challenge): write(.authenticationMore) { $0.writeBytes(challenge) }
        case .admitted(let admitted): try completeAuthentication(admitted)
        case .refused(let reason, let methods, let modes):
            refusals += 1
            guard refusals < Self.maxRefusals else { throw WireError("it does not authenticate") }
            write(.wrongMethod) { w in
                w.writeU32(method)
                w.writeI32(reason.result)
                w.writeArray(methods) { $0.writeU32($1.rawValue) }
                w.writeArray(modes) { $0.writeU32($1.rawValue) }
            }
        }
    }

    private mutating func completeAuthentication(_ admitted: CephxHandshake.AdmittedClient) throws(WireError) {
        self.admitted = admitted
        let secret = admitted.connectionSecret
        write(.authenticationDone) { w in
            w.writeU64(admitted.number)
            w.writeU32((secret.isEmpty ? CephConnectionMode.plain : .sealed).rawValue)
            w.writeBytes(admitted.reply)
        }
        stage = .signature
        if !secret.isEmpty { sealed = Msgr2SecureFrames(secret) }
        // Without a key there is nothing to sign with.
        let nothing = Bytes(repeating: 0, count: 32), seal = handshake.signingCipher(of: admitted)
        expectedSignature = seal?.signature(of: Bytes(sentBytes)) ?? nothing
        let own = seal?.signature(of: Bytes(receivedBytes)) ?? nothing
        (receivedBytes, sentBytes) = ([], [])
        write(.signature) { $0.writeRaw(own) }
    }

    private mutating func handleIdentity(_ identity: consuming ByteReader) throws(WireError) -> CephClient {
        let addresses = try CephAddress.list(from: &identity)
        let dialed = try CephAddress(from: &identity)
        guard dialed.nonce == daemon.nonce else { throw Self.otherIncarnation }
        var address = addresses.first ?? .blank
        if address.host == .none { address.host = peer.host }
        guard !CephInstance.isNacreClient(address) else {
            throw WireError("it claims the address of one of Nacre's clients")
        }
        let number = daemon.number
        let cookie =
            isLossless ? authenticator.unguessable(8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) } | 1 : 0
        write(.serverIdentity) { w in
            // Echo the address exactly as the client dialed it.
            CephAddress.encode(dialed, into: &w)
            w.writeI64(number)
            w.writeU64(1)
            w.writeU64(CephFeatures.all)
            w.writeU64(0)
            // The flag of a lossy connection.
            w.writeU64(cookie == 0 ? 1 : 0)
            w.writeU64(cookie)
        }
        return enterOpenStage(to: address, dialed: dialed, cookie: cookie)
    }

    /// Continues a lossless connection. Returns nil if it is unknown: the client then identifies itself anew.
    private mutating func resumeSession(_ request: consuming ByteReader) throws(WireError) -> CephClient? {
        let address = try CephAddress.list(from: &request).first ?? .blank
        _ = try request.readU64()
        let cookie = try request.readU64()
        _ = try request.readRaw(8 + 8)
        let received = try request.readU64()
        guard let last = authenticator.lastReceived(from: admitted?.number ?? 0, cookie: cookie) else {
            write(.reset) { $0.writeBool(true) }
            return nil
        }
        write(.reconnectDone) { $0.writeU64(last) }
        var client = enterOpenStage(to: address, dialed: .blank, cookie: cookie)
        client.resumesAfter = received
        return client
    }

    private mutating func enterOpenStage(to address: CephAddress, dialed: CephAddress, cookie: UInt64) -> CephClient {
        stage = .open
        parser.limit = CephLimits.maxFrameBytes
        sealed?.limit = CephLimits.maxFrameBytes
        var client = CephClient(
            number: admitted?.number ?? 0, address: address, dialed: dialed, authenticatedPeer: admitted?.peer)
        client.entity = admitted?.peer?.entity ?? admitted?.claimed ?? ""
        (client.source, client.cookie, client.isNew) = (peer.host, cookie, admitted?.isNew ?? false)
        return client
    }

    // MARK: Output

    /// Sends a message; only on an open connection.
    public mutating func send(_ message: CephMessage) {
        precondition(isOpen, "a message to a client that has not said who it is")
        sequence = isLossless ? message.sequence : sequence + 1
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
        case .banner, .hello, .authentication: sentBytes += bytes.array
        case .signature, .identity, .open: break
        }
    }

    /// The pending output; nil if there is none.
    public mutating func takeOutput() -> Payload? {
        guard outputCount > 0 else { return nil }
        var taken = ByteWriter(ofPayload: Self.outputCapacity)
        swap(&taken, &output)
        outputCount = 0
        return taken.finishPayload()
    }
}

/// The msgr2 banner: eight characters, then the protocol features that the sender supports and those that it requires.
enum CephBanner {
    /// The msgr2.1 frame format, which all clients since release 14.2.11 support.
    private static let format: UInt64 = 1
    private static let magic = Array("ceph v2\n".utf8)
    private static let count = 26

    static let own = Bytes.encoding { w in
        w.writeRaw(Bytes(magic))
        w.writeU16(16)
        w.writeU64(format)
        w.writeU64(0)
    }

    /// Collects the client's banner from `input`. Returns false if it is incomplete.
    static func collect(_ input: inout UnsafeRawBufferPointer, into banner: inout [UInt8]) throws(WireError) -> Bool {
        let piece = min(count - banner.count, input.count)
        banner.append(contentsOf: input[..<piece])
        input = UnsafeRawBufferPointer(rebasing: input[piece...])
        guard banner.count >= magic.count else { return false }
        guard banner.starts(with: magic) else {
            throw WireError(
                "it does not speak msgr2: give it the monitors as v2:ADDRESS:PORT")
        }
        guard banner.count == count else { return false }
        var reader = ByteReader(Bytes(banner))
        _ = try reader.readRaw(magic.count)
        guard try reader.readU16() == 16, try reader.readU64() & format != 0 else {
            throw WireError("it is older than Ceph 14.2.11")
        }
        return true
    }
}

extension CephAddress.Host {
    var isLoopback: Bool {
        switch self {
        case .none: false
        case .v4(let address): address >> 24 == 127
        case .v6(let high, let low): high == 0 && low == 1
        }
    }
}
