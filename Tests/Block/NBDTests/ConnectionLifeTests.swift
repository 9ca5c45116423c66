import NBD
import NIOCore
import Testing

/// Backpressure, disconnects, shutdown and loss of a connection.
@Suite struct ConnectionLifeTests {
    @Test func disconnectFinishesOutstandingRequestsWithoutLoss() {
        let session = Session()
        session.send(ClientBytes.read(0, 1, cookie: 1) + ClientBytes.disconnect + ClientBytes.read(5, 1, cookie: 2))
        #expect(session.machine.end == .disconnected && !session.machine.isFinished && !session.machine.wantsBytes)
        #expect(session.export.takeCalls() == ["read 0+1"])
        session.export.answer()
        #expect(session.machine.isFinished)
        #expect(session.drain() == ServerBytes.reply(1, data: [0xaa]))
        session.machine.connectionClosed(for: session.export)
        #expect(session.export.calls == [], "taking leave is no loss")
    }

    @Test func requestsBeyondTheLimitWaitAndAreNotDropped() {
        let session = Session()
        let count = Limits.requestsInFlight + 10
        session.send((0..<count).flatMap { ClientBytes.read(UInt64($0), 1, cookie: UInt64($0)) })
        #expect(session.export.pending.count == Limits.requestsInFlight)
        #expect(!session.machine.wantsBytes)
        var received: [UInt8] = []
        while !session.export.pending.isEmpty {
            session.export.answer()
            received += session.drain()
        }
        #expect(session.export.calls == (0..<count).map { "read \($0)+1" }, "in order")
        #expect(received == (0..<count).flatMap { ServerBytes.reply(UInt64($0), data: [0xaa]) })
        #expect(session.machine.wantsBytes)
    }

    @Test func bytesInFlightAreBounded() {
        let session = Session(HeldExport(size: 1 << 30))
        let large = UInt32(Limits.payloadBytes)
        for _ in 0..<5 { session.send(ClientBytes.read(0, large)) }
        #expect(session.export.pending.count == Limits.bytesInFlight / Limits.payloadBytes)
        #expect(!session.machine.wantsBytes)
        session.export.fail(0, .inputOutput)
        _ = session.drain()
        #expect(session.export.pending.count == Limits.bytesInFlight / Limits.payloadBytes)
    }

    @Test func serverBudgetBoundsBytesInFlightWithoutStarvation() {
        let budget = ByteBudget()
        let large = UInt32(Limits.payloadBytes), each = Limits.bytesInFlight / Limits.payloadBytes
        let count = Limits.serverBytesInFlight / Limits.bytesInFlight
        let sessions = (0..<count + 1).map { _ in Session(HeldExport(size: 1 << 30), budget: budget) }
        for session in sessions {
            for _ in 0..<3 { session.send(ClientBytes.read(0, large)) }
        }
        #expect(sessions.map(\.export.pending.count) == [Int](repeating: each, count: count) + [1])
        #expect(budget.held == Limits.serverBytesInFlight + Limits.ownBytes)
        let last = sessions[count]
        last.export.fail(0, .inputOutput)
        _ = last.drain()
        #expect(last.export.pending.count == 1, "its own answer brings its next request")
        // The requests of a closed connection count until they are answered.
        sessions[0].machine.connectionClosed(for: sessions[0].export)
        last.send(ClientBytes.read(0, 1))
        #expect(last.export.pending.count == 1)
        while !sessions[0].export.pending.isEmpty { sessions[0].export.fail(0, .inputOutput) }
        last.export.fail(0, .inputOutput)
        _ = last.drain()
        #expect(last.export.pending.count == 2, "there is room for all of it")
        for session in sessions {
            while !session.export.pending.isEmpty {
                session.export.fail(0, .inputOutput)
                _ = session.drain()
            }
        }
        #expect(budget.held == 0)
    }

    @Test func clientThatNeverReadsIsThrottled() {
        let session = Session(HeldExport(size: 1 << 30))
        session.send(ClientBytes.read(0, UInt32(Limits.replyBytes)))
        session.export.answer()
        session.send(ClientBytes.read(0, 1) + ClientBytes.read(0, 1))
        #expect(session.export.pending.isEmpty && !session.machine.wantsBytes)
        _ = session.drain(isSocketFull: true)
        #expect(session.export.pending.isEmpty && !session.machine.wantsBytes)
        _ = session.drain(isSocketFull: false)
        #expect(session.export.pending.isEmpty && session.machine.needsLivenessCheck)
        _ = session.drain(isSocketFull: false)
        #expect(session.export.pending.count == 2 && session.machine.wantsBytes)
    }

