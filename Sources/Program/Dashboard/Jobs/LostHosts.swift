/// Decides which hosts count as lost. A monitor is also missing for a moment during an election.
package struct LostHosts: Sendable {
    package static let grace: Duration = .seconds(15)

    private var missingSince: [String: ContinuousClock.Instant] = [:]

    package init() {}

    /// Returns the monitors that were missing at every call for long enough.
    package mutating func update(missing: Set<String>, now: ContinuousClock.Instant) -> Set<String> {
        missingSince = Dictionary(uniqueKeysWithValues: missing.map { ($0, missingSince[$0] ?? now) })
        return Set(missingSince.filter { now - $0.value >= Self.grace }.keys)
    }
}
