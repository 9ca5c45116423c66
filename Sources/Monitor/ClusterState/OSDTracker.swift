import ClusterMap
import Protocol
import Wire

/// Tracks the statistics that up OSDs report, and how long the other OSDs have been down. Nothing here is persisted.
package struct OSDTracker {
    /// The latest statistics of an OSD.
    package struct Report {
        package var statistics: OSDStatistics
        package var pgs: [PGID: PGStatistics]
        /// The times of this incarnation's first and latest report.
        package var lastHeard: (first: UInt64, last: UInt64)
        /// The recovery rate of the OSD's PGs.
        package var progress = Throughput()
        /// The rates at which clients read and write.
        package var reads = Throughput()
        package var writes = Throughput()
        /// The client read and write rates, by pool.
        package var pools: [PoolID: PoolRates] = [:]
    }

    /// The rates at which clients read and write in a pool.
    package struct PoolRates {
        package var reads = Throughput()
        package var writes = Throughput()
    }

    package private(set) var reports: [OSDID: Report] = [:]
    package private(set) var space = SpaceTracker()
    package var slowOSDs = SlowOSDDetector()
    package var links = LinkTable()
    /// Since when the OSDs that are still in have been down.
    package private(set) var downSince: [OSDID: UInt64] = [:]
    /// OSDs that were up when this monitor began to lead, and have not reported all their PGs since. They continue
    /// to serve these PGs.
    package private(set) var awaited: Set<OSDID>
    /// True if the monitors have not watched the OSDs lately. The `awaited` OSDs may then have stopped.
    package var followsOutage = false
    /// When this monitor began to lead. Only pools from before that epoch can have data that it has not heard of.
    package let start: (epoch: Epoch, time: UInt64)

    /// OSDs report all their PGs every 15 s.
    package static let reportTimeout: UInt64 = 20_000

    package init(_ map: OSDMap, now: UInt64) {
        awaited = Set(map.osdsInOrder.filter(\.record.isUp).map(\.id))
        start = (map.epoch, now)
    }

    /// Advances the time. After a while, silent OSDs are not awaited any more.
    package mutating func tick(now: UInt64) {
        if now >= start.time + Self.reportTimeout, !awaited.isEmpty { awaited = [] }
    }

    /// The OSDs that have been down and in for longer than `time`, as far as this monitor has seen. With 0, there are
    /// none. The time does not run for the OSDs in `kept`.
    package mutating func downTooLong(_ map: OSDMap, now: UInt64, after time: UInt64, except kept: Set<OSDID>)
        -> [OSDIncarnation]
    {
        guard time > 0 else { return [] }
        var gone: [OSDIncarnation] = []
        for (id, record) in map.osdsInOrder {
            guard !record.isUp, record.isIn, record.downAt != .none, !kept.contains(id) else {
                downSince[id] = nil
                continue
            }
            let since = downSince[id] ?? now
            downSince[id] = since
            if now - since >= time { gone.append(OSDIncarnation(id: id, incarnation: record.incarnation)) }
        }
        return gone
    }

    /// The machines of the OSDs that have reported since `osd` came up.
    package func machines(since osd: OSDID) -> [OSDID: String] {
        guard let first = reports[osd]?.lastHeard.first else { return [:] }
        return reports.filter { $0.value.lastHeard.last > first }.compactMapValues(\.statistics.machine)
    }

    /// Records the statistics of an OSD that is up.
    package mutating func record(_ statistics: OSDStatistics, now: UInt64) {
        var report = Report(statistics: statistics, pgs: [:], lastHeard: (first: now, last: now))
        // Ratios and sums are computed from these numbers. Impossible ones must not crash the monitor.
        report.statistics.capacity = min(statistics.capacity, TrackerLimits.capacity)
        report.statistics.used = min(statistics.used, report.statistics.capacity)
        if let before = reports[statistics.id], before.statistics.incarnation == statistics.incarnation {
            (report.progress, report.reads, report.writes) = (before.progress, before.reads, before.writes)
            report.pools = before.pools
            report.lastHeard.first = before.lastHeard.first
            if !statistics.isWhole { report.pgs = before.pgs }
        }
        for pg in statistics.groups { report.pgs[pg.group] = pg }
        report.progress.addSample(statistics.recoveredObjects, statistics.recoveredBytes, now: now)
        if let traffic = statistics.performance?.traffic {
            report.reads.addSample(traffic.reads, traffic.readBytes, now: now)
            report.writes.addSample(traffic.writes, traffic.writtenBytes, now: now)
        }
        for (pool, traffic) in statistics.pools.map({ ($0.pool, $0.traffic) }) {
            report.pools[pool, default: .init()].reads.addSample(traffic.reads, traffic.readBytes, now: now)
            report.pools[pool, default: .init()].writes.addSample(traffic.writes, traffic.writtenBytes, now: now)
        }
        reports[statistics.id] = report
        space.record(statistics)
        if statistics.isWhole { awaited.remove(statistics.id) }
    }

    /// Forgets the reports of these OSDs if their incarnation has ended.
    package mutating func handleMapChange(_ changed: [OSDID], from before: OSDMap, to after: OSDMap) {
        slowOSDs.handleMapChange(changed, to: after)
        links.handleMapChange(changed, from: before, to: after)
        space.handleMapChange(changed, from: before, to: after)
        for id in changed where before.incarnation(of: id) != after.incarnation(of: id) {
            reports[id] = nil
            awaited.remove(id)
        }
    }
}
