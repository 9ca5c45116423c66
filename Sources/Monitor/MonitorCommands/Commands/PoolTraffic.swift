import ArgumentParser
import ClusterMap
import Wire

/// `osd pool stats` and similar: the client traffic of pools, and their numbers of PGs.
enum PoolTraffic {
    struct Names: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd lspools", "Show the pools with their numbers.")

        func reply(_ view: ClusterView) -> CephReport {
            let pools = view.map.namedPools
            return CephReport(
                pools.map { ["poolnum": $0.id.rawValue, "poolname": $0.name] as JSONFields },
                text: pools.map { "\($0.id) \($0.name)\n" }.joined())
        }
    }

    struct Stats: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd pool stats", "Show the I/O of clients and the recovery in each pool.")
        @Argument(help: "The pool. Default: all.") var name: Name?
        static let wire: WireFields = ["name": .nonEmpty("pool_name")]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let pools = if let name { [try view.map.existingPool(name)] } else { view.map.namedPools }
            var (text, found) = ("", [JSONFields]())
            func rounded(_ rate: Double) -> UInt64 { UInt64(min(max(0, rate.rounded()), 1e18)) }
            func nonZero(_ value: UInt64) -> UInt64? { value == 0 ? nil : value }
            for pool in pools {
                var (degraded, misplaced, copies) = (UInt64(0), UInt64(0), UInt64(0))
                for counts in view.states(of: pool).compactMap(\.statistics?.counts) {
                    degraded &+= counts.degraded
                    misplaced &+= counts.misplaced
                    copies &+= counts.recoveryTotal
                }
                let (reads, writes) = view.rates(of: pool.id)
                found.append([
                    "pool_name": pool.name, "pool_id": pool.id.rawValue,
                    "recovery": [
                        "degraded_objects": nonZero(degraded), "degraded_total": degraded == 0 ? nil : copies,
                        "misplaced_objects": nonZero(misplaced), "misplaced_total": misplaced == 0 ? nil : copies,
                    ] as JSONFields, "recovery_rate": [:] as JSONFields,
                    "client_io_rate": [
                        "read_bytes_sec": nonZero(rounded(reads.bytes)),
                        "write_bytes_sec": nonZero(rounded(writes.bytes)),
                        "read_op_per_sec": nonZero(rounded(reads.items)),
                        "write_op_per_sec": nonZero(rounded(writes.items)),
                    ] as JSONFields,
                ])
                var lines: [String] = []
                if degraded > 0 { lines.append("\(degraded)/\(copies) objects degraded") }
                if misplaced > 0 { lines.append("\(misplaced)/\(copies) objects misplaced") }
                if rounded(reads.items) + rounded(writes.items) > 0 {
                    lines.append(
                        "client io \(TextFormat.bytes(rounded(reads.bytes)))/s rd, \(TextFormat.bytes(rounded(writes.bytes)))/s wr, "
                            + "\(rounded(reads.items)) op/s rd, \(rounded(writes.items)) op/s wr")
                }
                if lines.isEmpty { lines = ["nothing is going on"] }
                text += "pool \(pool.name) id \(pool.id)\n" + lines.map { "  \($0)\n" }.joined() + "\n"
            }
            return CephReport(found, text: text)
        }
    }
}
