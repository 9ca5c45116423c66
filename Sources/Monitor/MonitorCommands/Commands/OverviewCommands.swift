import ClusterMap
import Glibc
import Protocol
import Wire

/// `overview`: health, hosts and disks, the images in use, and the log, in one answer.
enum OverviewCommands {
    struct Show: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "overview", "Show health, disks, the images in use and the log; `nacre top` refreshes it.")

        func reply(_ view: ClusterView) -> Overview {
            Overview(
                time: view.wallSeconds, fsid: view.map.cluster.description, health: view.health,
                monitors: view.monitors.mons, osdmap: view.osdCounts, pgmap: view.pgCounts,
                gateways: view.gatewayCounts, hosts: hostsWithDisks(view), images: imagesInUse(view.gateways),
                log: view.newestLines(MonitorBounds.overviewLines), details: details(view))
        }
    }

    /// The queries that only the dashboard sends.
    static let handlers: [String: any CommandHandler.Type] = [
        Overview.imagesCommand: Images.self, FileSystemOverview.command: Files.self,
        UsageHistory.Series.command: History.self, ImageLoadHistory.Series.command: HistoryOfImage.self,
    ]

    struct Images: ReportHandler {
        func reply(_ view: ClusterView) -> [Overview.Image] { imagesInUse(view.gateways) }
    }

    struct Files: ReportHandler {
        func reply(_ view: ClusterView) -> FileSystemOverview { FileSystemOverview(view) }
    }

    struct History: ReportHandler {
        var range: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> UsageHistory.Series {
            guard let range = UsageHistory.Range(rawValue: range) else {
                throw CommandFailure(EINVAL, "there is no range '\(Text.short(range))': give hour, day or month")
            }
            return view.usage.series(range, now: view.wallSeconds)
        }
    }

    struct HistoryOfImage: ReportHandler {
        var image: Name
        var day = false

        func reply(_ view: ClusterView) -> ImageLoadHistory.Series {
            view.usage.images.series(of: image, forDay: day, now: view.wallSeconds)
        }
    }

    private static func details(_ view: ClusterView) -> Overview.Details {
        let (map, records, usage) = (view.map, view.records, view.usage)
        let pools = zip(map.namedPools, SpaceCommands.report(view).pools).map { pool, space in
            let (stored, quota) = (space.stats.stored, space.stats.quotaBytes)
            let compression = pool.compression.isOn || space.stats.hasCompression ? space.stats.compression : nil
            return Overview.Pool(
                name: pool.name, application: pool.application, size: pool.size, pgNum: pool.groupCount, stored: stored,
                available: min(space.stats.maxAvail, quota == 0 ? .max : quota - min(quota, stored)),
                dataShards: pool.erasure?.dataShards, savedBytes: compression?.savedBytes,
                pendingBytes: compression?.pendingBytes, minSize: pool.minSize, objects: space.stats.objects,
                quotaBytes: quota,
                quotaObjects: space.stats.quotaObjects, isComplete: view.contents(of: pool).isWhole)
        }
        let services = records.neededServices
        let sections = [
            "backups": !records.backupTargets.isEmpty, "mirror": services.contains(.mirror),
            "s3": pools.contains { $0.application == "s3" }, "files": services.contains(.mds),
        ]
        return Overview.Details(
            name: records.value(.clusterName), pools: pools, history: usage.recent, growthPerDay: usage.growthPerDay,
            recoveryPeak: usage.recoveryPeak, versions: view.versionCounts.overall.keys.sorted(),
            sections: sections.filter(\.value).keys.sorted(), hosts: view.hostReports, noout: records.keptIn,
            services: view.runningServices)
    }

    /// Hosts by name, and at the end the OSDs that are in none.
    private static func hostsWithDisks(_ view: ClusterView) -> [Overview.Host] {
        let (map, watch, slow) = (view.map, view.watch, SlowOSDHealth(view).lines)
        let (pgs, outTimes) = (view.pgs.copyCounts(in: map.poolsInOrder.map(\.id)), secondsUntilOut(view))
        func disk(_ id: OSDID) -> Overview.OSD? {
            guard let record = map.osds[id] else { return nil }
            let reported = record.isUp ? watch.reports[id]?.statistics : nil
            return Overview.OSD(
                id: id.rawValue, up: record.isUp, in: record.isIn, bytes: reported?.capacity ?? 0,
                bytesUsed: reported?.used ?? 0, commitMs: reported?.performance?.commitMilliseconds ?? 0,
                slow: slow[id], disk: view.diskLine(id), pgs: pgs[id] ?? 0, outInSeconds: outTimes[id])
        }
        var left = Set(map.osds.keys)
        var hosts: [Overview.Host] = []
        for bucket in map.crush.buckets where bucket.type == map.crush.type(named: "host") {
            let osds = map.crush.osds(in: bucket).filter { left.remove($0) != nil }.sorted()
            if !osds.isEmpty { hosts.append(.init(name: bucket.name, osds: osds.compactMap(disk))) }
        }
        hosts.sort { $0.name < $1.name }
        return left.isEmpty ? hosts : hosts + [.init(name: "", osds: left.sorted().compactMap(disk))]
    }

    /// For each down OSD that the monitors will mark out, the time until then.
    private static func secondsUntilOut(_ view: ClusterView) -> [OSDID: UInt64] {
        let started = view.started[DaemonOption.downOutInterval.name].flatMap { UInt64($0) }
        guard !view.map.flags.contains(.noOut), let interval = view.records.number(.downOutInterval) ?? started else {
            return [:]
        }
        let kept = Set(view.records.keptIn.flatMap { view.map.osds(called: $0) ?? [] })
        return view.watch.downSince.filter { !kept.contains($0.key) && !view.isUnderMaintenance($0.key) }
            .mapValues { interval - min(interval, (view.nowMilliseconds - $0) / 1000) }.filter { $0.value > 0 }
    }

    /// The images that serving gateways report, the busiest first.
    private static func imagesInUse(_ gateways: GatewayTracker) -> [Overview.Image] {
        var images: [Name: Overview.Image] = [:]
        for (name, gateway) in gateways.seen where gateways.timeSinceReport(of: name) == nil {
            for load in gateway.report.loads {
                let name = Name(load.image)
                var image =
                    images[name]
                    ?? Overview.Image(
                        image: name, writeOpPerSec: 0, readOpPerSec: 0, writeMs: 0, readMs: 0, slowestMs: 0,
                        slowestCause: "")
                image.writeOpPerSec += UInt64(load.writes)
                image.readOpPerSec += UInt64(load.reads)
                // With several gateways, the slowest one counts, because users notice that one.
                image.writeMs = max(image.writeMs, Double(load.writeTime) / 1000)
                image.readMs = max(image.readMs, Double(load.readTime) / 1000)
                if Double(load.slowest) / 1000 > image.slowestMs {
                    (image.slowestMs, image.slowestCause) = (Double(load.slowest) / 1000, load.cause)
                }
                images[name] = image
            }
        }
        let busiest = images.values.sorted {
            ($1.writeOpPerSec + $1.readOpPerSec, $0.image) < ($0.writeOpPerSec + $0.readOpPerSec, $1.image)
        }
        return Array(busiest.prefix(MonitorBounds.overviewImages))
    }
}
