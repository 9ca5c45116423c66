import Protocol
import Wire

/// The OSDs that a client cannot reach, and when it tells the monitors. Times are milliseconds of a monotonic clock.
package struct UnreachableOSDs {
    /// The time between checks while a session has no connection.
    package static let checkMilliseconds: Int64 = 250
    /// Long enough for the monitors to move the primaries.
    private static let failoverMilliseconds: UInt64 = 6000

    private var since: [OSDID: UInt64] = [:]
    private var lastReport: UInt64 = 0
    /// According to the monitors, another NVMe gateway may reach these.
    private var reachableElsewhere: Set<OSDID> = []
    /// For each of these OSDs, the pools whose requests have waited too long.
    private var pools: [OSDID: Set<PoolSlot>] = [:]

    package init() {}

    package var isEmpty: Bool { since.isEmpty }
    /// True while another gateway would serve this pool better.
    package func isCutOff(from pool: PoolSlot) -> Bool { pools.values.contains { $0.contains(pool) } }

    /// Returns the report that is due. `waiting` gives the pools whose requests wait for an OSD.
    package mutating func update(_ osds: [OSDID], now: UInt64, waiting: (OSDID) -> Set<PoolSlot>) -> ReachabilityReport?
    {
        let hasChanged = Set(osds) != Set(since.keys)
        since = Dictionary(uniqueKeysWithValues: osds.map { ($0, since[$0] ?? now) })
        let lasting = reachableElsewhere.filter { since[$0].map { now - $0 >= Self.failoverMilliseconds } == true }
        pools = Dictionary(uniqueKeysWithValues: lasting.map { ($0, waiting($0).union(pools[$0] ?? [])) })
        guard hasChanged || !osds.isEmpty && now - lastReport >= ReachabilityReport.period else { return nil }
        lastReport = now
        return ReachabilityReport(osds)
    }

    package mutating func record(reply: ReachabilityReport) { reachableElsewhere = Set(reply.osds) }
}
