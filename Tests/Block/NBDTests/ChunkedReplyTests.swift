import NBD
import NIOCore
import Testing
import Wire

/// Transcripts of the transmission phase with structured replies and with extended headers.
@Suite struct ChunkedReplyTests {
    let structured = NegotiatedOptions(format: .structured, contexts: ["base:allocation", "x-test:colour"])
    let extended = NegotiatedOptions(format: .extended, contexts: ["base:allocation", "x-test:colour"])

    private func error(_ failure: IOFailure, in received: [UInt8], headerBytes: Int = 20) -> Bool {
        guard received.count > headerBytes + 6 else { return false }
        let payload = received[headerBytes...]
        let length = Int(payload[headerBytes + 4]) << 8 | Int(payload[headerBytes + 5])
        return Array(received[6..<8]) == [0x80, 1] && Array(payload.prefix(4)) == be(failure.rawValue)
            && payload.count == 6 + length && length > 0 && length < 1000
    }

    // MARK: Structured replies

    @Test func readIsAnsweredInChunks() {
        let session = Session(structured)
        session.send(
            ClientBytes.read(4096, 3, cookie: 1) + ClientBytes.write(0, [1], cookie: 2)
                + ClientBytes.request(Command.flush, cookie: 3))
        session.export.answer(0, fill: 9)
        #expect(session.drain() == ServerBytes.chunk(ChunkType.offsetData, 1, be(4096 as UInt64) + [9, 9, 9]))
        session.export.answerAll()
        #expect(
            session.drain() == ServerBytes.reply(2) + ServerBytes.reply(3), "success without data has the short form")
    }

    @Test func holesAreSentAsHoleChunks() {
        let session = Session(structured)
        session.send(ClientBytes.read(512, 2048, cookie: 5) + ClientBytes.read(0, 4096, cookie: 6))
        session.export.answer(parts: [.zeroes(512), .data(Bytes([UInt8](repeating: 7, count: 1024))), .zeroes(512)])
        let expected =
            ServerBytes.chunk(ChunkType.offsetHole, 5, be(512 as UInt64) + be(512 as UInt32), isLast: false)
            + ServerBytes.chunk(
                ChunkType.offsetData, 5, be(1024 as UInt64) + [UInt8](repeating: 7, count: 1024), isLast: false)
            + ServerBytes.chunk(ChunkType.offsetHole, 5, be(2048 as UInt64) + be(512 as UInt32))
        #expect(session.drain() == expected)
        session.export.answerWithZeroes()
        #expect(session.drain() == ServerBytes.chunk(ChunkType.offsetHole, 6, be(0 as UInt64) + be(4096 as UInt32)))
    }

    @Test func dontFragmentReadIsOneChunk() {
        let session = Session(structured)
        session.send(ClientBytes.request(Command.read, flags: 4, cookie: 5, offset: 8, length: 65_536))
        session.export.answer(parts: [.zeroes(65_535), .data(Bytes([1]))])
        let data = [UInt8](repeating: 0, count: 65_535) + [1]
        #expect(session.drain() == ServerBytes.chunk(ChunkType.offsetData, 5, be(8 as UInt64) + data))
    }

    @Test func partsAreJoinedForSimpleReplies() {
        let session = Session()
        session.send(ClientBytes.read(0, 70_000, cookie: 5))
        let long = [UInt8](repeating: 3, count: 60_000)
        session.export.answer(parts: [.zeroes(9_999), .data(Bytes(long)), .data(Bytes([4]))])
        #expect(session.drain() == ServerBytes.reply(5, data: [UInt8](repeating: 0, count: 9_999) + long + [4]))
    }

    @Test func errorChunksHaveMessages() {
        let session = Session(structured)
        session.send(ClientBytes.read(1 << 20, 1, cookie: 1))
        #expect(error(.invalid, in: session.drain()), "a read past the end")
        session.send(ClientBytes.write(1 << 20, [1], cookie: 1))
        #expect(error(.noSpace, in: session.drain()))
        session.send(ClientBytes.read(0, 1, cookie: 1))
        session.export.fail(0, .inputOutput)
        #expect(error(.inputOutput, in: session.drain()))
        session.send(ClientBytes.read(0, 0, cookie: 1))
        #expect(session.drain() == ServerBytes.chunk(ChunkType.none, 1), "a read is never answered by a simple reply")
    }

    // MARK: Status

    @Test func eachContextGetsItsOwnChunk() {
        let session = Session(structured)
        session.send(ClientBytes.request(Command.blockStatus, cookie: 3, offset: 4096, length: 8192))
        #expect(session.export.takeCalls() == ["base:allocation 4096+8192", "x-test:colour 4096+8192"])
        session.export.answerStatus(1, [(8192, 5)])
        #expect(
            session.drain()
                == ServerBytes.chunk(
                    ChunkType.blockStatus, 3, be(1 as UInt32) + be(8192 as UInt32) + be(5 as UInt32), isLast: false))
        session.export.answerStatus([(512, 0), (1024, 3)])
        let extents = [512, 0, 1024, 3].flatMap { be(UInt32($0)) }
        #expect(session.drain() == ServerBytes.chunk(ChunkType.blockStatus, 3, be(0 as UInt32) + extents))
        #expect(session.machine.outstanding == 0)
    }

    @Test func extentsAreClippedToRequest() {
        let cases: [(flags: UInt16, extents: [(UInt64, UInt64)], reported: [UInt32])] = [
            (0, [(4096, 0), (4096, 0), (1, 3)], [8192, 0, 1, 3]),
            (0, [(4096, 0), (1 << 40, 3)], [4096, 0, 61_440, 3]),
            (0, [(65_536, 0), (4096, 3)], [65_536, 0]),
            (8, [(4096, 0), (4096, 0), (4096, 3)], [8192, 0]),
            (8, [(1 << 40, 3)], [65_536, 3]),
        ]
        for each in cases {
            let session = Session(NegotiatedOptions(format: .structured, contexts: ["base:allocation"]))
            session.send(ClientBytes.request(Command.blockStatus, flags: each.flags, length: 65_536))
            #expect(session.export.calls == ["base:allocation 0+65536\(each.flags == 0 ? "" : " one")"])
            session.export.answerStatus(each.extents)
            let payload = be(0 as UInt32) + each.reported.flatMap { be($0) }
            #expect(session.drain() == ServerBytes.chunk(ChunkType.blockStatus, 0, payload))
        }
    }

    @Test func extentCountIsLimited() {
        let session = Session(
            HeldExport(size: 1 << 40), terms: NegotiatedOptions(format: .structured, contexts: ["base:allocation"]))
        session.send(ClientBytes.request(Command.blockStatus, length: .max))
        session.export.answerStatus((0..<100_000).map { (512, $0 % 2) })
        #expect(session.drain().count == 20 + 4 + 8 * Limits.statusExtents)
    }

    /// A small status request can cause a large reply, so it is limited like data.
    @Test func statusRequestsAreChargedForLargestReply() {
        let session = Session(HeldExport(size: 1 << 40), terms: structured)
        for _ in 0..<Limits.requestsInFlight { session.send(ClientBytes.request(Command.blockStatus, length: .max)) }
        #expect(session.machine.outstanding == Limits.bytesInFlight / (2 * 16 * Limits.statusExtents))
    }

    @Test func blockStatusFailsIfOneContextFails() {
        let session = Session(structured)
        session.send(ClientBytes.request(Command.blockStatus, cookie: 3, length: 8192))
        session.export.failStatus(0, .inputOutput)
        #expect(error(.inputOutput, in: session.drain()))
        session.export.answerStatus([(8192, 0)])
        #expect(session.drain() == ServerBytes.chunk(ChunkType.none, 3), "nothing is said after a failure but its end")
        let bad = [
            ClientBytes.request(Command.blockStatus, cookie: 3, offset: 1 << 20, length: 1),
            ClientBytes.request(Command.blockStatus, cookie: 3, length: 0),
            ClientBytes.request(Command.blockStatus, flags: 2, cookie: 3, length: 1),
        ]
        for request in bad {
            session.send(request)
            #expect(error(.invalid, in: session.drain()))
        }
        let without = Session(NegotiatedOptions(format: .structured))
        without.send(ClientBytes.request(Command.blockStatus, cookie: 3, length: 1))
        #expect(error(.invalid, in: without.drain()), "no context was chosen")
    }

    @Test func blockStatusOfDeadConnectionStillCompletes() {
        let session = Session(structured)
        session.send(ClientBytes.request(Command.blockStatus, length: 1))
        session.machine.connectionClosed(for: session.export)
        session.export.answerStatus([(1, 0)])
        session.export.failStatus(0, .inputOutput)
        #expect(session.machine.isFinished && session.drain() == [])
    }

    // MARK: Extended headers

    @Test func extendedRepliesRepeatTheOffset() {
        let session = Session(extended)
        session.send(
            ClientBytes.extended(Command.read, cookie: 1, offset: 512, length: 1024)
                + ClientBytes.extended(Command.write, cookie: 2, offset: 7, data: [1, 2])
                + ClientBytes.extended(Command.flush, cookie: 3))
        let sum = String(Checksum.crc32c(Bytes([1, 2])), radix: 16)
        #expect(session.export.takeCalls() == ["read 512+1024", "write 7+2 \(sum)", "flush"])
        session.export.answer(parts: [.zeroes(512), .data(Bytes([UInt8](repeating: 7, count: 512)))])
        session.export.answer()
        session.export.fail(0, .inputOutput)
        let received = session.drain()
        let expected =
            ServerBytes.extended(ChunkType.offsetHole, 1, 512, be(512 as UInt64) + be(512 as UInt32), isLast: false)
            + ServerBytes.extended(ChunkType.offsetData, 1, 512, be(1024 as UInt64) + [UInt8](repeating: 7, count: 512))
            + ServerBytes.extended(ChunkType.none, 2, 7)
        #expect(Array(received.prefix(expected.count)) == expected)
        #expect(error(.inputOutput, in: Array(received.dropFirst(expected.count)), headerBytes: 32))
    }

    /// QEMU does not set the payload flag on its writes.
    @Test func extendedWriteNeedsNoPayloadFlag() {
        let session = Session(extended)
        session.send(ClientBytes.extended(Command.write, cookie: 1, offset: 7, length: 2) + [1, 2])
        session.send(ClientBytes.extended(Command.flush, cookie: 2))
        let sum = String(Checksum.crc32c(Bytes([1, 2])), radix: 16)
        #expect(session.export.takeCalls() == ["write 7+2 \(sum)", "flush"])
    }

    @Test func requestWith64BitLengthIsNotSplit() {
        let size: UInt64 = 1 << 50
        let session = Session(
            HeldExport(size: size), terms: NegotiatedOptions(format: .extended, contexts: ["base:allocation"]))
        session.send(
            ClientBytes.extended(Command.trim, length: size) + ClientBytes.extended(Command.writeZeroes, length: size)
                + ClientBytes.extended(Command.cache, cookie: 4, length: size)
                + ClientBytes.extended(Command.blockStatus, cookie: 5, offset: 1, length: size - 1))
        #expect(
            session.export.calls == [
                "trim 0+\(size)", "zero 0+\(size)", "base:allocation 1+\(size - 1)",
            ])
        #expect(session.drain() == ServerBytes.extended(ChunkType.none, 4, 0))
        session.export.answerStatus([(size - 2, 3), (1, 0)])
        let extents = [size - 2, 3, 1, 0].flatMap { be($0) }
        #expect(
            session.drain()
                == ServerBytes.extended(
                    ChunkType.blockStatusExtended, 5, 1, be(0 as UInt32) + be(2 as UInt32) + extents))
        session.send(ClientBytes.extended(Command.read, cookie: 6, length: 1 << 33))
        #expect(error(.overflow, in: session.drain(), headerBytes: 32))
    }

    @Test func unexpectedPayloadsAreSkipped() {
        let session = Session(extended)
        let junk = [UInt8](repeating: 0x21, count: 100)
        for request in [
            ClientBytes.extended(Command.blockStatus, cookie: 1, data: junk),
            ClientBytes.extended(Command.read, cookie: 1, data: junk),
            ClientBytes.extended(99, cookie: 1, data: junk),
        ] {
            session.send(request + ClientBytes.extended(Command.read, cookie: 2, length: 1))
            #expect(session.export.takeCalls() == ["read 0+1"])
            session.export.answer()
            #expect(error(.invalid, in: Array(session.drain().dropLast(41)), headerBytes: 32))
        }
        session.send(ClientBytes.extended(Command.read, flags: 0x20, length: UInt64(Limits.payloadBytes) + 1))
        guard case .violation = session.machine.end else {
            Issue.record("a payload over the limit is awaited")
            return
        }
    }

    @Test func requestsMustUseNegotiatedFormat() {
        for (terms, request) in [
            (extended, ClientBytes.read(0, 1) + [0, 0, 0, 0]),
            (structured, ClientBytes.extended(Command.read, length: 1)),
        ] {
            let session = Session(terms)
            session.send(request)
            guard case .violation = session.machine.end else {
                Issue.record("\(terms.format) takes a request of another form")
                continue
            }
        }
    }

    // MARK: The last sector

    /// The part of the last sector beyond the disk's end reads as zeros, and accepts only zeros.
    @Test func lastSectorIsPaddedForSimpleReplies() {
        let size: UInt64 = 202_893
        let session = Session(HeldExport(size: size))
        session.send(
            ClientBytes.read(202_752, 512, cookie: 1) + ClientBytes.read(202_900, 4, cookie: 2)
                + ClientBytes.read(202_752, 513, cookie: 3))
        #expect(session.export.takeCalls() == ["read 202752+141"])
        session.export.answer(fill: 8)
        let sector = [UInt8](repeating: 8, count: 141) + [UInt8](repeating: 0, count: 371)
        #expect(
            session.drain() == ServerBytes.reply(2, data: [0, 0, 0, 0]) + ServerBytes.reply(3, .invalid)
                + ServerBytes.reply(1, data: sector))
        let sum = String(Checksum.crc32c(Bytes(Array(sector[..<141]))), radix: 16)
        session.send(ClientBytes.write(202_752, sector, cookie: 4))
        #expect(session.export.takeCalls() == ["write 202752+141 \(sum)"])
        session.export.answer()
        #expect(session.drain() == ServerBytes.reply(4))
        session.send(
            ClientBytes.write(202_752, Array(sector.dropLast()) + [1], cookie: 5)
                + ClientBytes.write(202_900, [0], cookie: 6))
        #expect(session.drain() == ServerBytes.reply(5, .noSpace) + ServerBytes.reply(6))
        session.send(
            ClientBytes.request(Command.trim, cookie: 7, offset: 202_752, length: 512)
                + ClientBytes.request(Command.writeZeroes, cookie: 8, offset: 0, length: 203_264))
        #expect(session.export.takeCalls() == ["trim 202752+141", "zero 0+202893"])
    }

    @Test func sizeIsExactForChunkedReplies() {
        for terms in [structured, extended] {
            let session = Session(HeldExport(size: 202_893), terms: terms)
            session.send(
                terms.format == .extended
                    ? ClientBytes.extended(Command.read, offset: 202_752, length: 512) : ClientBytes.read(202_752, 512))
            #expect(error(.invalid, in: session.drain(), headerBytes: terms.format == .extended ? 32 : 20))
        }
    }
}

extension Session {
    fileprivate convenience init(_ terms: NegotiatedOptions) { self.init(HeldExport(), terms: terms) }
}
