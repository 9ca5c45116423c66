import CephSession
import CephWire
import ClusterMap
import Conditions
import Testing
import Wire

/// The msgr2 handshake, and the errors that end a connection.
@Suite struct LinkTests {
    /// A client that sends the same bytes as Debian's Ceph clients.
    private struct Peer: ~Copyable {
        var link: Msgr2Connection
        let gate: Gate
        private var parser = CephFrameParser()
        private var hasBanner = false
        /// Changes the content of each frame, before its checksum is computed.
        var tamper: (Bytes) -> Bytes = { $0 }

        init(to service: CephService, number: Int64 = 0, nonce: UInt32 = 0, from host: String = "127.0.0.1") {
            gate = Gate()
            let address = CephAddress(.second, CephAddress.Host(host) ?? .none, port: 4000, nonce: 0)
            let daemon = CephDaemon(service, number: number, nonce: nonce, seals: true)
            link = Msgr2Connection(to: daemon, from: address, authenticator: gate)
        }

        /// Feeds bytes to the connection, and returns its events.
        mutating func feed(_ bytes: Bytes) throws(WireError) -> [Msgr2Connection.Event] {
            var events: [Msgr2Connection.Event] = []
            try bytes.withUnsafeBytes { raw throws(WireError) in
                var input = raw
                while let event = try link.next(&input) { events.append(event) }
            }
            return events
        }

        mutating func feed(
            _ tag: CephTag, _ body: (inout ByteWriter) -> Void
        ) throws(WireError) -> [Msgr2Connection.Event] {
            var writer = ByteWriter(ofPayload: 256)
            writer.writeCephFrame(tag, tamper(.encoding(body)))
            return try feed(writer.finishPayload().joined)
        }

        /// The frames that the connection has sent to the client.
        mutating func receiveFrames() throws(WireError) -> [CephFrame] {
            var bytes = link.takeOutput()?.joined ?? .empty
            if !hasBanner, bytes.count >= 26 {
                hasBanner = true
                bytes = bytes[26..<bytes.count]
            }
            var frames: [CephFrame] = []
            try bytes.withUnsafeBytes { raw throws(WireError) in
                var input = raw
                while let frame = try parser.next(&input) { frames.append(frame) }
            }
            return frames
        }

        mutating func authenticate(method: UInt32 = 1, number: UInt64 = 0) throws(WireError) {
            _ = try feed(.authenticationRequest) { w in
                w.writeU32(method)
                w.writeArray([2, 1] as [UInt32]) { $0.writeU32($1) }
                w.writeBytes(
                    .encoding { w in
                        w.writeU8(10)
                        w.writeU32(8)
                        w.writeString("admin")
                        w.writeU64(number)
                    })
            }
        }

        mutating func identify(dialing nonce: UInt32 = 0) throws(WireError) -> [Msgr2Connection.Event] {
            _ = try feed(.signature) { $0.writeRaw(Bytes(repeating: 0, count: 32)) }
            let own = CephAddress(.second, CephAddress.Host("127.0.0.1") ?? .none, port: 0, nonce: 77)
            let dialed = CephAddress(.second, own.host, port: 6789, nonce: nonce)
            return try feed(.clientIdentity) { w in
                CephAddress.encode(own, into: &w)
                dialed.encode(into: &w)
                for value in [4001, 1, CephFeatures.all, 0, 1, 0] as [UInt64] { w.writeU64(value) }
            }
        }
    }

    /// The first bytes that Debian's `rados` sends.
    private static let first: [UInt8] = {
        let text =
            "636570682076320a10000100000000000000000000000000000001012400000008000000000000000000000000000000000000000000"
            + "3fbd6b06080101011c0000000200000000000000100000000200344e7f0000010000000000000000ddd1eaa6"
        return stride(from: 0, to: text.count, by: 2).map { index in
            UInt8(text.dropFirst(index).prefix(2), radix: 16) ?? 0
        }
    }()

    /// The first bytes dial the nonce 0.
    @Test func metadataServerRefusesAClientOfItsPredecessorAtTheHello() throws {
        var same = Peer(to: .metadata)
        #expect(try same.feed(Bytes(Self.first)).isEmpty)
        var successor = Peer(to: .metadata, nonce: 256)
        #expect((try? successor.feed(Bytes(Self.first))) == nil)
    }

