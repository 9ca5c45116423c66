import PlacementGroup
import Protocol
import Wire

/// The PG statistics that were last sent to the monitor.
struct ReportedStatistics {
    private var pgs: [PGID: PGStatistics] = [:]
    /// When the last full report was sent.
    private(set) var lastFullReportAt: UInt64?

    /// All PGs are included periodically, because a broken session may have lost earlier reports.
    mutating func omittingUnchangedPGs(from statistics: OSDStatistics, now: UInt64) -> OSDStatistics {
        var changes = statistics
        changes.isWhole = lastFullReportAt.map { now - $0 >= OSDLimits.fullStatisticsInterval } ?? true
        if changes.isWhole { lastFullReportAt = now } else { changes.groups.removeAll { pgs[$0.group] == $0 } }
        pgs = Dictionary(statistics.groups.map { ($0.group, $0) }, uniquingKeysWith: { $1 })
        return changes
    }
}

extension OSDStatistics {
    /// Adds the OSD's latencies and slow writes to the report.
    mutating func addPerformance(
        _ pace: PerformanceTracker, of led: [PlacementGroup<some PGHost>], slowAfter limit: UInt64
    ) {
        var performance = OSDPerformance()
        performance.commitMilliseconds = UInt32(min(pace.commitMilliseconds.rounded(), 1e9))
        performance.stallPercent = UInt8(min(pace.stallFraction * 100, 100))
        for (pool, traffic) in pace.traffic.sorted(by: { $0.key < $1.key }) {
            performance.traffic.add(traffic)
            pools.append(.init(pool: pool, traffic: traffic))
        }
        // Deleted pools accumulate, so the list may exceed its limit.
        pools.removeFirst(max(0, pools.count - MonitorLimits.pools))
        for pg in led {
            guard let slow = pg.slowWrites(after: limit) else { continue }
            let seconds = UInt32(clamping: slow.oldest / 1000)
            slowWrites += UInt32(slow.count)
            oldestWrite = max(oldestWrite, seconds)
            performance.slowWrites.append(
                .init(group: pg.id, seconds: seconds, waitingFor: slow.waitingFor))
        }
        performance.slowWrites.sort { ($1.seconds, $0.group) < ($0.seconds, $1.group) }
        performance.slowWrites.removeLast(max(0, performance.slowWrites.count - MonitorLimits.slowWrites))
        self.performance = performance
    }
}

extension OSDCore {
    /// The next report for the monitor: the state of the OSD, and the PGs that have changed.
    func unreportedStatistics(at now: UInt64) -> OSDStatistics {
        if isUpInMap, reportedStatistics.lastFullReportAt != nil { reportedJournalEnd = environment.store.journalEnd }
        var changes = statistics
        changes.latencies = latencies.takeReport()
        changes.recoveringMembers = Set(hosted.all.flatMap { $0.isPrimary ? $0.recoveringMembers : [] }).sorted()
        return reportedStatistics.omittingUnchangedPGs(from: changes, now: now)
    }
}
