import NBD
import NIOCore
import Testing
import Wire

/// A change that overlaps a recent one of another connection runs only if its client still uses its connection.
@Suite struct LateChangeTests {
    private let export = HeldExport(size: 1 << 30)
    private let recent = RecentChanges()
    private static let magic: [UInt8] = [0x67, 0x44, 0x66, 0x98]

    private func connect(_ number: UInt64, seesEnd: Bool = false) -> Session {
        Session(export, connection: number, recent: recent, seesEnd: seesEnd)
    }

    private static func trim(_ offset: UInt64, _ length: UInt32 = 8) -> [UInt8] {
        ClientBytes.request(Command.trim, offset: offset, length: length)
    }

    /// The change must begin at once. It is answered, and the reply is acknowledged.
    private func change(_ offset: UInt64, on session: Session, sourceLocation: SourceLocation = #_sourceLocation) {
        session.send(Self.trim(offset))
        #expect(export.takeCalls() == ["trim \(offset)+8"], sourceLocation: sourceLocation)
        export.answerAll()
        _ = session.drain()
    }

    private func passSiblingDelay() {
        for time in [.zero, Limits.siblingDelay] { recent.tick(at: .uptimeNanoseconds(0) + time) }
    }

    @Test func soleConnectionAndSeparateRangesNeedNoConfirmation() {
        let one = connect(1)
        for _ in 0..<3 { change(0, on: one) }
        let two = connect(2)
        change(0, on: two)
        change(8, on: one)
        change(8, on: one)
        one.send(ClientBytes.read(0, 8))
        #expect(export.takeCalls() == ["read 0+8"])
    }

    @Test(arguments: [
        ClientBytes.write(7, [1, 2]), trim(0, 1 << 20), ClientBytes.request(Command.writeZeroes, length: 1),
    ])
    func changeOfAClosedSocketIsDropped(_ late: [UInt8]) {
        let (old, new) = (connect(1), connect(2))
        change(0, on: new)
        // The rule also holds for a sibling that has gone.
        new.send(ClientBytes.disconnect)
        old.send(late + Self.trim(64))
        #expect(old.drain(isSilent: true) == Array(Self.magic[..<2]) && !old.machine.wantsBytes)
        #expect(old.drain(isSilent: true) == [] && old.machine.hasDelayedChange)
        old.machine.connectionClosed(for: export)
        #expect(export.takeCalls() == ["lost 1"])
    }

    @Test func acknowledgedProbeLetsTheChangeAndTheRestRun() {
        let (one, two) = (connect(1), connect(2))
        change(0, on: two)
        one.send(ClientBytes.request(Command.trim, cookie: 5, length: 8) + Self.trim(64))
        let probe = one.drain()
        #expect(export.calls == [])
        #expect(one.drain() == [] && export.calls == ["trim 0+8", "trim 64+8"])
        export.answer()
        #expect(probe + one.drain() == ServerBytes.reply(5))
    }

    @Test(arguments: [false, true]) func onlyAReplyAfterTheSiblingsChangeConfirms(isSentAfterwards: Bool) {
        let (one, two) = (connect(1), connect(2))
        one.send(ClientBytes.read(0, 1))
        let read = export.pending[0].reply
        _ = export.takeCalls()
        if !isSentAfterwards {
            export.answer()
            _ = one.drain(isSilent: true)
        }
        two.send(Self.trim(0))
        if isSentAfterwards {
            read.completeWithZeroes()
            _ = one.drain(isSilent: true)
        }
        one.send(Self.trim(4))
        #expect(one.drain().isEmpty == isSentAfterwards && export.calls.count == (isSentAfterwards ? 2 : 1))
    }

    @Test func openUnixSocketNeedsNoProbe() {
        let (one, two) = (connect(1, seesEnd: true), connect(2, seesEnd: true))
        change(0, on: two)
        one.send(Self.trim(0))
        #expect(one.drain(isSilent: true) == [] && export.calls == [])
        #expect(one.drain() == [] && export.calls == ["trim 0+8"])
    }

