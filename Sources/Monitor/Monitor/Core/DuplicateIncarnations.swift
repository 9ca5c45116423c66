import ClusterMap
import Protocol
import Wire

/// Tracks OSDs that try to boot at one address while they are up at another, as after a machine was cloned. They retry
/// every few seconds, so nothing here is persisted.
struct DuplicateIncarnations {
    private var claims: [OSDID: (endpoint: Endpoint, until: UInt64)] = [:]

    /// A duplicate counts as gone after this many milliseconds without a boot message.
    private static let expiryMilliseconds: UInt64 = 10_000

    mutating func record(_ boot: OSDBoot, now: UInt64) {
        claims[boot.id] = (boot.endpoint, now + Self.expiryMilliseconds)
    }

    /// The addresses of the duplicates.
    func endpoints(now: UInt64) -> [OSDID: Endpoint] { claims.filter { $0.value.until > now }.mapValues(\.endpoint) }
}
