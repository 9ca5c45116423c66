/// Tells whether a condition has held without a break for some time.
struct Debounce {
    private let milliseconds: UInt64
    private var since: UInt64?

    init(seconds: UInt64) { milliseconds = seconds * 1000 }

    mutating func hasLasted(_ condition: Bool, now: UInt64) -> Bool {
        since = condition ? since ?? now : nil
        return since.map { now - $0 >= milliseconds } ?? false
    }

    mutating func reset() { since = nil }
}
