/// Measures for how long things have been in a state, on this process's clock. Those of nodes may differ.
struct Durations {
    private var starts: [String: Duration] = [:]

    /// Takes all that are in the state now.
    mutating func observe(_ keys: [String], now: Duration) {
        starts = Dictionary(keys.map { ($0, starts[$0] ?? now) }) { $1 }
    }

    func has(_ key: String, lasted time: Duration, now: Duration) -> Bool {
        starts[key].map { now - $0 >= time } ?? false
    }
}
