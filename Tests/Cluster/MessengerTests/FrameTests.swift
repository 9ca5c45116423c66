import Conditions
import Testing
import Wire

import Messenger

@Suite struct FrameTests {
    private func frame(_ kind: FrameKind, _ payload: Bytes, sequence: UInt64 = 0) -> [UInt8] {
        let payload = Payload(payload)
        let header = FrameHeader(
            kind, payload: payload, payloadChecksum: payload.checksum, sequence: sequence, acknowledged: 7)
        let out = OutgoingFrame(header: header, payload: payload)
        var bytes = [UInt8](repeating: 0xff, count: out.byteCount)
        bytes.withUnsafeMutableBytes { out.encode(into: $0) }
        return bytes
    }

    /// Feeds `bytes` in pieces and returns the frames. After each piece, the parser may receive the next part of a long
    /// payload directly.
    private func parse(
        _ bytes: [UInt8], piece: () -> Int, limit: Int = MessengerLimits.payloadBytes
    ) throws -> [(header: FrameHeader, payload: Bytes)] {
        var parser = FrameParser()
        parser.payloadLimit = limit
        var frames: [(header: FrameHeader, payload: Bytes)] = []
        var start = 0
        while start < bytes.count {
            let end = min(bytes.count, start + max(1, piece()))
            let result: Result<Void, WireError> = bytes[start..<end].withUnsafeBytes { raw in
                var input = raw
                do throws(WireError) {
                    while let frame = try parser.next(&input) { frames.append(frame) }
                    return .success(())
                } catch { return .failure(error) }
            }
            try result.get()
            start = end
            let took = parser.receive { buffer in
                let count = min(buffer.count, bytes.count - start, piece() * 100)
                buffer.copyBytes(from: bytes[start..<start + count])
                start += count
                return count
            }
            var nothing = UnsafeRawBufferPointer(start: nil, count: 0)
            if took, let frame = try parser.next(&nothing) { frames.append(frame) }
        }
        return frames
    }

    @Test func fragmentedFramesAreReassembled() throws {
        var random = Seeded(#function)
        for _ in 0..<300 {
            var stream: [UInt8] = []
            var payloads: [Bytes] = []
            for sequence in 1...UInt64.random(in: 1...6, using: &random) {
                let longest = Bool.random(using: &random) ? 500 : 100_000
                let payload = Bytes(repeating: UInt8(sequence), count: Int.random(in: 0...longest, using: &random))
                payloads.append(payload)
                stream += frame(.message, payload, sequence: sequence)
            }
            let frames = try parse(stream, piece: { Int.random(in: 1...200, using: &random) })
            #expect(frames.map(\.payload) == payloads)
            #expect(frames.map(\.header.sequence) == (1...UInt64(payloads.count)).map { $0 })
            #expect(frames.allSatisfy { $0.header.acknowledged == 7 })
        }
    }

    @Test func everyFlippedBitIsAnError() {
        let whole = frame(.message, Bytes("perlmutt"), sequence: 3)
        for bit in 0..<whole.count * 8 {
            var broken = whole
            broken[bit / 8] ^= 1 << UInt8(bit % 8)
            #expect(throws: WireError.self, "bit \(bit)") { try parse(broken, piece: { 1000 }) }
        }
    }

    @Test func oversizedFrameIsRejectedByItsHeader() {
        let header = Array(frame(.hello, Bytes(repeating: 1, count: 5000))[..<64])
        #expect(throws: WireError.self) { try parse(header, piece: { 64 }, limit: 4096) }
    }

    @Test func foreignProtocolIsRejectedByFirstBytes() {
        #expect(throws: WireError.self) { try parse(Array("GET ".utf8), piece: { 1 }) }
    }

    @Test func garbageNeverCrashesParser() {
        var random = Seeded(#function)
        let seeds = [
            frame(.message, Bytes(repeating: 9, count: 100), sequence: 1),
            frame(.hello, sampleHello().encoded),
        ]
        for _ in 0..<5000 {
            var bytes = seeds.randomElement(using: &random)!
            for _ in 0..<Int.random(in: 1...8, using: &random) {
                bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
            }
            _ = try? parse(bytes, piece: { Int.random(in: 1...300, using: &random) })
            let payload = Bytes(Array(bytes.dropFirst(64)))
            _ = try? Hello(decoding: payload)
            _ = try? Welcome(decoding: payload)
            _ = try? Refusal.reason(decoding: payload)
        }
    }

    private func sampleHello() -> Hello {
        Hello(
            method: .none,
            identity: Identity(cluster: UniqueID(high: 1, low: 2), entity: .client("nbd@host:1"), incarnation: 5),
            cookie: 9, acceptorCookie: 0, attempt: 1, lastReceived: 4)
    }

    @Test func handshakesRoundTrip() throws {
        #expect(try Hello(decoding: sampleHello().encoded) == sampleHello())
        let welcome = Welcome(
            identity: Identity(cluster: nil, entity: .osd(OSDID(3)), incarnation: 8), cookie: 11, lastReceived: 12)
        #expect(try Welcome(decoding: welcome.encoded) == welcome)
        #expect(try Refusal.reason(decoding: Refusal.encoded("two\nlines")) == "two lines")
        let whole = sampleHello().encoded
        // Release 0.1 ends before the level.
        var older = whole.array
        (older[0], older[2]) = (1, older[2] - 1)
        #expect(try Hello(decoding: Bytes(Array(older.dropLast()))).identity.level == .oldest)
        for length in 0..<whole.count {
            #expect(throws: WireError.self) { try Hello(decoding: whole[0..<length]) }
        }
    }
}
