import NBD
import Testing
import Wire

/// Long requests on a server whose budget is used up.
@Suite struct SplitRequestTests {
    private static let piece = Limits.ownBytes
    private static let length = 2 * piece + 512
    private static let data: [UInt8] = (0..<3).flatMap { [UInt8](repeating: $0 + 1, count: $0 == 0 ? 512 : piece) }
    private static let pieces = ["8+512", "520+\(piece)", "\(520 + piece)+\(piece)"]
    private static let formats: [NegotiatedOptions.ReplyFormat] = [.simple, .structured, .extended]

    private let budget = ByteBudget()
    private let export = HeldExport(size: 1 << 30)

    init() { budget.hold(Limits.serverBytesInFlight) }

    private func connect(_ format: NegotiatedOptions.ReplyFormat = .simple) -> Session {
        Session(export, terms: NegotiatedOptions(format: format), budget: budget)
    }

    private func request(_ type: UInt16, _ format: NegotiatedOptions.ReplyFormat) -> [UInt8] {
        let data = type == Command.write ? Self.data : nil
        return format == .extended
            ? ClientBytes.extended(type, flags: 1, cookie: 7, offset: 8, length: UInt64(Self.length), data: data)
            : ClientBytes.request(type, flags: 1, cookie: 7, offset: 8, length: UInt32(Self.length), data: data ?? [])
    }

    /// The reply of a server that has room.
    private func wholeReply(to request: [UInt8], _ format: NegotiatedOptions.ReplyFormat) -> [UInt8] {
        let session = Session(HeldExport(size: 1 << 30), terms: NegotiatedOptions(format: format))
        session.send(request)
        session.export.answer()
        return session.drain()
    }

    /// Answers `count` operations, one at a time, and returns what the client gets.
    private func answer(_ count: Int, on session: Session) throws -> [UInt8] {
        var received = session.drain() + session.drain()
        for _ in 0..<count {
            try #require(export.pending.count == 1)
            #expect(budget.held <= Limits.serverBytesInFlight + Self.piece)
            export.answer()
            received += session.drain()
        }
        return received
    }

    private var ranges: [String] { export.calls.map { String($0.split(separator: " ")[1]) } }

    @Test(arguments: [Command.read, Command.write], formats)
    func clientCannotTellPiecesFromAWholeRequest(_ type: UInt16, _ format: NegotiatedOptions.ReplyFormat) throws {
        let session = connect(format)
        session.send(request(type, format))
        let isEqual = try answer(3, on: session) == wholeReply(to: request(type, format), format)
        #expect(isEqual && ranges == Self.pieces)
        #expect(session.drain() == [] && session.machine.wantsBytes && budget.held == Limits.serverBytesInFlight)
    }

    @Test(arguments: [Command.read, Command.write], [false, true])
    func handoverContinuesWithTheNextPiece(_ type: UInt16, isInFlight: Bool) throws {
        let (old, request) = (connect(.extended), request(type, .extended))
        old.send(request)
        var received = try answer(1, on: old)
        var unanswered: [UnansweredChange] = []
        if isInFlight {
            let data = Bytes(Array(Self.data[512..<512 + Self.piece]))
            if type == Command.write { unanswered = [UnansweredChange(.write(data), reply: export.pending[0].reply)] }
        } else {
            #expect(old.machine.pause() == nil)
            export.answer()
            received += old.drain()
        }
        let (progress, unread) = try #require(old.machine.pause(repeating: unanswered))
        export.answerAll()
        let socket = HandedState.Socket(descriptor: 8, origin: .init(listener: ""), unread: unread, unsent: .empty)
        var state = HandedState(deadline: 0)
        state.exports = [.init(state: .empty, connections: [.init(socket, progress)])]
        let handed = try HandedState(decoding: state.encoded.joined, descriptors: [8]).exports[0].connections[0]
        let next = connect(.extended)
        let first = next.machine.proceed(
            from: handed.progress, unread: handed.socket.unread, unsent: .empty, for: export)
        received += try #require(first).array + answer(isInFlight ? 2 : 1, on: next)
        let isEqual = received == wholeReply(to: request, .extended)
        #expect(isEqual && Set(export.calls).count == 3 && ranges.last == Self.pieces[2])
    }

    @Test(arguments: 0..<3) func failedPieceFailsTheWriteOnce(_ failing: Int) throws {
        let session = connect()
        session.send(request(Command.write, .simple) + ClientBytes.read(0, 1, cookie: 8))
        #expect(try answer(failing, on: session) == [])
        export.fail(0, .noSpace)
        #expect(session.drain() == ServerBytes.reply(7, .noSpace))
        #expect(try answer(1, on: session) == ServerBytes.reply(8, data: [0xaa]))
    }

    @Test func readThatFailsAfterItsHeaderEndsTheConnection() throws {
        let session = connect()
        session.send(request(Command.read, .simple) + request(Command.read, .simple))
        export.fail(0, .inputOutput)
        #expect(try answer(1, on: session).starts(with: ServerBytes.reply(7, .inputOutput) + ServerBytes.reply(7)))
        export.fail(0, .inputOutput)
        #expect(session.drain() == [] && session.machine.isFinished)
    }

    @Test func readWaitsForTheSocket() {
        let session = connect()
        session.send(request(Command.read, .simple))
        export.answer()
        _ = session.drain(isSocketFull: true)
        #expect(export.pending.isEmpty)
        _ = session.drain() + session.drain()
        #expect(export.pending.count == 1)
    }

    @Test func longRequestWaitsForEarlierOnesAndTakesRoomThatBecameFree() throws {
        let session = connect()
        session.send(ClientBytes.read(0, 1) + request(Command.write, .simple))
        budget.release(Self.length)
        #expect(try answer(2, on: session) == ServerBytes.reply(0, data: [0xaa]) + ServerBytes.reply(7))
        #expect(ranges == ["0+1", "8+\(Self.length)"])
    }

    @Test func incompletePayloadCountsUntilItsConnectionEnds() {
        let budget = ByteBudget(), session = Session(export, budget: budget)
        session.send(request(Command.write, .simple).dropLast())
        #expect(budget.held == Self.length)
        session.machine.connectionClosed(for: export)
        #expect(budget.held == 0)
    }
}
