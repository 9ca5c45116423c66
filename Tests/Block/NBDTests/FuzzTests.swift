import Conditions
import NBD
import NIOCore
import Testing
import Wire

/// Random input for both state machines, from a printed seed. No input, however it is fragmented, may crash them or
/// break their guarantees.
@Suite struct FuzzTests {
    // MARK: Negotiation

    /// Sends `bytes` in pieces, and acts as a directory in which only the export `yes` exists. Returns the output,
    /// every action except `.wait`, and the number of unread bytes.
    private func negotiate(_ bytes: [UInt8], cuts: [Int]) -> (output: [UInt8], actions: [Negotiation.Action], rest: Int)
    {
        let disk = ExportDescription(
            name: "yes", summary: "", size: 9, contexts: ["base:allocation"])
        var handshake = Handshake(flags: nil, encryption: .offered)
        var actions: [Negotiation.Action] = []
        var start = 0
        for end in cuts + [bytes.count] {
            var action = handshake.send(Array(bytes[start..<end]))
            start = end
            while action != .wait {
                actions.append(action)
                switch action {
                case .open(let name):
                    action =
                        name == "yes"
                        ? handshake.machine.opened(disk, &handshake.output)
                        : handshake.machine.refused(OpenFailure(.notFound, "no \(name)"), &handshake.output)
                case .describe(let name):
                    action =
                        name == "yes"
                        ? handshake.machine.replyWithInfo(disk, &handshake.output)
                        : handshake.machine.refused(OpenFailure(.notFound, "no \(name)"), &handshake.output)
                case .list:
                    action = handshake.machine.replyWithList(["yes"], &handshake.output)
                case .beginTransmission, .close:
                    return (handshake.drain(), actions, bytes.count - start + handshake.input.readableBytes)
                case .beginEncryption:
                    // The following options stand in for decrypted data.
                    action = handshake.send([])
                case .wait:
                    break
                }
                if action == .wait { action = handshake.send([]) }
            }
        }
        return (handshake.drain(), actions, handshake.input.readableBytes)
    }

    private func randomOption(_ random: inout Seeded) -> [UInt8] {
        let name = ["yes", "no", "", "na\0me", String(repeating: "x", count: Int.random(in: 0...5000, using: &random))]
            .randomElement(using: &random)!
        let codes: [UInt32] = [1, 2, 3, 4, 5, 6, 6, 6, 7, 7, 8, 9, 10, 11, 0, .max]
        let code = codes.randomElement(using: &random)!
        switch Int.random(in: 0..<5, using: &random) {
        case 0:
            return ClientBytes.option(
                code,
                (0..<Int.random(in: 0...40, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) })
        case 1: return ClientBytes.option(code)
        case 2: return ClientBytes.option(OptionCode.exportName, Array(name.utf8))
        case 3 where Bool.random(using: &random):
            let queries = (0..<Int.random(in: 0...3, using: &random)).map { _ in
                ["base:", "base:allocation", "", "x:\0"].randomElement(using: &random)!
            }
            return ClientBytes.contexts(Bool.random(using: &random) ? 9 : 10, name, queries)
        default:
            let types = (0..<Int.random(in: 0...6, using: &random)).map { _ in UInt16.random(in: 0...5, using: &random)
            }
            return ClientBytes.info(Bool.random(using: &random) ? 6 : 7, name, types)
        }
    }