    @Test func localClientIsAdmitted() throws {
        var peer = Peer(to: .monitor)
        // The monitor does not know yet whether the client dialed the manager.
        #expect(try peer.receiveFrames().isEmpty)
        for byte in Self.first { #expect(try peer.feed(Bytes([byte])).isEmpty) }
        #expect(try peer.receiveFrames().map(\.tag) == [.hello])
        try peer.authenticate()
        let done = try peer.receiveFrames()
        #expect(done.map(\.tag) == [.authenticationDone, .signature])
        var reader = ByteReader(done[0].first)
        #expect(try reader.readU64() == 4001)
        guard case .opened(let client)? = try peer.identify().first else {
            Issue.record("the client is not open")
            return
        }
        #expect(client.name == "client.4001 127.0.0.1:0/77")
        #expect(client.entity == "client.admin" && !client.isAtManager)
        #expect(try peer.receiveFrames().map(\.tag) == [.serverIdentity])
        let isOpen = peer.link.isOpen
        #expect(isOpen)
        _ = try peer.feed(.keepAlive) { $0.writeU64(5) }
        #expect(try peer.receiveFrames().map(\.tag) == [.keepAliveReply])
    }

    @Test func remoteClientWithoutCephxIsRefused() throws {
        var peer = Peer(to: .monitor, from: "10.0.0.9")
        _ = try peer.feed(Bytes(Self.first))
        _ = try peer.receiveFrames()
        try peer.authenticate()
        let refusal = try #require(try peer.receiveFrames().first)
        #expect(refusal.tag == .wrongMethod)
        // The client may retry only a few times.
        #expect(throws: WireError.self) { for _ in 0..<20 { try peer.authenticate() } }
    }

    @Test func nonceOfOtherIncarnationIsRejected() throws {
        var peer = Peer(to: .osd, nonce: 5)
        _ = try peer.feed(Bytes(Self.first))
        try peer.authenticate(number: 4001)
        #expect(throws: WireError.self) { _ = try peer.identify(dialing: 4) }
    }

    /// Linux warns of each message whose sender is not the OSD that it has dialed.
    @Test func osdSendsItsIDInHandshake() throws {
        var peer = Peer(to: .osd, number: 7, nonce: 5)
        _ = try peer.feed(Bytes(Self.first))
        try peer.authenticate(number: 4001)
        _ = try peer.identify(dialing: 5)
        let frames = try peer.receiveFrames()
        var reader = ByteReader(try #require(frames.last).first)
        _ = try CephAddress.list(from: &reader)
        #expect(try reader.readI64() == 7)
    }

    @Test func msgr1IsRejected() throws {
        var peer = Peer(to: .monitor)
        #expect(throws: WireError.self) { _ = try peer.feed(Bytes("ceph v027")) }
    }

    /// No input may do more than end the connection. Set `NACRE_SEED` to repeat a run.
    @Suite struct FuzzTests {
        @Test func damagedBeginningsAreRefused() throws {
            var random = Seeded("damagedBeginningsAreRefused")
            for _ in 0..<Seeded.rounds(50) * 40 {
                var peer = Peer(to: .monitor)
                _ = try? peer.feed(Bytes(random.mutated(first + first.suffix(72) + first.suffix(72))))
                let isOpen = peer.link.isOpen
                #expect(!isOpen)
            }
        }

        @Test func damagedHandshakesAdmitNoRemoteClient() throws {
            var random = Seeded("damagedHandshakesAdmitNoRemoteClient")
            var opened: [String: Int] = [:]
            for _ in 0..<Seeded.rounds(50) * 20 {
                let host = random.pick(["127.0.0.1", "10.0.0.9"]), method: UInt32 = random.pick([1, 2])
                var peer = Peer(to: random.pick([.monitor, .osd, .metadata]), from: host)
                peer.tamper = { random.oneIn(3) ? Bytes(random.mutated($0.array)) : $0 }
                guard (try? peer.feed(Bytes(first))) != nil, (try? peer.authenticate(method: method)) != nil,
                    case .opened? = try? peer.identify().first
                else { continue }
                opened[host, default: 0] += 1
                _ = try? peer.feed(random.pick([.keepAlive, .message])) { $0.writeRaw(Bytes(repeating: 1, count: 41)) }
            }
            #expect(Array(opened.keys) == ["127.0.0.1"])
        }
    }
}