    @Test func replyDataCountsAgainstBudgetUntilSocketDrainsOrCloses() {
        let budget = ByteBudget()
        let sessions = (0..<2).map { _ in Session(budget: budget) }
        for session in sessions { session.send(ClientBytes.read(0, 4096)) }
        sessions[0].export.answer()
        sessions[1].export.answerWithZeroes()
        #expect(budget.held == 2 * 4096)
        for session in sessions { _ = session.drain(isSocketFull: true) }
        #expect(budget.held == 2 * 4096)
        _ = sessions[0].drain()
        #expect(budget.held == 4096)
        sessions[1].machine.connectionClosed(for: sessions[1].export)
        #expect(budget.held == 0)
    }

    @Test func clientsThatNeverReadDoNotBlockOthers() {
        let budget = ByteBudget()
        let silent = (0..<Limits.serverBytesInFlight / Limits.payloadBytes).map { _ in
            Session(HeldExport(size: 1 << 30), budget: budget)
        }
        for session in silent {
            session.send(ClientBytes.read(0, UInt32(Limits.payloadBytes)))
            session.export.answerWithZeroes()
            _ = session.drain(isSocketFull: true)
        }
        #expect(budget.held == Limits.serverBytesInFlight)
        let other = Session(budget: budget)
        other.send((0..<128).flatMap { ClientBytes.read($0 * 4096, 4096) })
        #expect(other.export.pending.count == 128, "a full queue of the kernel's")
    }

    @Test func asynchronousRepliesRequestOneTurn() {
        let session = Session()
        session.send(ClientBytes.read(0, 1) + ClientBytes.read(0, 1) + ClientBytes.read(0, 1))
        #expect(session.turns == 0)
        session.export.answer()
        session.export.answer()
        #expect(session.turns == 1)
        _ = session.drain()
        session.export.answer()
        #expect(session.turns == 2)
    }

    @Test func operationsOfDeadConnectionFinishWithoutReplies() {
        let session = Session()
        session.send(ClientBytes.write(0, [1], cookie: 1) + ClientBytes.read(0, 1, cookie: 2))
        _ = session.export.takeCalls()
        session.machine.connectionClosed(for: session.export)
        #expect(session.export.takeCalls() == ["lost 1"])
        #expect(session.machine.end == .lost && !session.machine.isFinished)
        session.export.answerAll()
        #expect(session.machine.isFinished && session.turns == 1, "the shell learns that the export can be closed")
        #expect(session.drain() == [])
    }

    /// A client that abandons a connection resends its write on another one, followed by a newer write. Requests still
    /// queued on the dead connection must never be executed.
    @Test func queuedRequestsOfDeadConnectionAreDropped() {
        let export = HeldExport()
        let old = Session(export, connection: 1), new = Session(export, connection: 2)
        old.send((0..<Limits.requestsInFlight).flatMap { ClientBytes.read(UInt64($0), 1) })
        old.send(ClientBytes.write(0, [1]))
        _ = export.takeCalls()
        old.machine.connectionClosed(for: export)
        new.send(ClientBytes.write(0, [1]))
        new.send(ClientBytes.write(0, [2]))
        let calls = export.takeCalls()
        #expect(calls.count == 3 && calls[0] == "lost 1")
        old.send(ClientBytes.write(0, [3]))
        export.answerAll()
        _ = old.drain()
        #expect(export.calls == [])
    }

    /// A request that waited for capacity may belong to a connection that the client has silently abandoned.
    @Test func stalledClientIsServedOnlyAfterSignOfLife() {
        let session = Session()
        let count = Limits.requestsInFlight
        session.send(
            (0..<count).flatMap { ClientBytes.read(UInt64($0), 1, cookie: UInt64($0)) }
                + ClientBytes.write(0, [1], cookie: 7))
        _ = session.drain(isSilent: true)
        _ = session.export.takeCalls()
        #expect(!session.machine.wantsBytes && !session.machine.needsLivenessCheck, "there is no room to begin with")
        session.export.answer()
        #expect(session.machine.needsLivenessCheck && !session.machine.wantsBytes)
        let reply = session.drain(isSilent: true)
        session.machine.clientReceived(allBut: reply.count)
        session.send(ClientBytes.write(0, [2], cookie: 8))
        _ = session.drain(isSilent: true)
        #expect(session.export.takeCalls() == [], "nothing sent since has been taken")
        session.machine.clientReceived(allBut: reply.count - 1)
        _ = session.drain(isSilent: true)
        #expect(session.export.takeCalls().count == 1, "one place was free, the second write waits")
        session.export.answerAll()
        _ = session.drain()
        #expect(session.export.takeCalls().count == 1 && session.machine.wantsBytes)
    }

