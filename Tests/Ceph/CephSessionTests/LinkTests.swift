import CephSession
import CephWire
import ClusterMap
import Conditions
import Testing
import Wire

/// How a connection of one of Ceph's clients begins, and what ends it.
@Suite struct LinkTests {
    /// A client at the other end, which writes what Debian's do.
    private struct Peer: ~Copyable {
        var link: Msgr2Connection
        let gate: Gate
        private var parser = CephFrameParser()
        private var hasBanner = false

        init(to service: CephService, number: Int64 = 0, nonce: UInt32 = 0, from host: String = "127.0.0.1") {
            gate = Gate()
            let address = CephAddress(.second, CephAddress.Host(host) ?? .none, port: 4000, nonce: 0)
            let daemon = CephDaemon(service, number: number, nonce: nonce, seals: true)
            link = Msgr2Connection(to: daemon, from: address, gatekeeper: gate)
        }

        /// Gives the link bytes, and returns what they came to.
        mutating func say(_ bytes: Bytes) throws(WireError) -> [Msgr2Connection.Event] {
            var events: [Msgr2Connection.Event] = []
            try bytes.withUnsafeBytes { raw throws(WireError) in
                var input = raw
                while let event = try link.next(&input) { events.append(event) }
            }
            return events
        }

        mutating func say(
            _ tag: CephTag, _ body: (inout ByteWriter) -> Void
        ) throws(WireError) -> [Msgr2Connection.Event] {
            var writer = ByteWriter(ofPayload: 256)
            writer.writeCephFrame(tag, .encoding(body))
            return try say(writer.finishPayload().joined)
        }

        /// The frames that the link has for the client.
        mutating func hear() throws(WireError) -> [CephFrame] {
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
            _ = try say(.authenticationRequest) { w in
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
            _ = try say(.signature) { $0.writeRaw(Bytes(repeating: 0, count: 32)) }
            let own = CephAddress(.second, CephAddress.Host("127.0.0.1") ?? .none, port: 0, nonce: 77)
            let dialed = CephAddress(.second, own.host, port: 6789, nonce: nonce)
            return try say(.clientIdentity) { w in
                CephAddress.encode(own, into: &w)
                dialed.encode(into: &w)
                for value in [4001, 1, CephFeatures.all, 0, 1, 0] as [UInt64] { w.writeU64(value) }
            }
        }
    }

    /// The first that Debian's `rados` says.
    private static let first: [UInt8] = {
        let text =
            "636570682076320a10000100000000000000000000000000000001012400000008000000000000000000000000000000000000000000"
            + "3fbd6b06080101011c0000000200000000000000100000000200344e7f0000010000000000000000ddd1eaa6"
        return stride(from: 0, to: text.count, by: 2).map { index in
            UInt8(text.dropFirst(index).prefix(2), radix: 16) ?? 0
        }
    }()

    @Test func aClientOfThisHostIsLetIn() throws {
        var peer = Peer(to: .monitor)
        // It does not know yet whether the manager is meant.
        #expect(try peer.hear().isEmpty)
        for byte in Self.first { #expect(try peer.say(Bytes([byte])).isEmpty) }
        #expect(try peer.hear().map(\.tag) == [.hello])
        try peer.authenticate()
        let done = try peer.hear()
        #expect(done.map(\.tag) == [.authenticationDone, .signature])
        var reader = ByteReader(done[0].first)
        #expect(try reader.readU64() == 4001)
        guard case .opened(let client)? = try peer.identify().first else {
            Issue.record("the client is not open")
            return
        }
        #expect(client.name == "client.4001 127.0.0.1:0/77")
        #expect(client.entity == "client.admin" && !client.isAtManager)
        #expect(try peer.hear().map(\.tag) == [.serverIdentity])
        let isOpen = peer.link.isOpen
        #expect(isOpen)
        _ = try peer.say(.keepAlive) { $0.writeU64(5) }
        #expect(try peer.hear().map(\.tag) == [.keepAliveAnswer])
    }

    @Test func whoMustProveSomethingIsToldHow() throws {
        var peer = Peer(to: .monitor, from: "10.0.0.9")
        _ = try peer.say(Bytes(Self.first))
        _ = try peer.hear()
        try peer.authenticate()
        let refusal = try #require(try peer.hear().first)
        #expect(refusal.tag == .wrongMethod)
        // It may try for a while.
        #expect(throws: WireError.self) { for _ in 0..<20 { try peer.authenticate() } }
    }

    @Test func anotherRunOfADaemonIsNotMeant() throws {
        var peer = Peer(to: .osd, nonce: 5)
        _ = try peer.say(Bytes(Self.first))
        try peer.authenticate(number: 4001)
        #expect(throws: WireError.self) { _ = try peer.identify(dialing: 4) }
    }

    /// Linux warns of each message whose sender is not the OSD that it has dialed.
    @Test func anOSDSaysItsNumber() throws {
        var peer = Peer(to: .osd, number: 7, nonce: 5)
        _ = try peer.say(Bytes(Self.first))
        try peer.authenticate(number: 4001)
        _ = try peer.identify(dialing: 5)
        let frames = try peer.hear()
        var reader = ByteReader(try #require(frames.last).first)
        _ = try CephAddress.list(from: &reader)
        #expect(try reader.readI64() == 7)
    }

    @Test func theFirstProtocolIsNotSpoken() throws {
        var peer = Peer(to: .monitor)
        #expect(throws: WireError.self) { _ = try peer.say(Bytes("ceph v027")) }
    }

    /// Whatever comes ends the connection at most. `NACRE_SEED` repeats a run.
    @Test func damagedBeginningsAreRefused() throws {
        var random = Seeded("damagedBeginningsAreRefused")
        for _ in 0..<2000 {
            var peer = Peer(to: .monitor)
            var bytes = Self.first + Self.first.suffix(72) + Self.first.suffix(72)
            for _ in 0..<3 {
                let place = Int.random(in: 0..<bytes.count, using: &random)
                bytes[place] = UInt8.random(in: 0...255, using: &random)
            }
            _ = try? peer.say(Bytes(bytes))
            let isOpen = peer.link.isOpen
            #expect(!isOpen)
        }
    }
}
