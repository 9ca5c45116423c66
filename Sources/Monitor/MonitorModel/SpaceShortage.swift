import ClusterMap
import ClusterState
import Protocol
import Wire

/// The OSDs for which entries of `nacre undo` are given up: those that are nearly full.
package struct SpaceShortage {
    /// Freed space takes this many seconds to show in the reports of OSDs, and longer while they trim snapshots.
    private static let (pause, pauseForTrimming): (UInt64, UInt64) = (30, 300)
    /// Space is freed down to this share, so that the next write does not cost another entry.
    private static let goal = FullRatio.near - 0.01

    /// How much each pool must lose to relieve its OSDs. A pool that has no data on a short OSD is missing.
    package private(set) var pools: [UndoStatus.Space] = []
    /// Names a short OSD.
    package private(set) var reason = ""

    /// There is no shortage while the space of the last victims may still be on its way.
    package init(_ view: ClusterView, _ records: MonitorRecords) {
        var excess: [OSDID: Double] = [:]
        for (osd, report) in view.watch.reports where view.map.isUp(osd) {
            let share = view.usedShare(of: osd)
            guard share >= FullRatio.near || report.statistics.isFull else { continue }
            excess[osd] = max(share - Self.goal, 0.01) * Double(report.statistics.capacity)
        }
        guard let fullest = excess.keys.sorted().max(by: { view.usedShare(of: $0) < view.usedShare(of: $1) }),
            !Self.isPaused(view, records)
        else { return }
        reason = "\(fullest) is \(Int(min(view.usedShare(of: fullest), 1) * 100)) % full"
        pools = view.map.poolsInOrder.compactMap { pool in
            let parts = Double(pool.groupCount) * Double(pool.erasure?.dataShards ?? 1)
            let needs = view.pgs.copyCounts(in: [pool.id]).compactMap { osd, copies in
                excess[osd].map { $0 * parts / Double(copies) }
            }
            return needs.max().map { UndoStatus.Space(poolId: pool.id.rawValue, bytes: UInt64(min($0, 0x1p62)) + 1) }
        }
    }

    private static func isPaused(_ view: ClusterView, _ records: MonitorRecords) -> Bool {
        guard let last = records[MonitorRecords.givenUpKey].flatMap({ UInt64(String($0)) }), last <= view.wallSeconds
        else { return false }
        let isTrimming = view.map.pools.values.contains { $0.snapshots?.trimming.isEmpty == false }
        return view.wallSeconds - last < (isTrimming ? pauseForTrimming : pause)
    }

    /// The pools that are near their quota, if all that is kept counts.
    package static func poolsNearQuota(_ view: ClusterView) -> [Pool] {
        view.map.namedPools.filter { pool in
            guard let quota = pool.quota else { return false }
            let contents = view.contents(of: pool)
            // Measuring takes time, so it begins well before the quota is reached.
            return quota.bytes > 0 && contents.bytes >= quota.bytes / 2
                || quota.objects > 0 && contents.objects >= quota.objects / 2
        }
    }
}
