import Glibc

/// Paces a loop that waits for a condition. The timeout begins when the poller is created.
///
/// The deadline is checked before each pause. So the condition is tested once more, however long the last pause took.
package struct Poller: Sendable {
    private let interval: Duration
    private let deadline: ContinuousClock.Instant?

    package init(every interval: Duration, timeout: Duration? = nil) {
        self.interval = interval
        deadline = timeout.map { .now + $0 }
    }

    package var isExpired: Bool { deadline.map { $0 <= .now } ?? false }

    /// Waits for the next attempt. False if the deadline has passed, or the task is cancelled.
    package func next() async -> Bool {
        guard !isExpired else { return false }
        return (try? await Task.sleep(for: interval)) != nil
    }

    /// Blocks the thread until the next attempt. False if the deadline has passed.
    package func blockUntilNextAttempt() -> Bool {
        guard !isExpired else { return false }
        usleep(UInt32(interval / .microseconds(1)))
        return true
    }
}