    @Test func stalledWriteIsDroppedWithItsConnection() {
        let export = HeldExport()
        let old = Session(export, connection: 1), new = Session(export, connection: 2)
        old.send((0..<Limits.requestsInFlight).flatMap { ClientBytes.read(UInt64($0), 1) })
        // The write's payload is incomplete when the limit is reached.
        old.send(Array(ClientBytes.write(0, [1, 1]).dropLast()))
        _ = old.drain(isSilent: true)
        new.send(ClientBytes.write(0, [1, 1]))
        new.send(ClientBytes.write(0, [2, 2]))
        _ = export.takeCalls()
        for _ in 0..<10 { export.answer() }
        _ = old.drain(isSilent: true)
        old.send([1] + ClientBytes.write(0, [1, 1]))
        _ = old.drain(isSilent: true)
        #expect(export.takeCalls() == [])
        old.machine.connectionClosed(for: export)
        #expect(export.takeCalls() == ["lost 1"])
        export.answerAll()
        _ = old.drain()
        #expect(export.calls == [])
    }

    @Test func drainingFullSocketIsSignOfLife() {
        let session = Session(HeldExport(size: 1 << 30))
        session.send(ClientBytes.read(0, UInt32(Limits.replyBytes)))
        session.export.answer()
        session.send(ClientBytes.read(0, 1))
        _ = session.drain(isSocketFull: true, isSilent: true)
        _ = session.drain(isSocketFull: false, isSilent: true)
        session.machine.clientReceived(allBut: 1)
        _ = session.drain(isSilent: true)
        #expect(session.export.pending.isEmpty)
        session.machine.clientReceived(allBut: 0)
        _ = session.drain(isSilent: true)
        #expect(session.export.pending.count == 1)
    }

    @Test func partialPayloadIsNotWritten() {
        let session = Session()
        session.send(Array(ClientBytes.write(0, [UInt8](repeating: 1, count: 100)).prefix(80)))
        session.machine.connectionClosed(for: session.export)
        #expect(session.export.calls == ["lost 1"])
        #expect(session.machine.isFinished)
    }

    @Test func stopFinishesSubmittedRequestsAndTakesNoMore() {
        let session = Session()
        session.send(ClientBytes.read(0, 1, cookie: 1))
        session.machine.stop()
        session.send(ClientBytes.read(0, 1, cookie: 2))
        #expect(!session.machine.isFinished && session.export.takeCalls() == ["read 0+1"])
        session.export.answer()
        #expect(session.machine.isFinished && session.drain() == ServerBytes.reply(1, data: [0xaa]))
        session.machine.connectionClosed(for: session.export)
        #expect(session.export.calls == [])
    }

    @Test func closeWithPendingRequestsDuringStopReportsLostConnection() {
        let session = Session()
        session.send(ClientBytes.read(0, 1))
        session.machine.stop()
        session.machine.connectionClosed(for: session.export)
        #expect(session.export.calls == ["read 0+1", "lost 1"])
    }

    @Test func repliesInOneTurnAreBatched() {
        let session = Session()
        session.send((0..<32).flatMap { ClientBytes.read(0, 4096, cookie: UInt64($0)) })
        session.export.answerAll()
        #expect(session.machine.replies.next()?.count == 32 * 4112 && session.machine.replies.isEmpty)
        session.send(
            ClientBytes.read(0, 4096, cookie: 1) + ClientBytes.read(0, 65_536, cookie: 2)
                + ClientBytes.read(0, 4096, cookie: 3))
        session.export.answerAll()
        #expect(session.machine.replies.next()?.count == 4112 + 65_552, "long data ends what is gathered")
        #expect(session.machine.replies.next()?.count == 4112 && session.machine.replies.isEmpty)
    }
}
