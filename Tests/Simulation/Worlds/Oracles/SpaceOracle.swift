import ClusterMap
import Reports
import Scenarios
import Simulation
import Wire

/// Compares `df` with the stores.
final class SpaceOracle {
    /// Reports lag, and small objects take more than their bytes.
    private static let slack = (objects: 50, bytes: 2 << 20)

    private let run: Circumstances
    private var query: UInt64?
    private var lastChange: (epoch: Epoch?, time: UInt64) = (nil, 0)
    private var lastEpoch: (epoch: Epoch?, time: UInt64) = (nil, 0)
    private var last: SpaceReport?

    init(_ run: Circumstances) { self.run = run }

    /// Call this every second.
    func check() {
        if run.map.epoch != lastEpoch.epoch { lastEpoch = (run.map.epoch, run.now) }
        if let number = query {
            guard let reply = run.site.cluster.takeReply(number) else { return }
            if let report = try? SpaceReport(json: reply.output) {
                checkDrops(in: report)
                last = report
            }
        }
        // PGs count their objects after peering.
        let changes = run.map.osds.values.map { max($0.upFrom, $0.downAt) }.max()
        if changes != lastChange.epoch { lastChange = (changes, run.now) }
        let isDue = run.isEnding || lastChange.time >= run.ago(seconds: 5) || run.now / Circumstances.second % 10 == 0
        query = isDue ? run.site.cluster.begin("df") : nil
    }

    /// The pools whose counts claim to be complete.
    private func pools(of report: SpaceReport?) -> [(pool: Pool, stats: SpaceReport.Pool.Stats)] {
        (report?.pools ?? []).filter { $0.unreportedPgs == nil }.compactMap { row in
            run.map.poolsInOrder.first { $0.id.rawValue == row.id }.map { ($0, row.stats) }
        }
    }

    /// A pool must not seem to lose a third of the objects that it still has.
    private func checkDrops(in report: SpaceReport) {
        let inactive = run.inactivePGs(since: run.now)
        for (pool, stats) in pools(of: report) where !inactive.contains(where: { $0.pool == pool.id }) {
            let needed = Int(stats.objects) * 3 / 2 + Self.slack.objects
            guard let before = pools(of: last).first(where: { $0.pool.id == pool.id })?.stats.objects, before > needed,
                let stored = run.site.cluster.contents(of: pool, withSpace: false)?.objects, stored >= before
            else { continue }
            run.report(
                .space, "df drops while PGs count their objects",
                "\(pool.name) has \(stored) objects, and df shows \(stats.objects)")
        }
    }

    /// For a clean cluster in which no data has changed for some seconds.
    func checkAtRest() {
        guard lastEpoch.time < run.ago(seconds: 5) else { return }
        for (pool, stats) in pools(of: last) where pool.erasure == nil && pool.id != SimulatedCluster.pool {
            guard let (objects, allocated) = run.site.cluster.contents(of: pool, withSpace: true) else { continue }
            let used = Int(stats.bytesUsed) / Int(pool.size)
            let detail =
                "\(pool.name) has \(objects) objects in \(allocated) bytes, and df shows \(stats.objects) with "
                + "\(stats.stored) in \(used)"
            if abs(objects - Int(stats.objects)) > Self.slack.objects {
                run.report(.space, "df counts other objects than there are", detail)
            }
            // Below that level, `df` sums the sizes of objects.
            guard run.map.supports(.spaceCounts), stats.compression.storedBytes == 0 else { continue }
            if stats.stored > allocated * 3 / 2 + Self.slack.bytes {
                run.report(.space, "df counts holes as data", detail)
            }
            if allocated > used * 3 / 2 + Self.slack.bytes {
                run.report(.space, "df leaves out allocated space", detail)
            }
        }
    }
}