    @Test func negotiationIsIndependentOfFragmentation() {
        var random = Seeded(seed: Seeded.ofThisRun(#function))
        for _ in 0..<Seeded.rounds(3000) {
            var bytes = ClientBytes.flags(
                Int.random(in: 0..<20, using: &random) == 0 ? 7 : UInt32.random(in: 0...3, using: &random))
            for _ in 0..<Int.random(in: 0...8, using: &random) { bytes += randomOption(&random) }
            if Int.random(in: 0..<3, using: &random) == 0 {
                bytes[Int.random(in: 0..<bytes.count, using: &random)] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            }
            let whole = negotiate(bytes, cuts: [])
            let cuts = (0..<Int.random(in: 1...12, using: &random)).map { _ in
                Int.random(in: 0...bytes.count, using: &random)
            }
            let cut = negotiate(bytes, cuts: cuts.sorted())
            #expect(cut.output == whole.output && cut.actions == whole.actions)
            if case .beginTransmission? = whole.actions.last {
                #expect(cut.rest == whole.rest, "bytes behind GO are kept")
            }
        }
    }

    // MARK: Transmission

    /// A request and its expected result.
    private struct Expected {
        var bytes: [UInt8]
        var failure: IOFailure?
        /// The expected call of the export; nil if the request is answered without one.
        var call: String?
        var dataLength = 0
    }

    private func randomRequest(
        cookie: UInt64, size: UInt64, _ form: NegotiatedOptions.ReplyFormat = .simple, _ random: inout Seeded
    ) -> Expected {
        let type = UInt16.random(in: 0...8, using: &random)
        let command = type == Command.disconnect ? Command.write : type
        var flags: UInt16 =
            Int.random(in: 0..<4, using: &random) == 0 ? 1 << UInt16.random(in: 0...5, using: &random) : 0
        let lengths: [UInt32] = [0, 1, 512, 4096, 70_000, UInt32.random(in: 0...200_000, using: &random)]
        var length = lengths.randomElement(using: &random)!
        var offset = UInt64.random(in: 0...size + 1000, using: &random)
        if Int.random(in: 0..<20, using: &random) == 0 { offset = .max - UInt64.random(in: 0...9, using: &random) }
        if command == Command.flush, Int.random(in: 0..<8, using: &random) != 0 { (offset, length) = (0, 0) }
        var data: [UInt8] = []
        if command == Command.write { data = [UInt8](repeating: UInt8(truncatingIfNeeded: cookie), count: Int(length)) }
        let bytes =
            form == .extended
            ? ClientBytes.extended(
                command, flags: flags & ~32, cookie: cookie, offset: offset, length: UInt64(length),
                data: command == Command.write ? data : nil)
            : ClientBytes.request(command, flags: flags, cookie: cookie, offset: offset, length: length, data: data)
        if form == .extended { flags &= ~32 }
        let inside = offset <= size && UInt64(length) <= size - offset
        let fua = flags == 1 ? " fua" : ""
        var expected = Expected(bytes: bytes)
        switch command {
        case Command.read:
            expected.failure = flags & (form == .simple ? ~1 : ~5) != 0 || !inside ? .invalid : nil
            expected.call = "read \(offset)+\(length)"
            expected.dataLength = expected.failure == nil ? Int(length) : 0
        case Command.write:
            expected.failure = flags & ~1 != 0 ? .invalid : inside ? nil : .noSpace
            expected.call = "write \(offset)+\(length)\(fua) \(String(Checksum.crc32c(Bytes(data)), radix: 16))"
        case Command.flush:
            expected.failure = flags & ~1 != 0 || offset != 0 || length != 0 ? .invalid : nil
            expected.call = "flush"
        case Command.trim:
            expected.failure = flags & ~1 != 0 || !inside ? .invalid : nil
            expected.call = "trim \(offset)+\(length)\(fua)"
        case Command.writeZeroes:
            expected.failure = flags & ~0x13 != 0 ? .invalid : inside ? nil : .noSpace
            let words = (flags & 2 != 0 ? " nohole" : "") + (flags & 16 != 0 ? " fast" : "")
            expected.call = "zero \(offset)+\(length)\(fua)\(words)"
        case Command.blockStatus where form != .simple:
            expected.failure = flags & ~9 != 0 || !inside || length == 0 ? .invalid : nil
            expected.call = "base:allocation \(offset)+\(length)\(flags & 8 != 0 ? " one" : "")"
        case Command.cache:
            expected.failure = flags & ~1 != 0 || !inside ? .invalid : nil
        default:
            expected.failure = .invalid
        }
        if expected.failure != nil || (length == 0 && command != Command.flush) { expected.call = nil }
        return expected
    }

    @Test(.whenOptimised, arguments: [NegotiatedOptions.ReplyFormat.simple, .structured, .extended])
    func everyRequestGetsOneCorrectReply(form: NegotiatedOptions.ReplyFormat) {
        var random = Seeded(seed: Seeded.ofThisRun("\(#function) \(form)"))
        for _ in 0..<Seeded.rounds(100) {
            // Whole sectors only, because a partial last sector has special rules.
            let size = UInt64.random(in: 0...600, using: &random) * 512
            // Contexts can be selected only with chunked replies.
            let terms = NegotiatedOptions(format: form, contexts: form == .simple ? [] : ["base:allocation"])
            let session = Session(HeldExport(size: size), terms: terms)
            let requests = (0..<Int.random(in: 1...400, using: &random)).map {
                randomRequest(cookie: UInt64($0), size: size, form, &random)
            }
            var stream = requests.flatMap(\.bytes)[...]
            var received: [UInt8] = []
            var isSocketFull = false
            while !stream.isEmpty || !session.export.pending.isEmpty || !session.export.statuses.isEmpty
                || !session.machine.wantsBytes
            {
                switch Int.random(in: 0..<4, using: &random) {
                case 0 where session.machine.wantsBytes:
                    let largest = [1, 30, 3000, 300_000].randomElement(using: &random)!
                    let count = min(stream.count, Int.random(in: 0...largest, using: &random))
                    session.send(Array(stream.prefix(count)))
                    stream = stream.dropFirst(count)
                case 3 where session.machine.wantsBytes:
                    let most = Int.random(in: 0...100_000, using: &random)
                    session.machine.receive(
                        from: { buffer in
                            let count = min(buffer.count, stream.count, most)
                            buffer.copyBytes(from: stream.prefix(count))
                            stream = stream.dropFirst(count)
                            return count
                        }, for: session.export)
                case 1 where !session.export.statuses.isEmpty:
                    session.export.answerStatus([(1, 3)])
                case 1 where !session.export.pending.isEmpty:
                    let index = Int.random(in: 0..<session.export.pending.count, using: &random)
                    session.export.answer(index, fill: 0x77)
                default:
                    isSocketFull = Int.random(in: 0..<4, using: &random) == 0
                    received += session.drain(isSocketFull: isSocketFull)
                }
                #expect(
                    session.machine.outstanding == session.export.pending.count + session.export.statuses.count)
                #expect(session.machine.outstanding <= Limits.requestsInFlight)
            }
            received += session.drain()
            if form == .simple { check(received, against: requests) } else { check(received, form, against: requests) }
            #expect(session.export.calls == requests.compactMap(\.call), "the export is asked in order of arrival")
            #expect(session.machine.end == nil)
        }
    }

    private func check(_ received: [UInt8], against requests: [Expected]) {
        var replies = ByteBuffer(bytes: received)
        var answered: Set<UInt64> = []
        while let (magic, error, cookie) = replies.readMultipleIntegers(as: (UInt32, UInt32, UInt64).self) {
            let request = requests[Int(cookie)]
            #expect(magic == Magic.simpleReply && answered.insert(cookie).inserted)
            #expect(error == request.failure?.rawValue ?? 0, "request \(cookie)")
            let data = replies.readBytes(length: request.dataLength)
            #expect(data == [UInt8](repeating: 0x77, count: request.dataLength))
        }
        #expect(replies.readableBytes == 0 && answered.count == requests.count)
    }

    /// The same check for chunked replies, which carry their lengths.
    private func check(_ received: [UInt8], _ form: NegotiatedOptions.ReplyFormat, against requests: [Expected]) {
        var replies = ByteBuffer(bytes: received)
        var answered: Set<UInt64> = []
        while let magic = replies.readInteger(as: UInt32.self) {
            if magic == Magic.simpleReply {
                let (error, cookie) = replies.readMultipleIntegers(as: (UInt32, UInt64).self)!
                let request = requests[Int(cookie)]
                #expect(form == .structured && error == 0 && request.failure == nil && request.dataLength == 0)
                #expect(answered.insert(cookie).inserted)
                continue
            }
            #expect(magic == (form == .extended ? Magic.extendedReply : Magic.structuredReply))
            let (flags, type, cookie) = replies.readMultipleIntegers(as: (UInt16, UInt16, UInt64).self)!
            if form == .extended { _ = replies.readInteger(as: UInt64.self) }
            let length =
                form == .extended
                ? Int(replies.readInteger(as: UInt64.self)!) : Int(replies.readInteger(as: UInt32.self)!)
            let payload = replies.readBytes(length: length)!
            let request = requests[Int(cookie)]
            #expect(flags == 1 && answered.insert(cookie).inserted)
            #expect((type == ChunkType.error) == (request.failure != nil), "request \(cookie)")
            if let failure = request.failure { #expect(Array(payload.prefix(4)) == be(failure.rawValue)) }
            if type == ChunkType.offsetData { #expect(payload.count == request.dataLength + 8) }
        }
        #expect(answered.count == requests.count)
    }

    @Test func garbageNeverCrashes() {
        var random = Seeded(seed: Seeded.ofThisRun(#function))
        for _ in 0..<Seeded.rounds(2000) {
            let form = [NegotiatedOptions.ReplyFormat.simple, .structured, .extended].randomElement(using: &random)!
            let session = Session(
                terms: NegotiatedOptions(format: form, contexts: ["base:allocation", "x-test:colour"]))
            var bytes = (0..<Int.random(in: 1...20, using: &random)).flatMap { cookie in
                randomRequest(cookie: UInt64(cookie), size: session.export.size, form, &random).bytes.prefix(5000)
            }
            for _ in 0..<Int.random(in: 1...10, using: &random) {
                let index = Int.random(in: 0..<bytes.count, using: &random)
                bytes[index] = UInt8.random(in: 0...255, using: &random)
            }
            while !bytes.isEmpty {
                let count = Int.random(in: 1...bytes.count, using: &random)
                session.send(Array(bytes.prefix(count)))
                bytes.removeFirst(count)
                if Bool.random(using: &random) { session.export.answerAll() }
                if Bool.random(using: &random) { _ = session.drain() }
            }
            if Bool.random(using: &random) { session.machine.stop() }
            session.machine.connectionClosed(for: session.export)
            session.export.answerAll()
            #expect(session.machine.isFinished && session.drain() == [])
        }
    }
}
