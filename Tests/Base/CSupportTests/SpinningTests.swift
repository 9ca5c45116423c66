import CSupport
import NIOPosix
import Testing

/// Waiting threads poll for events before they sleep, unless other programs need the processor.
struct SpinningTests {
    private static let millisecond: UInt64 = 1_000_000

    @Test func pollingContinuesAfterShortPreemption() {
        var spinning = nacre_spinning()
        for n in 1...100 as ClosedRange<UInt64> {
            #expect(nacre_spinning_is_due(&spinning, n * Self.millisecond) == 1)
            #expect(nacre_spinning_was_away(&spinning, Self.millisecond, n * Self.millisecond) == 1)
            nacre_spinning_ended(&spinning, 1)
        }
    }

    /// A CPU-bound program keeps the processor for milliseconds. The backoff grows while it runs, and shrinks
    /// afterwards.
    @Test func pollingBacksOffWhileProcessorIsContended() {
        var spinning = nacre_spinning()
        var now: UInt64 = 1000 * Self.millisecond
        var rests: [UInt64] = []
        for _ in 1...8 {
            #expect(nacre_spinning_is_due(&spinning, now) == 1)
            for _ in 1...3 {
                now += 3 * Self.millisecond
                #expect(nacre_spinning_was_away(&spinning, 3 * Self.millisecond, now) == 1, "it may be chance")
            }
            now += 3 * Self.millisecond
            #expect(nacre_spinning_was_away(&spinning, 3 * Self.millisecond, now) == 0)
            let begun = now
            while nacre_spinning_is_due(&spinning, now) == 0 { now += Self.millisecond }
            rests.append((now - begun) / Self.millisecond)
        }
        #expect(rests == [50, 100, 200, 400, 800, 1600, 2000, 2000])
        now += 10_000 * Self.millisecond
        #expect(nacre_spinning_was_away(&spinning, 20 * Self.millisecond, now) == 0)
        #expect(nacre_spinning_is_due(&spinning, now + 50 * Self.millisecond) == 1, "it has long been quiet")
    }

    /// Occasional preemption causes no backoff. Preemption for a large part of the time does.
    @Test func rarePreemptionCausesNoBackoff() {
        var spinning = nacre_spinning()
        for n in 1...1000 as ClosedRange<UInt64> {
            #expect(nacre_spinning_was_away(&spinning, 3 * Self.millisecond, n * 30 * Self.millisecond) == 1)
        }
        let begun = 30_000 * Self.millisecond
        let rested = (1...100 as ClosedRange<UInt64>).first {
            nacre_spinning_was_away(&spinning, 3 * Self.millisecond, begun + $0 * 10 * Self.millisecond) == 0
        }
        #expect(rested != nil)
    }

    /// The shares of the short and of the long waits that poll, once the thread has seen the pattern for a while.
    private func pollingShares(of pattern: [Bool], _ spinning: inout nacre_spinning) -> (short: Double, long: Double) {
        var polled = [true: 0.0, false: 0.0]
        for round in 0..<1700 {
            for isShort in pattern {
                if nacre_spinning_is_due(&spinning, 0) == 1, round >= 100 { polled[isShort]! += 1.0 / 1600 }
                nacre_spinning_ended(&spinning, isShort ? 1 : 0)
            }
        }
        return (polled[true]!, polled[false]!)
    }

    /// As with a slow disk that becomes fast again.
    @Test func pollingIsRareWhileWaitsAreLong() {
        var spinning = nacre_spinning()
        #expect((0.05...0.07).contains(pollingShares(of: [false], &spinning).long))
        #expect(pollingShares(of: [true], &spinning).short > 0.99)
    }

    /// A gateway waits long for an OSD, and then briefly for its client's next request.
    @Test func onlyTheShortWaitsOfAPatternPoll() {
        var spinning = nacre_spinning()
        let shares = pollingShares(of: [false, true], &spinning)
        #expect(shares.short > 0.99 && shares.long < 0.07)
    }

    /// SwiftNIO's event loops must call the polling wrapper. This test fails if they ever wait in another function.
    @Test func eventLoopsPollBeforeSleeping() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        try await loop.submit { nacre_look_before_sleeping(1) }.get()
        // Only the polling is checked: its success depends on the machine's load. The loop does not wait if the next
        // task is already queued, so several tasks may be needed.
        var looked: UInt64 = 0
        for _ in 1...10_000 where looked == 0 { looked = try await loop.submit { nacre_waits_that_looked() }.get() }
        #expect(looked > 0)
        try await group.shutdownGracefully()
    }
}
