import Authentication
import CephSession
import CephWire
import Testing
import Wire

/// A Ceph client that authenticates with cephx, written from the protocol's documentation.
final class ProvingClient {
    private var link: Msgr2Connection
    /// Kept here because the connection does not retain it.
    private let gate: Gate
    private var parser = CephFrameParser()
    private var sealed: Msgr2SecureFrames?
    /// All bytes sent and received until authentication is complete.
    private var sent: [UInt8] = []
    private var received: [UInt8] = []
    private var isSigned = false
    private var hasBanner = false

    private static let banner = Bytes.encoding { w in
        w.writeRaw(Bytes("ceph v2\n"))
        w.writeU16(16)
        w.writeU64(1)
        w.writeU64(0)
    }

    /// The tickets that a monitor issued.
    struct Tickets {
        var number: UInt64
        var login: Bytes
        var osd: Bytes
        var osdKey: Secret
    }

    /// The error of the last refusal, and the daemon's log lines.
    private(set) var refusal: Int32?
    private(set) var logged: [String] = []
    private let nonce: UInt32

    /// The manager is dialed at a monitor.
    init(to service: CephService, from host: String, _ gate: Gate) throws {
        let address = CephAddress(.second, try #require(CephAddress.Host(host)), port: 4000, nonce: 0)
        self.gate = gate
        let dialed = CephAddress(.second, address.host, port: 6789, nonce: service == .manager ? CephManager.nonce : 0)
        nonce = dialed.nonce
        let daemon = CephDaemon(service == .manager ? .monitor : service, seals: true)
        link = Msgr2Connection(to: daemon, from: address, authenticator: gate)
        _ = try feed(Self.banner)
        _ = try feed(
            .hello,
            .encoding { w in
                w.writeU8(8)
                dialed.encode(into: &w)
            })
        let hello = try #require(try receiveFrames().first)
        #expect(hello.first[0] == service.rawValue)
    }

    // MARK: Frames

    private func feed(_ bytes: Bytes) throws -> [Msgr2Connection.Event] {
        if !isSigned { sent += bytes.array }
        var events: [Msgr2Connection.Event] = []
        try bytes.withUnsafeBytes { raw in
            var input = raw
            while let event = try link.next(&input) { events.append(event) }
        }
        for case .refused(let line) in events { logged.append(line) }
        return events
    }

    func feed(_ tag: CephTag, _ part: Bytes) throws -> [Msgr2Connection.Event] {
        var writer = ByteWriter(ofPayload: 256)
        if sealed == nil { writer.writeCephFrame(tag, part) } else { sealed?.write(tag, part, into: &writer) }
        return try feed(writer.finishPayload().joined)
    }

    /// Sends a message with parts of the given sizes.
    func send(front: Int, data: Int) throws -> [Msgr2Connection.Event] {
        let message = CephMessage(
            .request, tid: 5, front: Bytes(repeating: 1, count: front), data: Payload(Bytes(repeating: 2, count: data)))
        var writer = ByteWriter(ofPayload: 256)
        if sealed == nil {
            message.encode(1, into: &writer)
        } else {
            sealed?.write(.message, message.header(1), front: message.front, data: message.data, into: &writer)
        }
        return try feed(writer.finishPayload().joined)
    }

    func receiveFrames() throws -> [CephFrame] {
        var bytes = link.takeOutput()?.joined ?? .empty
        if !hasBanner {
            hasBanner = true
            received += bytes[0..<Self.banner.count].array
            bytes = bytes[Self.banner.count..<bytes.count]
        }
        var frames: [CephFrame] = []
        try bytes.withUnsafeBytes { raw in
            var input = raw
            while !input.isEmpty {
                let before = input
                guard let frame = try sealed == nil ? parser.next(&input) : sealed?.next(&input) else { return }
                if !isSigned { received += before[..<(before.count - input.count)] }
                frames.append(frame)
                // The following frames may be encrypted.
                if frame.tag == .authenticationDone {
                    isSigned = true
                    rest = Bytes(Array(input))
                    return
                }
            }
        }
        for frame in frames where frame.tag == .wrongMethod {
            var reader = ByteReader(frame.first)
            _ = try reader.readU32()
            refusal = try reader.readI32()
        }
        return frames
    }
    private var rest = Bytes.empty

    // MARK: Authentication

    private func requestAuthentication(_ claim: Bytes, modes: [UInt32]) throws {
        _ = try feed(
            .authenticationRequest,
            .encoding { w in
                w.writeU32(2)
                w.writeArray(modes) { $0.writeU32($1) }
                w.writeBytes(claim)
            })
    }

    /// Logs in at a monitor as `client.vms` with this key. Returns nil if refused. `former` are the tickets of an
    /// earlier login.
    func logIn(_ secret: Secret, modes: [UInt32], after former: Tickets? = nil) throws -> Tickets? {
        try requestAuthentication(
            .encoding { w in
                w.writeU8(10)
                w.writeU32(8)
                w.writeString("vms")
                w.writeU64(former?.number ?? 0)
            }, modes: modes)
        let question = try #require(try receiveFrames().first)
        guard question.tag == .authenticationMore else { return nil }
        var payload = ByteReader(question.first)
        payload = ByteReader(try payload.readBytes(atMost: 9))
        _ = try payload.readU8()
        let challenge = try payload.readRaw(8), own = Bytes("12345678"), seal = gate.seal(secret)
        _ = try feed(
            .authenticationReply,
            .encoding { w in
                w.writeBytes(
                    .encoding { w in
                        w.writeU16(0x0100)
                        w.writeU8(3)
                        w.writeRaw(own)
                        w.writeU64(seal.challengeResponse(challenge, own))
                        w.writeU8(1)
                        w.writeU64(0)
                        w.writeBytes(former?.login ?? .empty)
                        // Request the monitor, MDS and OSD tickets, like the kernel, which needs all of them. librados
                        // also requests the login ticket.
                        w.writeU32(1 | 2 | 4 | 32)
                    })
            })
        let done = try #require(try receiveFrames().first)
        guard done.tag == .authenticationDone else { return nil }
        var reader = ByteReader(done.first)
        let number = try reader.readU64()
        let mode = try reader.readU32()
        reader = ByteReader(try reader.readBytes(atMost: 4096))
        #expect(try reader.readU16() == 0x0100)
        #expect(try reader.readI32() == 0)
        let login = try #require(try tickets(&reader, seal)[32]), session = gate.seal(login.key)
        var hidden = ByteReader(try reader.readBytes(atMost: 4096))
        hidden = try session.open(try hidden.readBytes(atMost: 4096), .connectionSecret)
        let connection = try hidden.readBytes(atMost: 64)
        #expect(connection.isEmpty == (mode == 1))
        reader = ByteReader(try reader.readBytes(atMost: 4096))
        let further = try tickets(&reader, session)
        #expect(further.keys.sorted() == [1, 2, 4])
        let osd = try #require(further[4])
        try sign(session, connection)
        return Tickets(number: number, login: login.label, osd: osd.label, osdKey: osd.key)
    }

    /// Keyed by service bit.
    private func tickets(
        _ reader: inout ByteReader, _ seal: CephxCipher
    ) throws -> [UInt32: (label: Bytes, key: Secret)] {
        #expect(try reader.readU8() == 1)
        var tickets: [UInt32: (label: Bytes, key: Secret)] = [:]
        for _ in 0..<(try reader.readU32()) { tickets[try reader.readU32()] = try ticket(&reader, seal) }
        return tickets
    }

    private func ticket(_ reader: inout ByteReader, _ seal: CephxCipher) throws -> (label: Bytes, key: Secret) {
        _ = try reader.readU8()
        var hidden = try seal.open(try reader.readBytes(atMost: 4096), .ticketKey)
        _ = try hidden.readU8()
        let type = try hidden.readU16()
        let cipher = try #require(Secret.Cipher(rawValue: type))
        _ = try hidden.readU64()
        let size = Int(try hidden.readU16())
        let bytes = try hidden.readRaw(size)
        let key = try #require(Secret(bytes, cipher: cipher))
        #expect(try hidden.readU32() >= 3600)
        #expect(try reader.readU8() == 0)
        var shown = ByteReader(try reader.readBytes(atMost: 4096))
        _ = try shown.readRaw(1 + 8)
        return (try shown.readBytes(atMost: 4096), key)
    }

    /// Presents its ticket to an OSD. Returns false if refused.
    func show(_ tickets: Tickets, modes: [UInt32]) throws -> Bool {
        let seal = gate.seal(tickets.osdKey)
        func claim(_ challenge: UInt64?) -> Bytes {
            .encoding { w in
                w.writeU8(1)
                w.writeU64(tickets.number)
                w.writeU32(4)
                w.writeU8(1)
                w.writeU64(1)
                w.writeBytes(tickets.osd)
                w.writeBytes(
                    seal.seal(.authorizer) { w in
                        w.writeU8(2)
                        w.writeU64(99)
                        w.writeBool(challenge != nil)
                        w.writeU64((challenge ?? 0) &+ 1)
                    })
            }
        }
        try requestAuthentication(claim(nil), modes: modes)
        let question = try #require(try receiveFrames().first)
        guard question.tag == .authenticationMore else { return false }
        var payload = ByteReader(question.first)
        payload = try seal.open(try payload.readBytes(atMost: 4096), .challenge)
        _ = try payload.readU8()
        let challenge = try payload.readU64()
        _ = try feed(.authenticationReply, .encoding { $0.writeBytes(claim(challenge)) })
        let done = try #require(try receiveFrames().first)
        guard done.tag == .authenticationDone else { return false }
        var reader = ByteReader(done.first)
        _ = try reader.readRaw(8 + 4)
        reader = ByteReader(try reader.readBytes(atMost: 4096))
        reader = try seal.open(try reader.readBytes(atMost: 4096), .reply)
        let version = try reader.readU8()
        #expect(try reader.readU64() == 100)
        try sign(seal, version == 2 ? try reader.readBytes(atMost: 64) : .empty)
        return true
    }

    private func sign(_ seal: CephxCipher, _ connection: Bytes) throws {
        if !connection.isEmpty {
            // Swap the nonces: this end receives with the daemon's sending nonce.
            sealed = Msgr2SecureFrames(
                .encoding { w in
                    w.writeRaw(connection[0..<16])
                    w.writeRaw(connection[28..<40])
                    w.writeRaw(connection[16..<28])
                    w.writeRaw(connection[40..<64])
                })
        }
        let frame = try rest.withUnsafeBytes { raw in
            var input = raw
            return try sealed == nil ? parser.next(&input) : sealed?.next(&input)
        }
        #expect(frame?.tag == .signature && frame?.first == seal.signature(of: Bytes(sent)))
        _ = try feed(.signature, seal.signature(of: Bytes(received)))
    }

    /// Sends its identity, which opens the connection.
    func open(at host: String = "10.0.0.9") throws -> CephClient? {
        let own = CephAddress(.second, try #require(CephAddress.Host(host)), port: 0, nonce: 77)
        let events = try feed(
            .clientIdentity,
            .encoding { w in
                CephAddress.encode(own, into: &w)
                CephAddress(.second, own.host, port: 6789, nonce: nonce).encode(into: &w)
                for value in [4001, 1, CephFeatures.all, 0, 1, 0] as [UInt64] { w.writeU64(value) }
            })
        guard case .opened(let client)? = events.first else { return nil }
        #expect(try receiveFrames().map(\.tag) == [.serverIdentity])
        return client
    }
}
