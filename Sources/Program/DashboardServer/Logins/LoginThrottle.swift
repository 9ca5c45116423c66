/// Counts failed logins by name and by address, and imposes waits that double with each further failure.
///
/// An address from which a user has logged in has a separate count for that user. So failures elsewhere lock nobody out
/// of their own desk.
package struct LoginThrottle {
    package struct Attempt: Hashable, Sendable {
        let name: String
        let peer: String

        package init(name: String, peer: String) {
            (self.name, self.peer) = (String(decoding: name.utf8.prefix(128), as: UTF8.self), peer)
        }
    }

    private enum Counter: Hashable {
        case name(String)
        case peer(String)
        case familiar(Attempt)

        /// The number of failures that causes the first wait.
        var threshold: Int { if case .peer = self { 20 } else { 5 } }
    }

    private static let firstWait: Duration = .seconds(15)
    private static let longestWait: Duration = .seconds(15 * 60)
    /// A count is forgotten after this time without a failure.
    private static let retention: Duration = .seconds(3600)

    private let capacity: Int
    private var failures: [Counter: (count: Int, last: ContinuousClock.Instant)] = [:]
    /// The successful logins, oldest first.
    private var familiar: [Attempt] = []

    package init(capacity: Int = 4096) { self.capacity = capacity }

    /// How long the attempt must wait; nil if it may be checked now.
    package func wait(for attempt: Attempt, at now: ContinuousClock.Instant) -> Duration? {
        counters(of: attempt).compactMap { counter -> Duration? in
            guard let (count, last) = failures[counter], count >= counter.threshold else { return nil }
            let factor: Int = 1 << min(count - counter.threshold, 16)
            let end = last + min(Self.firstWait * factor, Self.longestWait)
            return end > now ? end - now : nil
        }.max()
    }

    package mutating func failed(_ attempt: Attempt, at now: ContinuousClock.Instant) {
        failures = failures.filter { now - $0.value.last < Self.retention }
        // The lowest counts are evicted first, so that a flood of names cannot cancel a wait.
        while failures.count >= capacity, let lowest = failures.min(by: { $0.value < $1.value }) {
            failures[lowest.key] = nil
        }
        for counter in counters(of: attempt) { failures[counter] = ((failures[counter]?.count ?? 0) + 1, now) }
    }

    package mutating func succeeded(_ attempt: Attempt) {
        failures[.familiar(attempt)] = nil
        familiar = familiar.filter { $0 != attempt }.suffix(capacity - 1) + [attempt]
    }

    private func counters(of attempt: Attempt) -> [Counter] {
        familiar.contains(attempt) ? [.familiar(attempt)] : [.name(attempt.name), .peer(attempt.peer)]
    }
}
