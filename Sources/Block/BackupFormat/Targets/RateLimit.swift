import Synchronization

/// Spaces transfers so that they average a rate. Idle time earns no credit.
final class RateLimit: Sendable {
    private let bytesPerSecond: UInt64
    /// The earliest time at which the next transfer may start.
    private let nextStart = Mutex(ContinuousClock.now)

    /// 0 is no limit.
    init(bytesPerSecond: UInt64) { self.bytesPerSecond = bytesPerSecond }

    /// Returns when `count` bytes may be transferred.
    func admit(_ count: Int) async throws {
        guard bytesPerSecond > 0 else { return }
        let start = nextStart.withLock { nextStart in
            let start = max(nextStart, .now)
            nextStart = start + .seconds(Double(count) / Double(bytesPerSecond))
            return start
        }
        try await Task.sleep(until: start)
    }
}
