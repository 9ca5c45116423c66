import Protocol
import Storage
import Wire

/// The oldest request of a client, which has no answer yet.
package struct WaitingRequest: Sendable {
    /// A lower bound on the time that the request has waited.
    package var milliseconds: UInt64
    package var group: PGID
    /// Nil while its PG has no primary.
    package var osd: OSDID?
    /// Why there is no connection to that OSD; nil if there is one.
    package var connectionError: String?
}

/// Finds the age of requests from their numbers, so that no request needs a timestamp. Ages are too low by up to the time
/// between two samples.
package struct RequestAges {
    /// All requests below `next` were submitted before `time`.
    private var samples: [(next: UInt64, time: UInt64)] = []
    private static let sampleLimit = 64

    package init() {}

    /// The oldest request of the objecter. `now` is a monotonic clock in milliseconds.
    package mutating func sample<Environment>(_ objecter: Objecter<Environment>, now: UInt64) -> WaitingRequest? {
        let (oldest, next) = (objecter.oldestRequest, objecter.nextRequestID)
        samples.removeAll { $0.next <= oldest?.number ?? next }
        if samples.count == Self.sampleLimit { samples.remove(at: 1) }
        if samples.last?.next != next { samples.append((next, now)) }
        guard let oldest else { return nil }
        let pg = PGID(pool: oldest.object.pool, seed: oldest.seed)
        let primary = objecter.pools[oldest.pool].pgs[Int(oldest.seed)].target?.primary
        return WaitingRequest(milliseconds: now - samples[0].time, group: pg, osd: oldest.sentTo ?? primary)
    }
}
