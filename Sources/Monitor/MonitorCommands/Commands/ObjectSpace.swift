import ArgumentParser
import ClusterMap
import Protocol
import Wire

/// `rados df`: what each pool holds, and how clients have used it.
enum ObjectSpace {
    struct Free: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "rados df", "Show what pools hold, and what was read and written.", wireCommand: "df", root: "stats",
            script: CephFormat(.all))
        @Option(name: .shortAndLong, help: "Only this pool.") var pool: Name?
        var what: String? = "objects"
        static let wire: WireFields = ["pool": .nonEmpty]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport { try show(view, of: pool) }
    }

    static func show(_ view: ClusterView, of name: Name?) throws(CommandFailure) -> CephReport {
        let only = try name.map(view.map.existingPool)?.id
        let all = view.map.namedPools.sorted { $0.name.text < $1.name.text }
        var (rows, fields) = ([[String]](), [JSONFields]())
        var total: UInt64 = 0
        for pool in all {
            var sum = PoolSum()
            for reported in view.states(of: pool).compactMap(\.statistics) { sum.add(reported.counts) }
            total &+= sum.objects
            guard only == nil || only == pool.id else { continue }
            let compression = PoolSavings(of: pool, view).total
            let (used, traffic) = (view.usedBytes(of: pool), view.traffic(of: pool.id))
            fields.append([
                "name": pool.name, "id": pool.id.rawValue, "size_bytes": used, "size_kb": (used &+ 1023) >> 10,
                "num_objects": sum.objects, "num_object_clones": 0, "num_object_copies": sum.copies,
                "num_objects_missing_on_primary": 0, "num_objects_unfound": sum.unfound,
                "num_objects_degraded": sum.degraded, "read_ops": traffic.reads, "read_bytes": traffic.readBytes,
                "write_ops": traffic.writes, "write_bytes": traffic.writtenBytes,
                "compress_bytes_used": compression.storedBytes,
                "compress_under_bytes": compression.plainBytes,
            ])
            let numbers = [sum.objects, 0, sum.copies, 0, sum.unfound, sum.degraded, traffic.reads].map { "\($0)" }
            rows.append(
                [pool.name.text, TextFormat.bytes(used)] + numbers + [
                    TextFormat.bytes(traffic.readBytes), "\(traffic.writes)", TextFormat.bytes(traffic.writtenBytes),
                    TextFormat.bytes(compression.storedBytes), TextFormat.bytes(compression.plainBytes),
                ])
        }
        let counts = view.pgCounts
        let titles = [
            "USED", "OBJECTS", "CLONES", "COPIES", "MISSING_ON_PRIMARY", "UNFOUND", "DEGRADED", "RD_OPS", "RD",
            "WR_OPS",
            "WR", "USED COMPR", "UNDER COMPR",
        ]
        let table = TextFormat.table([("POOL_NAME", .left)] + titles.map { ($0, .right) }, rows)
        return CephReport(
            [
                "pools": fields, "total_objects": total, "total_used": counts.bytesUsed >> 10,
                "total_avail": counts.bytesAvail >> 10, "total_space": counts.bytesTotal >> 10,
            ] as JSONFields,
            text: table + "\ntotal_objects    \(total)\ntotal_used       \(TextFormat.bytes(counts.bytesUsed))\n"
                + "total_avail      \(TextFormat.bytes(counts.bytesAvail))\n"
                + "total_space      \(TextFormat.bytes(counts.bytesTotal))\n")
    }

    /// Sums of the numbers that primaries report.
    private struct PoolSum {
        var (objects, copies) = (UInt64(0), UInt64(0))
        var (degraded, unfound) = (UInt64(0), UInt64(0))

        mutating func add(_ counts: PGStatistics.Counts) {
            objects &+= counts.objects
            copies &+= counts.copies
            degraded &+= counts.degraded
            unfound &+= counts.unfound
        }
    }
}
