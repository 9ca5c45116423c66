import ClusterMap
import Protocol
import Wire

/// Finds the OSDs whose disks or links are much slower than those of their peers. It only observes, and persists
/// nothing.
package struct SlowOSDDetector {
    private var disks = DiskComparison()
    private var stalls = StallTracker()
    package private(set) var links = LinkComparison()
    private var lastEvaluation: UInt64 = 0
    private var hasMapChanged = false

    /// Records the latencies in a report. An OSD that is set aside reports those of its probes. `hadSlowLink` tells
    /// a new leader why the OSD was demoted.
    package mutating func record(_ statistics: OSDStatistics, in map: OSDMap, now: UInt64, hadSlowLink: (OSDID) -> Bool)
    {
        guard let report = statistics.latencies, let record = map.osds[statistics.id], record.isMeasured,
            record.incarnation == statistics.incarnation
        else { return }
        stalls.record(statistics, now: now)
        disks.record(report, of: statistics, in: map)
        links.record(report.links, of: statistics.id, in: map) { hadSlowLink(statistics.id) }
    }

    /// Evaluates the reports once a second. Returns true if there are `candidates`, and their stages may have to change.
    package mutating func evaluateIfDue(in map: OSDMap, now: UInt64) -> Bool {
        let isDue = now - lastEvaluation >= 1000
        if isDue {
            lastEvaluation = now
            disks.evaluate()
            links.evaluate()
        }
        defer { hasMapChanged = false }
        return (isDue || hasMapChanged) && !candidates(in: map).isEmpty
    }

    mutating func handleMapChange(_ changed: [OSDID], to map: OSDMap) {
        if !changed.isEmpty { hasMapChanged = true }
        for osd in changed where map.osds[osd]?.isMeasured != true {
            disks.forget(osd)
            stalls.forget(osd)
        }
    }

    /// The OSDs that are slow, or that the map shows as slow, in order.
    package func candidates(in map: OSDMap) -> [OSDID] {
        map.osds.filter { $0.value.slowStage != nil || suspicion(of: $0.key, in: map)?.isSlow == true }.map(\.key)
    }

    /// The strongest suspicion against an OSD's disk, machine and link; nil if it has not reported.
    package func suspicion(of osd: OSDID, in map: OSDMap) -> Suspicion? {
        guard let disk = disks[osd] else { return nil }
        let slow = [disk, stalls[osd], map.osds[osd]?.machine.flatMap { links[$0] }].compactMap(\.self).filter(\.isSlow)
        return slow.first(where: \.isPersistent) ?? slow.first { $0.symptom != nil } ?? disk
    }
}

extension OSDRecord {
    /// Whether the OSD's latencies count.
    var isMeasured: Bool { isUp || slowStage == .setAside }
}
