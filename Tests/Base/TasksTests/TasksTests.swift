import Synchronization
import Tasks
import Testing

@Suite struct TasksTests {
    private struct Failure: Error, Equatable {}

    @Test func pollerEndsAtDeadlineAndOnCancellation() async {
        #expect(await Poller(every: .zero).next())
        let expired = Poller(every: .seconds(3600), timeout: .zero)
        #expect(await !expired.next() && !expired.blockUntilNextAttempt())
        let waiter = Task { await Poller(every: .seconds(3600)).next() }
        waiter.cancel()
        #expect(await !waiter.value)
    }

    @Test(arguments: [Timeout.cancel, .abandon]) func withTimeoutPropagatesResultsAndErrors(action: Timeout)
        async throws
    {
        #expect(try await withTimeout(.seconds(3600), then: action) { 7 } == 7)
        await #expect(throws: Failure()) { try await withTimeout(.seconds(3600), then: action) { throw Failure() } }
    }

    @Test(arguments: [Timeout.cancel, .abandon]) func lateOperationIsCancelledOrRunsOn(action: Timeout) async throws {
        let (gate, release) = AsyncStream.makeStream(of: Void.self)
        let (cancellations, sink) = AsyncStream.makeStream(of: Bool.self)
        let result: Void? = try await withTimeout(.zero, then: action) {
            for await _ in gate {}
            sink.yield(Task.isCancelled)
        }
        release.finish()
        #expect(result == nil)
        #expect(await cancellations.first { _ in true } == (action == .cancel))
    }

    @Test func slowElementDoesNotDelayTheOthers() async {
        let (gate, release) = AsyncStream.makeStream(of: Void.self)
        let results = await (0..<9).concurrentMap(width: 2, progress: { if $0 == 8 { release.finish() } }) {
            number -> Int? in
            if number == 0 { for await _ in gate {} }
            return number == 3 ? nil : number
        }
        #expect(results == [0, 1, 2, nil, 4, 5, 6, 7, 8])
    }

    @Test func failureStopsMapButNotResults() async {
        let calls = Mutex(0)
        @Sendable func transform(_ number: Int) async throws(Failure) -> Int {
            calls.withLock { $0 += 1 }
            if number == 1 { throw Failure() }
            return number
        }
        await #expect(throws: Failure()) { try await (0..<3).concurrentMap(width: 1, transform) }
        #expect(calls.withLock { $0 } == 2)
        #expect(
            await (0..<3).concurrentResults(width: 1, transform) == [.success(0), .failure(Failure()), .success(2)])
    }

    @Test func pipelineKeepsOrderAndBoundsMemory() async throws {
        let started = Mutex(0)
        var taken: [Int] = []
        try await (0..<50).pipeline(width: 4) { number -> Int? in
            started.withLock { $0 += 1 }
            return number == 3 ? nil : number
        } take: { number, _ in
            #expect(started.withLock { $0 } <= taken.count + 4)
            taken.append(number)
        }
        #expect(taken == Array(0..<50))
    }
}
