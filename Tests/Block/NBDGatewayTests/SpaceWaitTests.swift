import NBDGateway
import Testing

/// The order of changes that wait for space.
@Suite struct SpaceWaitTests {
    private func waiting(_ ranges: [Range<UInt64>]) -> SpaceWait<Int> {
        var wait = SpaceWait<Int>()
        for (index, range) in ranges.enumerated() {
            if let entry = wait.begin(index, on: range) { wait.queueForRetry(entry) }
        }
        return wait
    }

    @Test func onlyOverlappingChangesWaitBehindOthers() {
        var wait = waiting([0..<8])
        let (behind, beside) = (wait.begin(1, on: 4..<12), wait.begin(2, on: 12..<16))
        #expect(behind == nil && beside != nil)
    }

    @Test func changeThatHasOvertakenAFailedOneIsRepeatedAfterIt() throws {
        var wait = SpaceWait<Int>()
        let entries = [0..<8, 4..<12, 12..<16].enumerated().compactMap { wait.begin($0, on: $1) }
        wait.queueForRetry(entries[0])
        #expect(entries.map(wait.isBlocked) == [false, true, false])
        wait.queueForRetry(entries[1])
        let probe = wait.probe(), next = wait.ended(try #require(probe))
        #expect(probe?.change == 0 && next.map(\.change) == [1])
    }

    @Test func changesProbeOneAtATimeAndInTurn() throws {
        var wait = waiting([0..<8, 8..<16, 0..<4])
        var probed: [Int] = []
        for _ in 0..<4 {
            let (first, second) = (wait.probe(), wait.probe())
            let entry = try #require(first)
            #expect(second == nil)
            probed.append(entry.change)
            wait.queueForRetry(entry)
        }
        #expect(probed == [0, 1, 0, 1])
    }

    @Test func successfulProbeReleasesWaitingChangesInOrder() {
        var wait = waiting((0..<20).map { $0 % 2..<$0 % 2 + 1 })
        var (running, done) = ([wait.probe()].compactMap(\.self), [Int]())
        while let entry = running.popLast() {
            done.append(entry.change)
            running += wait.ended(entry)
        }
        #expect(wait.isEmpty && done.filter { $0 % 2 == 0 } == Array(stride(from: 0, to: 20, by: 2)))
    }

    @Test func abandonedChangeNoLongerBlocksOthers() {
        var wait = waiting([0..<8, 0..<8])
        let (taken, next) = (wait.take { $0 == 0 }, wait.probe())
        #expect(taken == [0] && next?.change == 1)
    }
}
