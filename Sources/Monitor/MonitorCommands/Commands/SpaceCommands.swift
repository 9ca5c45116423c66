import ArgumentParser
import ClusterMap
import Wire

/// `df`: how full the cluster and its pools are.
enum SpaceCommands {
    struct Free: ClusterCommand, QueryHandler {
        typealias Reply = SpaceReport
        static let entry = CommandEntry(
            "df", "Show how full the cluster and its pools are.", root: "stats",
            script: CephFormat(.programsOfCeph, freeForScripts))
        static let needsCounts = true
        @Argument(help: "`detail` for the quotas, compression, and the data that is not encoded yet.") var detail:
            Detail?
        /// Sent by `rados df`.
        var what: String?
        var pool: Name?
        static let wire: WireFields = ["detail": .unsent, "pool": .nonEmpty]
        func text(_ report: SpaceReport) -> String { report.text(withQuotas: detail != nil) }

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            what == "objects" ? CommandResult(try ObjectSpace.show(view, of: pool)) : CommandResult(report(view))
        }
    }

    /// `df` for scripts: adds fields that differ in Ceph but have the same value here.
    static func freeForScripts(_ view: ClusterView, _ command: Free) throws(CommandFailure) -> CephReport {
        if command.what == "objects" { return try ObjectSpace.show(view, of: command.pool) }
        let report = report(view)
        var stats = JSONFields(report.stats)
        (stats["num_per_pool_osds"], stats["num_per_pool_omap_osds"]) = (report.stats.numOsds, report.stats.numOsds)
        let pools = report.pools.map { pool in
            var fields = JSONFields(pool), stats = JSONFields(pool.stats)
            let mapped = view.map.pools[PoolID(pool.id)]
            stats["stored_data"] = pool.stats.stored
            stats["stored_omap"] = mapped.map { view.contents(of: $0).omapBytes } ?? 0
            stats["data_bytes_used"] = pool.stats.bytesUsed
            stats["omap_bytes_used"] = mapped.flatMap(view.measuredSpace)?.omapBytes ?? 0
            stats["dirty"] = 0
            fields["stats"] = stats
            return fields
        }
        let classes = report.statsByClass.sorted { $0.key < $1.key }.map { ($0.key, JSONFields($0.value)) }
        return CephReport(["stats": stats, "stats_by_class": JSONFields(classes), "pools": pools] as JSONFields)
    }

    static func report(_ view: ClusterView) -> SpaceReport {
        var total = SpaceReport.Raw()
        var classes: [String: SpaceReport.Raw] = [:]
        for (id, report) in view.watch.reports {
            let (capacity, used) = (report.statistics.capacity, report.statistics.used)
            total.add(capacity, used)
            classes[view.map.crush.device(id)?.deviceClass ?? "none", default: .init()].add(capacity, used)
        }
        let pools = view.map.namedPools.map { pool in
            let contents = view.contents(of: pool)
            let savings = PoolSavings(of: pool, view), used = view.usedBytes(of: pool)
            let available = view.availableBytes(in: pool)
            let traffic = view.traffic(of: pool.id)
            let whole = Double(used) + Double(available) * pool.rawRate
            var report = SpaceReport.Pool(
                name: pool.name, id: pool.id.rawValue, pgNum: pool.groupCount,
                stats: .init(
                    stored: contents.bytes, storedRaw: contents.rawBytes, objects: contents.objects,
                    kbUsed: (used &+ 1023) >> 10,
                    bytesUsed: used,
                    percentUsed: whole > 0 ? Double(used) / whole : 0, maxAvail: available,
                    quotaObjects: pool.quota?.objects ?? 0, quotaBytes: pool.quota?.bytes ?? 0,
                    availRaw: pool.rawBytes(of: available, replicated: 0), rd: traffic.reads,
                    rdBytes: traffic.readBytes, wr: traffic.writes, wrBytes: traffic.writtenBytes))
            report.stats.compression = savings.total
            let unreported = view.pgStates.unreported(in: pool).count
            if unreported > 0 { report.unreportedPgs = unreported }
            if pool.erasure != nil { report.stats.storedReplicated = contents.replicatedBytes }
            return report
        }
        total.numOsds = view.watch.reports.count
        return SpaceReport(stats: total, statsByClass: classes, pools: pools)
    }
}

extension ClusterView {
    /// How many bytes a pool can take before the first OSD is full, if new data is spread like its PGs, and does
    /// not compress.
    fileprivate func availableBytes(in pool: Pool) -> UInt64 {
        let all = pgs.pgs[pool.id] ?? [], held = pgs.copyCounts(in: [pool.id])
        let limits = held.compactMap { osd, copies -> Double? in
            // An OSD that is down does not keep the others from storing data.
            guard let reported = watch.reports[osd]?.statistics else { return nil }
            // A small OSD can be full before it reaches the full ratio.
            let free = reported.isFull ? 0 : Double(reported.capacity) * FullRatio.full - Double(reported.used)
            // Every PG contains an equal part of the pool, and a shard contains a kth of its PG.
            return max(0, free) * Double(all.count * (pool.erasure?.dataShards ?? 1)) / Double(copies)
        }
        // Clamped, so that wrong numbers from an OSD cannot crash the monitor.
        return UInt64(min(limits.min() ?? 0, 0x1p62))
    }
}
