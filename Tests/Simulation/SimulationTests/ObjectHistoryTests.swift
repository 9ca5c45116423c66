import Simulation
import Testing

/// Histories with known verdicts: valid ones, and one for each way in which an object store can fail.
@Suite struct ObjectHistoryTests {
    typealias Step = ObjectModel.Step
    typealias Outcome = ObjectModel.Outcome

    private func write(_ value: UInt64) -> [Step] { [.write(0..<1, value)] }
    private let read: [Step] = [.read(0..<1)]

    /// A request that is answered before anything else happens.
    private func run(
        _ history: inout ObjectHistory, _ client: Int, _ steps: [Step], _ values: [UInt64], errno: Int32 = 0
    ) {
        let number = history.begin(client: client, steps)
        history.end(number, Outcome(errno: errno, values: values))
    }

    @Test func sequentialHistoryIsAccepted() {
        var history = ObjectHistory()
        run(&history, 0, read, [], errno: 2)
        run(&history, 0, write(1), [])
        run(&history, 1, read, [1])
        run(&history, 1, write(2), [])
        run(&history, 0, read, [2])
        run(&history, 0, [.compareEntry(0), .setEntry(7)], [])
        run(&history, 1, [.compareEntry(0), .setEntry(8)], [], errno: 125)
        run(&history, 0, [.remove], [])
        run(&history, 1, [.create, .write(1..<3, 3)], [])
        run(&history, 1, [.create], [], errno: 17)
        run(&history, 0, [.stat], [3])
        run(&history, 0, [.read(0..<4)], [0, 3, 3])
        #expect(history.violation() == nil)
    }

    @Test func staleReadAfterAcknowledgedWriteIsRejected() {
        var history = ObjectHistory()
        run(&history, 0, write(1), [])
        run(&history, 0, write(2), [])
        run(&history, 1, read, [1])
        #expect(history.violation() != nil)
    }

    @Test func lostWriteIsRejected() {
        var history = ObjectHistory()
        run(&history, 0, write(1), [])
        run(&history, 1, read, [], errno: 2)
        #expect(history.violation() != nil)
    }

    @Test func unwrittenValueIsRejected() {
        var history = ObjectHistory()
        run(&history, 0, write(1), [])
        run(&history, 1, read, [9])
        #expect(history.violation() != nil)
    }

    /// Two reads that are concurrent with a write may return old and then new, but not new and then old.
    @Test(arguments: [true, false]) func oldValueAfterNewValueIsRejected(isResurrected: Bool) {
        var history = ObjectHistory()
        run(&history, 0, write(1), [])
        let second = history.begin(client: 0, write(2))
        run(&history, 1, read, [isResurrected ? 2 : 1])
        run(&history, 2, read, [isResurrected ? 1 : 2])
        history.end(second, Outcome())
        #expect((history.violation() != nil) == isResurrected)
    }

    @Test func partlyAppliedRequestIsRejected() {
        var history = ObjectHistory()
        run(&history, 0, [.write(0..<2, 1), .setEntry(1)], [])
        let second = history.begin(client: 0, [.write(0..<2, 2), .setEntry(2)])
        run(&history, 1, [.read(0..<2), .getEntry], [2, 2, 1])
        history.end(second, Outcome())
        #expect(history.violation() != nil)
        var torn = ObjectHistory()
        run(&torn, 0, [.write(0..<2, 1)], [])
        let other = torn.begin(client: 0, [.write(0..<2, 2)])
        run(&torn, 1, [.read(0..<2)], [1, 2])
        torn.end(other, Outcome())
        #expect(torn.violation() != nil)
    }

    @Test func twoWinnersOfCompareAndSetAreRejected() {
        for isLate in [false, true] {
            var history = ObjectHistory()
            let first = history.begin(client: 0, [.compareEntry(0), .setEntry(1)])
            let second = history.begin(client: 1, [.compareEntry(0), .setEntry(2)])
            history.end(first, Outcome())
            history.end(second, Outcome(errno: isLate ? 125 : 0))
            #expect((history.violation() == nil) == isLate)
        }
    }

    @Test func failedRequestThatTookEffectIsRejected() {
        var history = ObjectHistory()
        run(&history, 0, write(1), [])
        run(&history, 0, [.create, .write(0..<1, 2)], [], errno: 17)
        run(&history, 1, read, [2])
        #expect(history.violation() != nil)
        var refused = ObjectHistory()
        run(&refused, 0, write(1), [], errno: ObjectModel.noSpace)
        run(&refused, 1, read, [1])
        #expect(refused.violation() != nil)
    }

    /// The write is executed twice, the second time after another write.
    @Test func repeatedWriteIsRejected() {
        var history = ObjectHistory()
        run(&history, 0, write(1), [])
        run(&history, 1, write(2), [])
        run(&history, 1, read, [2])
        run(&history, 1, read, [1])
        #expect(history.violation() != nil)
    }

    /// An unanswered request may take effect late or never, but it cannot be undone.
    @Test func unansweredRequestMayTakeEffect() {
        for values: [UInt64] in [[1, 1], [1, 2], [2, 2], [2, 1]] {
            var history = ObjectHistory()
            run(&history, 0, write(1), [])
            _ = history.begin(client: 0, write(2))
            run(&history, 1, read, [values[0]])
            run(&history, 1, read, [values[1]])
            #expect((history.violation() == nil) == (values != [2, 1]), "\(values)")
        }
    }

    /// One client's requests on one object take effect in order, even if they are in flight together.
    @Test func requestsOfOneClientKeepTheirOrder() {
        for (values, isRight): ([UInt64], Bool) in [([2], true), ([1], false)] {
            var history = ObjectHistory()
            let first = history.begin(client: 0, write(1))
            let second = history.begin(client: 0, write(2))
            history.end(second, Outcome())
            history.end(first, Outcome())
            run(&history, 1, read, values)
            #expect((history.violation() == nil) == isRight)
        }
        // Of two unanswered requests, the second may take effect without the first, but not before it.
        var history = ObjectHistory()
        _ = history.begin(client: 0, write(1))
        _ = history.begin(client: 0, write(2))
        run(&history, 1, read, [2])
        #expect(history.violation() == nil)
        run(&history, 1, read, [1])
        #expect(history.violation() != nil)
    }

    /// Many concurrent requests on one object, whose order only the answers reveal.
    @Test func searchOrdersManyConcurrentRequests() {
        var history = ObjectHistory()
        let numbers = (1...8).map { history.begin(client: $0, write(UInt64($0))) }
        for value: UInt64 in [5, 3, 8, 1] { run(&history, 20, read, [value]) }
        for number in numbers { history.end(number, Outcome()) }
        run(&history, 20, read, [1])
        #expect(history.violation() == nil)
        run(&history, 20, read, [5])
        #expect(history.violation() != nil)
    }
}
