import CSupport
import NIOPosix
import Testing

/// How threads wait: they look for events before they sleep, unless others need the processor.
struct SpinningTests {
    private static let millisecond: UInt64 = 1_000_000

    @Test func looksAgainAtOnceAfterAnythingShort() {
        var spinning = nacre_spinning()
        for n in 1...100 as ClosedRange<UInt64> {
            #expect(nacre_spinning_is_due(&spinning, n * Self.millisecond) == 1)
            #expect(nacre_spinning_was_away(&spinning, Self.millisecond, n * Self.millisecond) == 1)
            nacre_spinning_ended(&spinning, 1)
        }
    }

    /// A program that computes keeps the processor for milliseconds: rests become longer while it does, and short again later.
    @Test func restsWhileOthersNeedTheProcessor() {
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

    /// An absence now and then is no reason to rest, one that takes a large part of the time is.
    @Test func forgivesWhatIsRare() {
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

    /// Where nothing comes in time, as on a slow disk, looking is only tried now and then; one success brings it back.
    @Test func seldomLooksWhereNothingComes() {
        var spinning = nacre_spinning()
        var looked = 0
        for n in 0..<1600 as Range<UInt64> where nacre_spinning_is_due(&spinning, n) == 1 {
            looked += 1
            nacre_spinning_ended(&spinning, 0)
        }
        #expect((100...130).contains(looked), "looked \(looked) times of 1600")
        while nacre_spinning_is_due(&spinning, 2000) == 0 {}
        nacre_spinning_ended(&spinning, 1)
        for n in 2001..<2010 as Range<UInt64> { #expect(nacre_spinning_is_due(&spinning, n) == 1) }
    }

    /// The event loops of SwiftNIO must come by: were they to wait in another function one day, this would say so.
    @Test func eventLoopsLookBeforeTheySleep() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        try await loop.submit { nacre_look_before_sleeping(1) }.get()
        // Whether it finds something depends on what else the machine does; that it looks does not. It has nothing to wait for
        // when the next task is there already, so there may have to be several.
        var looked: UInt64 = 0
        for _ in 1...10_000 where looked == 0 { looked = try await loop.submit { nacre_waits_that_looked() }.get() }
        #expect(looked > 0)
        try await group.shutdownGracefully()
    }
}
