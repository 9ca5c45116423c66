import ArgumentParser
import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// Queries about OSDs from scripts for Ceph. `osd tree`, `osd df` and `osd dump` answer them, too.
enum CephOSDReports {
    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd status", "Show the data and the I/O of each OSD.")

        func reply(_ view: ClusterView) -> CephReport {
            var (rows, fields) = ([[String]](), [JSONFields]())
            func rounded(_ rate: Double) -> UInt64 { UInt64(min(max(0, rate.rounded()), 1e18)) }
            for (id, record) in view.map.osdsInOrder {
                let report = view.watch.reports[id], host = record.machine ?? ""
                let size = report?.statistics.capacity ?? 0, used = min(report?.statistics.used ?? 0, size)
                let reads = (report?.reads ?? Throughput()).rate, writes = (report?.writes ?? Throughput()).rate
                let state = ["exists"] + (record.isUp ? ["up"] : [])
                fields.append([
                    "id": id.rawValue, "host name": host, "kb used": used >> 10, "kb available": (size - used) >> 10,
                    "write ops rate": rounded(writes.items), "write byte rate": rounded(writes.bytes),
                    "read ops rate": rounded(reads.items), "read byte rate": rounded(reads.bytes), "state": state,
                ])
                rows.append([
                    "\(id.rawValue)", host, TextFormat.bytes(used), TextFormat.bytes(size - used),
                    "\(rounded(writes.items))",
                    TextFormat.bytes(rounded(writes.bytes)), "\(rounded(reads.items))",
                    TextFormat.bytes(rounded(reads.bytes)),
                    state.joined(separator: ","),
                ])
            }
            let titles: [(String, Alignment)] = [
                ("ID", .right), ("HOST", .left), ("USED", .right), ("AVAIL", .right), ("WR OPS", .right),
                ("WR DATA", .right),
                ("RD OPS", .right), ("RD DATA", .right), ("STATE", .left),
            ]
            return CephReport(["OSDs": fields] as JSONFields, text: TextFormat.table(titles, rows))
        }
    }

    // MARK: Counts

    struct Utilization: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd utilization", "Show how evenly PGs are spread over OSDs.", isShown: false)

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let held = view.heldPGs
            let counts = view.map.osdsInOrder.filter(\.record.isIn).map { (id: $0.id, pgs: held[$0.id, default: 0]) }
            guard let least = counts.min(by: { $0.pgs < $1.pgs }), let most = counts.max(by: { $0.pgs < $1.pgs }) else {
                throw CommandFailure(ENOENT, "no OSD is in")
            }
            let average = Double(counts.reduce(0) { $0 + $1.pgs }) / Double(counts.count)
            let variance = counts.reduce(0) { $0 + (Double($1.pgs) - average) * (Double($1.pgs) - average) }
            let deviation = (variance / Double(counts.count)).squareRoot()
            let expected = (average * (1 - 1 / Double(counts.count))).squareRoot()
            func share(_ pgs: Int) -> String { TextFormat.short(average == 0 ? 0 : Double(pgs) / average) }
            return CephReport(
                [
                    "avg_pgs": average, "std_dev": deviation, "expected_baseline_std_dev": expected,
                    "min_osd": least.id.rawValue, "min_osd_pgs": least.pgs, "max_osd": most.id.rawValue,
                    "max_osd_pgs": most.pgs,
                ] as JSONFields,
                text: """
                    avg \(TextFormat.short(average))
                    stddev \(TextFormat.short(deviation)) (expected baseline \(TextFormat.short(expected)))
                    min \(least.id) with \(least.pgs) pgs (\(share(least.pgs)) * mean)
                    max \(most.id) with \(most.pgs) pgs (\(share(most.pgs)) * mean)

                    """)
        }
    }

    struct ReweightByUtilization: ClusterCommand, QueryHandler {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd reweight-by-utilization", "For scripts written for Ceph: `osd balance` balances PGs.",
            aliases: ["test-reweight-by-utilization", "reweight-by-pg", "test-reweight-by-pg"], isShown: false)
        @Argument(help: "Accepted for scripts, without effect.") var numbers: [String] = []
        static let wire: WireFields = ["numbers": .unsent]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            CommandResult(
                try Utilization().reply(view),
                message: "no change: `osd balance --dry-run` shows how groups would be balanced")
        }
    }

    struct GetMaxOSD: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd getmaxosd", "Show the highest OSD number plus one.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            let (epoch, most) = (view.map.epoch.rawValue, (view.map.osds.keys.map(\.rawValue).max() ?? -1) + 1)
            return CephReport(
                ["epoch": epoch, "max_osd": most] as JSONFields, text: "max_osd = \(most) in epoch \(epoch)")
        }
    }

    struct ListSubtree: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd ls-tree", "Show the numbers of the OSDs in a bucket.")
        @Argument(help: "The bucket's name.") var name: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let crush = view.map.crush
            let osds = crush.osds(below: try crush.existingItem(name)).map(\.rawValue).sorted()
            return CephReport(osds, text: osds.map { "\($0)\n" }.joined())
        }
    }

    struct Count: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd count-metadata", "Count OSDs by a field of their metadata.", isShown: false)
        @Argument(help: "A field of `osd metadata`.") var property: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            var counts: [String: Int] = [:]
            for id in view.map.osds.keys {
                let metadata = try InventoryCommands.metadata(of: id, view)
                let value =
                    switch property {
                    case "hostname": metadata.hostname
                    case "osd_objectstore": "nacre"
                    case "ceph_version": CephRelease.line(metadata.version)
                    case "device_class", "default_device_class": metadata.deviceClass
                    default: "unknown"
                    }
                counts[value, default: 0] += 1
            }
            return CephReport(JSONFields(counts.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }))
        }
    }

    struct Versions: ClusterCommand, CommandAlias {
        typealias Handler = CephStatusReports.VersionQuery
        static let entry = CommandEntry("osd versions", "Show which versions of OSDs run.", isShown: false)
        var sort = "osd"
    }

    struct NUMAStatus: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd numa-status", "Show that OSDs are bound to no processors.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            let osds = view.map.osdsInOrder.map { ($0.id.rawValue, $0.record.machine ?? "") }
            let titles: [(String, Alignment)] = [
                ("OSD", .right), ("HOST", .left), ("NETWORK", .right), ("STORAGE", .right), ("AFFINITY", .right),
                ("CPUS", .left),
            ]
            return CephReport(
                osds.map { ["osd": $0.0, "host": $0.1] as JSONFields },
                text: TextFormat.table(titles, osds.map { ["\($0.0)", $0.1, "-", "-", "-", "-"] }))
        }
    }

    struct BlockedBy: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd blocked-by", "Show the OSDs that PGs are waiting for.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            var waiting: [OSDID: Int] = [:]
            for osd in view.allStates.flatMap(\.waitingFor) { waiting[osd, default: 0] += 1 }
            let sorted = waiting.sorted { $0.key < $1.key }
            let text = "osd  num_blocked\n" + sorted.map { "\($0.key.rawValue)  \($0.value)\n" }.joined()
            return CephReport(
                sorted.map { ["osd": $0.key.rawValue, "num_blocked": $0.value] as JSONFields }, text: text)
        }
    }

    // MARK: Fixed values, and things done differently

    struct SetFull: ClusterCommand, CommandAlias {
        typealias Handler = RatioCheck
        static let entry = CommandEntry(
            "osd set-full-ratio", "Check the share of used space from which OSDs refuse writes.", isShown: false)
        @Argument(help: "0.95.") var ratio: String
        var name = "full"
    }

    struct SetNearFull: ClusterCommand, CommandAlias {
        typealias Handler = RatioCheck
        static let entry = CommandEntry(
            "osd set-nearfull-ratio", "Check the share of used space from which health warns.", isShown: false)
        @Argument(help: "0.85.") var ratio: String
        var name = "nearfull"
    }

    struct SetBackfillFull: ClusterCommand, CommandAlias {
        typealias Handler = RatioCheck
        static let entry = CommandEntry(
            "osd set-backfillfull-ratio", "Check the share of used space up to which OSDs accept backfill.",
            isShown: false)
        @Argument(help: "0.9.") var ratio: String
        var name = "backfillfull"
    }

    /// The default values are accepted, because playbooks set them.
    struct RatioCheck: QueryHandler {
        var ratio: String
        var name: String

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let ratio = Double(ratio), ratio >= 0, ratio <= 1 else {
                throw CommandFailure(EINVAL, "the ratio is '\(Text.short(ratio))': give a number from 0.0 to 1.0")
            }
            let usual = name == "full" ? FullRatio.full : name == "nearfull" ? FullRatio.near : FullRatio.backfill
            guard abs(usual - ratio) < 0.001 else {
                throw CommandFailure(
                    EOPNOTSUPP,
                    "the \(name) ratio stays \(usual): OSDs need the rest to free space and to start again"
                )
            }
            return "osd set-\(name)-ratio \(TextFormat.short(ratio))"
        }
    }

    struct RequireRelease: ClusterCommand, CommandAlias {
        typealias Handler = ReleaseCheck
        static let entry = CommandEntry(
            "osd require-osd-release", "Check that all OSDs are as new as a release of Ceph.", isShown: false)
        @Argument(help: "Such as pacific.") var release: String
        @Flag(help: "Yes.") var yesIReallyMeanIt = false
        static let wire: WireFields = ["yesIReallyMeanIt": .unsent]
    }

    struct RequireClients: ClusterCommand, CommandAlias {
        typealias Handler = ReleaseCheck
        static let entry = CommandEntry(
            "osd set-require-min-compat-client", "Check that all clients are as new as a release of Ceph.",
            isShown: false)
        @Argument(help: "Such as luminous.") var release: String
        @Flag(help: "Yes.") var yesIReallyMeanIt = false
        var clients = true
        static let wire: WireFields = ["yesIReallyMeanIt": .unsent]
    }

    struct ReleaseCheck: QueryHandler {
        var release: String
        var clients = false

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let known = ["jewel", "kraken", "luminous", "mimic", "nautilus", "octopus", CephRelease.name]
            guard known.contains(release) else {
                throw CommandFailure(
                    EPERM, "'\(Text.short(release))' is too new: the commands are those of \(CephRelease.name)")
            }
            return CommandResult(clients ? "set require_min_compat_client to \(release)" : "")
        }
    }

    struct ShowClients: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd get-require-min-compat-client", "Show the oldest clients that may connect.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport { CephReport(CephRelease.clients, text: CephRelease.clients) }
    }

    struct Destroy: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "osd destroy", "For scripts written for Ceph: numbers are not kept for other disks.", isShown: false)
        @Argument(help: "A number, or osd.N.") var osd: String
        @Flag(help: "Yes.") var yesIReallyMeanIt = false
        @Flag(help: "Yes.") var force = false
        static let wire: WireFields = ["yesIReallyMeanIt": .unsent, "force": .unsent]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let id = try OSDID(only: osd)
            guard let record = view.map.osds[id] else { return "\(id) does not exist" }
            guard !record.isUp else { throw CommandFailure(EBUSY, "\(id) is up, and holds data: nothing is done") }
            throw CommandFailure(
                EOPNOTSUPP,
                "\(id) is left as it is: no number is kept for another disk. Start an OSD on the new disk, and ask `osd "
                    + "safe-to-destroy \(id)` about the old one")
        }
    }

    struct CreateOSD: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "osd create", "For scripts written for Ceph: OSDs register themselves.", isShown: false)
        @Argument(help: "A disk's identity, and a number.") var words: [String] = []
        static let wire: WireFields = ["words": .unsent]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            throw CommandFailure(EOPNOTSUPP, "an OSD gets its number when it starts: `nacre osd --data DIR`")
        }
    }
}
