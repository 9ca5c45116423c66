import CephWire
import Storage
import Testing
import Wire

/// Encoding and parsing of msgr2 frames, including damaged ones.
@Suite struct FrameTests {
    /// Feeds bytes in pieces of this size, and returns the frames.
    static func frames(of bytes: Bytes, piece: Int, limit: Int = CephLimits.maxFrameBytes) throws(WireError)
        -> [CephFrame]
    {
        var parser = CephFrameParser()
        parser.limit = limit
        var found: [CephFrame] = []
        for start in stride(from: 0, to: bytes.count, by: piece) {
            let part = bytes[start..<min(start + piece, bytes.count)]
            try part.withUnsafeBytes { raw throws(WireError) in
                var input = raw
                while let frame = try parser.next(&input) { found.append(frame) }
            }
        }
        return found
    }

    private func encoded(_ body: (inout ByteWriter) -> Void) -> Bytes {
        var writer = ByteWriter(ofPayload: 256)
        body(&writer)
        return writer.finishPayload().joined
    }

    /// The first frame that Debian's `rados` sends: its entity type, and the address that it dialed.
    @Test func frameMatchesCephEncoding() throws {
        let text =
            "010124000000080000000000000000000000000000000000000000003fbd6b06"
            + "080101011c0000000200000000000000100000000200344e7f0000010000000000000000ddd1eaa6"
        let bytes = stride(from: 0, to: text.count, by: 2).map { index in
            UInt8(text.dropFirst(index).prefix(2), radix: 16) ?? 0
        }
        let frame = try #require(try Self.frames(of: Bytes(bytes), piece: 5).first)
        #expect(frame.tag == .hello)
        var reader = ByteReader(frame.first)
        #expect(try reader.readU8() == CephService.client.rawValue)
        #expect(try CephAddress(from: &reader).description == "127.0.0.1:13390/0")
        #expect(encoded { $0.writeCephFrame(.hello, frame.first) } == Bytes(bytes))
    }

    @Test(arguments: [1, 7, 31, 32, 33, 4096, 1 << 20]) func fragmentedMessagesAreReassembled(_ piece: Int) throws {
        let long = Bytes(count: 40_000) { bytes in for index in bytes.indices { bytes[index] = UInt8(index % 251) } }
        let messages = [
            CephMessage(.getMonitorMap, tid: 1, front: .empty),
            CephMessage(.command, tid: 2, front: Bytes("front")),
            CephMessage(.request, tid: 3, version: 8, compatible: 3, front: .empty, data: Payload(long)),
            CephMessage(.request, tid: 4, version: 8, compatible: 3, front: Bytes("front"), data: Payload(long)),
        ]
        let bytes = encoded {
            for (index, message) in messages.enumerated() { message.encode(UInt64(index), into: &$0) }
        }
        let found = try Self.frames(of: bytes, piece: piece).map { frame throws(WireError) in try CephMessage(frame) }
        #expect(found.map(\.tid) == [1, 2, 3, 4] && found.map(\.kind) == messages.map(\.kind))
        #expect(found.map(\.front) == messages.map(\.front))
        #expect(found.map(\.data.joined) == messages.map(\.data.joined))
    }

    @Test func longFrameIsRejectedByItsPreamble() throws {
        let bytes = encoded { $0.writeCephFrame(.hello, Bytes(repeating: 0, count: 100)) }
        #expect(throws: WireError.self) { try Self.frames(of: bytes[0..<32], piece: 32, limit: 99) }
        #expect(try Self.frames(of: bytes, piece: 32, limit: 104).count == 1)
    }

    @Test func damageIsDetectedAtEveryOffset() throws {
        let message = CephMessage(.request, tid: 9, front: Bytes("what it says"), data: Payload(Bytes("its data")))
        let bytes = encoded { message.encode(1, into: &$0) }.array
        for position in bytes.indices {
            var damaged = bytes
            damaged[position] ^= 0x10
            // The status byte has unused bits, and the checksums of absent parts are not read.
            guard let found = try? Self.frames(of: Bytes(damaged), piece: 4096).first else { continue }
            let back = try CephMessage(found)
            #expect(back.tid == 9 && back.front == message.front && back.data.joined == message.data.joined)
            #expect(position >= bytes.count - 13, "damage at \(position) was not noticed")
        }
    }
}
