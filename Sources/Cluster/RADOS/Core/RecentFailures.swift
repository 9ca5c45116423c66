import Protocol

/// Recent errors that were not caused by the request itself. Times are milliseconds of a monotonic clock.
package struct RecentFailures {
    private var lastTimes: [Int32: UInt64] = [:]
    private var lastOther: (text: String, time: UInt64)?
    private static let duration: UInt64 = 20_000

    package init() {}

    package mutating func note(_ errno: Int32, now: @autoclosure () -> UInt64) {
        if errno == Errno.inputOutput || errno == Errno.noSpace || errno == Errno.timedOut { lastTimes[errno] = now() }
    }

    /// Records a failure that an errno alone cannot describe. Only the latest such failure is kept.
    package mutating func record(other text: String, now: UInt64) { lastOther = (String(text.prefix(300)), now) }

    package func texts(now: UInt64) -> [String] {
        lastTimes.filter { now < $0.value + Self.duration }.map { RADOSError.text($0.key) }.sorted()
            + (lastOther.map { now < $0.time + Self.duration ? [$0.text] : [] } ?? [])
    }
}