    @Test func siblingWaitsForTheProbeButNotForEver() {
        let (one, two) = (connect(1), connect(2))
        change(0, on: two)
        one.send(Self.trim(0))
        _ = one.drain(isSilent: true)
        change(8, on: two)
        two.send(Self.trim(4, 2))
        #expect(two.drain() == [] && export.calls == [])
        passSiblingDelay()
        #expect(two.drain() == [] && export.takeCalls() == ["trim 4+2"])
        // The answer to the first probe says nothing about the time after that change.
        #expect(one.drain() == [Self.magic[2]] && export.calls == [])
        #expect(one.drain() == [] && export.calls == ["trim 0+8"])
    }

    @Test func connectionEndsWhenNoProbeIsLeft() {
        let (one, two) = (connect(1), connect(2))
        change(0, on: two)
        one.send(Self.trim(0))
        var sent: [UInt8] = []
        for _ in 0..<4 {
            sent += one.drain(isSilent: true)
            passSiblingDelay()
            change(0, on: two)
        }
        #expect(sent == Self.magic && one.machine.end != nil)
    }

    @Test(arguments: [0, 1]) func forgottenChangesCountAsOverlapping(excess: Int) {
        let (idle, busy) = (connect(1), connect(2))
        for _ in 0..<Limits.rememberedChanges + excess { change(64, on: busy) }
        idle.send(Self.trim(0))
        #expect(idle.machine.hasDelayedChange == (excess > 0))
    }

    /// A write of eight pieces, of which the client has sent the first two.
    private func beginSplitWrite() -> Session {
        let budget = ByteBudget(), session = Session(export, connection: 9, budget: budget, recent: recent)
        budget.hold(Limits.serverBytesInFlight)
        session.send(ClientBytes.request(Command.write, length: UInt32(8 * Limits.ownBytes)))
        for _ in 0..<2 { sendPiece(on: session) }
        return session
    }

    private func sendPiece(on session: Session, sourceLocation: SourceLocation = #_sourceLocation) {
        session.send([UInt8](repeating: 1, count: Limits.ownBytes))
        #expect(session.drain() == [] && export.takeCalls().count == 1, sourceLocation: sourceLocation)
        export.answerAll()
        _ = session.drain()
    }

    @Test func splitWriteNeedsNoProbeBesideBusySiblings() {
        let (busy, overlapping, split) = (connect(1), connect(2), beginSplitWrite())
        overlapping.send(Self.trim(UInt64(8 * Limits.ownBytes - 8)))
        for _ in 0..<6 {
            for _ in 0...Limits.rememberedChanges { change(1 << 29, on: busy) }
            #expect(overlapping.drain() == [] && export.calls == [])
            sendPiece(on: split)
        }
        #expect(overlapping.drain().count == 2 && overlapping.drain() == [] && export.calls.count == 1)
    }

    @Test func restOfAnAbandonedSplitWriteIsDropped() {
        let (new, old) = (connect(1), beginSplitWrite())
        new.send(Self.trim(UInt64(7 * Limits.ownBytes)))
        passSiblingDelay()
        #expect(new.drain() == [] && export.takeCalls().count == 1)
        old.send([UInt8](repeating: 1, count: Limits.ownBytes))
        #expect(old.drain(isSilent: true).count == 2 && export.calls == [])
    }

    @Test func handoverKeepsADelayedChangeAndConfirmsIdleConnections() throws {
        let (one, two) = (connect(1), connect(2))
        change(0, on: two)
        one.send(ClientBytes.write(0, [1, 2]))
        #expect(try #require(one.machine.pause()).unread == ByteChain(Bytes(ClientBytes.write(0, [1, 2]))))
        let (progress, unread) = try #require(two.machine.pause()), next = Session(export)
        #expect(next.machine.proceed(from: progress, unread: unread, unsent: .empty, for: export) == .empty)
        next.send(Self.trim(64))
        #expect(next.drain().count == 2 && export.calls == [])
    }
}
