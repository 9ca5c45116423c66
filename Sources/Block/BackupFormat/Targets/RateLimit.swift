import Synchronization

/// Spaces transfers so that they average a rate. Idle time earns no credit.
final class RateLimit: Sendable {
    private let bytesPerSecond: UInt64
    /// When the bytes that were admitted so far have had their time.
    private let free = Mutex(ContinuousClock.now)

    /// 0 is no limit.
    init(bytesPerSecond: UInt64) { self.bytesPerSecond = bytesPerSecond }

    /// Returns when `count` bytes may be transferred.
    func admit(_ count: Int) async throws {
        guard bytesPerSecond > 0 else { return }
        let start = free.withLock { free in
            let start = max(free, .now)
            free = start + .seconds(Double(count) / Double(bytesPerSecond))
            return start
        }
        try await Task.sleep(until: start)
    }
}
