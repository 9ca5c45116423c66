import ClientTestSupport
import Testing

import RBD

/// Rate limits in virtual time.
@Suite struct RateGateTests {
    /// Returns the requests that pass when a client keeps `depth` requests outstanding. Each takes `service`
    /// nanoseconds.
    private func run(
        _ gate: inout RateGate<Int>, seconds: Double, from start: UInt64 = 0, depth: Int, length: UInt64,
        isRead: (Int) -> Bool = { _ in true }, service: UInt64 = 100_000
    ) -> [Int] {
        var (now, passed, number) = (start, [Int](), 0)
        /// The times at which admitted requests complete and new ones replace them.
        var answers = [UInt64](repeating: start, count: depth)
        let end = start + UInt64(seconds * 1e9)
        while now < end {
            while let index = answers.firstIndex(where: { $0 <= now }) {
                answers.remove(at: index)
                number += 1
                if gate.admit(number, isRead: isRead(number), length: length, now: now) {
                    passed.append(number)
                    answers.append(now + service)
                }
            }
            while let request = gate.next(now: now) {
                passed.append(request)
                answers.append(now + service)
            }
            now = max(now + 1, [answers.min(), gate.wakeUp].compactMap(\.self).min() ?? end)
        }
        return passed
    }

    @Test(arguments: [1, 10, 333, 2000] as [UInt64], [1, 32]) func operationRateMatchesLimit(limit: UInt64, depth: Int)
    {
        var gate = RateGate<Int>(RateLimits([.operations: .init(limit: limit)]), now: 0)
        let passed = run(&gate, seconds: 20, depth: depth, length: 4096)
        #expect(abs(Double(passed.count) / Double(20 * limit) - 1) < 0.06, "\(passed.count) in 20 s")
        #expect(passed == passed.sorted())
    }

    @Test(arguments: [(512, 5), (4096, 5), (1 << 20, 60), (32 << 20, 120)] as [(UInt64, Double)])
    func byteRateMatchesLimit(length: UInt64, seconds: Double) {
        var gate = RateGate<Int>(RateLimits([.bytes: .init(limit: 10 << 20)]), now: 0)
        let passed = run(&gate, seconds: seconds, depth: 8, length: length)
        let rate = Double(passed.count) * Double(length) / seconds
        #expect(abs(rate / Double(10 << 20) - 1) < 0.06, "\(rate) a second")
    }

    @Test func writeLimitDoesNotDelayReads() {
        var gate = RateGate<Int>(RateLimits([.writes: .init(limit: 5)]), now: 0)
        let admitted = [1, 2, 3].map { gate.admit($0, isRead: false, length: 1, now: 0) }
        #expect(admitted == [true, false, false])
        let reads = (4..<100).map { gate.admit($0, isRead: true, length: 1, now: 0) }
        #expect(!reads.contains(false) && gate.count == 2)
        let early = gate.next(now: 0)
        let time = gate.wakeUp ?? 0
        let (second, third) = (gate.next(now: time), gate.next(now: time))
        #expect(early == nil && time > 0 && time < 110_000_000 && second == 2 && third == nil)
    }

    @Test func burstLastsForConfiguredTime() {
        let rate = RateLimits.Rate(limit: 100, burst: 1000, burstSeconds: 3)
        var gate = RateGate<Int>(RateLimits([.operations: rate]), now: 0)
        let burst = run(&gate, seconds: 3, depth: 16, length: 1).count
        #expect(abs(burst - 3000) < 200, "\(burst) in the first 3 s")
        let later = run(&gate, seconds: 10, from: 3_000_000_000, depth: 16, length: 1).count
        #expect(abs(later - 1000) < 100, "\(later) in the next 10 s")
    }

    @Test func waitingRequestsContinueAfterLimitChange() {
        var gate = RateGate<Int>(RateLimits([.operations: .init(limit: 1)]), now: 0)
        for number in 0..<600 { _ = gate.admit(number, isRead: number % 2 == 0, length: 1, now: 0) }
        gate.change(to: RateLimits([:]), now: 1)
        #expect(!gate.isOpen)
        var passed: [Int] = []
        while let number = gate.next(now: 1) { passed.append(number) }
        #expect(passed.filter { $0 % 2 == 1 } == Array(stride(from: 1, to: 600, by: 2)))
        #expect(passed.count == 599 && gate.isOpen)
    }
}
