import Scenarios
import Testing

@Suite struct BlockHistoryTests {
    private let moments = Moments()
    private let history = BlockHistory()

    private func begin(_ stamp: UInt64, stream: Int? = nil) -> Change {
        let change = Change(at: moments.next(), stream: stream)
        history.write(stamp, to: 0..<1, by: change)
        return change
    }

    private func write(_ stamp: UInt64) { begin(stamp).acknowledge(at: moments.next()) }

    private func mayRead(_ stamp: UInt64, block: Int = 0) -> Bool {
        history.check(stamp, in: block, readFrom: moments.next(), to: moments.next()) == nil
    }

    @Test func acknowledgedWriteReplacesEarlierOnes() {
        write(1)
        write(2)
        #expect(!mayRead(0) && !mayRead(1) && mayRead(2) && mayRead(0, block: 1))
    }

    @Test func writeInFlightStaysOnceItWasRead() {
        _ = begin(1)
        #expect(mayRead(0) && mayRead(1) && !mayRead(0))
    }

    @Test func abandonedWriteMayArriveOnlyUntilTheNextIsAcknowledged() {
        begin(1).abandon(at: moments.next())
        #expect(mayRead(0))
        #expect(history.content(since: moments.next()) == [0: [0, 1]])
        write(2)
        #expect(!mayRead(1))
    }

    @Test(arguments: [nil, 7]) func onlyOneStreamOrdersConcurrentWrites(stream: Int?) {
        let first = begin(1, stream: stream)
        begin(2, stream: stream).acknowledge(at: moments.next())
        first.acknowledge(at: moments.next())
        #expect(mayRead(1) == (stream == nil) && mayRead(2))
    }

    @Test(arguments: [0, 1]) func streamMayRepeatItsWritesUntilTheLastIsAcknowledged(acknowledged: Int) {
        let writes = [begin(1, stream: 7), begin(2, stream: 7)]
        #expect(mayRead(2) && mayRead(1) && mayRead(2) && !mayRead(0))
        writes[acknowledged].acknowledge(at: moments.next())
        #expect(mayRead(1) == (acknowledged == 0) && mayRead(2))
    }

    @Test func streamDoesNotRepeatAnAcknowledgedWrite() {
        let first = begin(1, stream: 7)
        _ = begin(2, stream: 7)
        first.acknowledge(at: moments.next())
        #expect(mayRead(1) && mayRead(2) && !mayRead(1))
    }

    @Test func longReadMayReturnWhatWasCurrentAtItsStart() {
        write(1)
        write(2)
        let began = moments.next()
        history.beginRead(at: began)
        write(3)
        write(4)
        #expect(history.check(1, in: 0, readFrom: began, to: moments.next()) == [2, 3, 4])
    }

    @Test func snapshotKeepsTheContentThatWasFirstRead() {
        let snapshot = BlockHistory([0: [1, 2]])
        #expect(snapshot.check(2, in: 0, readFrom: 1, to: 2) == nil)
        #expect(snapshot.check(1, in: 0, readFrom: 3, to: 4) == [2])
    }

    @Test func refusedRollbackMustNotBeSeen() {
        write(1)
        let rollback = Change(at: moments.next())
        history.replace(from: 0, with: [0: [9], 5: [8]], by: rollback)
        rollback.isRefused = true
        #expect(!mayRead(9) && !mayRead(8, block: 5) && mayRead(1))
    }
}
