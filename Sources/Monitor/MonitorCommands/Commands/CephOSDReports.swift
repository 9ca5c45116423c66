import ArgumentParser
import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// Queries about OSDs from scripts for Ceph. `osd tree`, `osd df` and `osd dump` answer them, too.
enum CephOSDReports {
    struct Status: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd status", "Show the data and the I/O of each OSD.", .read(status))
    }

    static func status(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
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
        return CommandResult(CephReport(["OSDs": fields] as JSONFields, text: TextFormat.table(titles, rows)))
    }

    // MARK: Counts

    struct Utilization: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd utilization", "Show how evenly PGs are spread over OSDs.", isShown: false, .read(utilization))
    }

    static func utilization(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult
    {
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
        return CommandResult(
            CephReport(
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

                    """))
    }

    struct ReweightByUtilization: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd reweight-by-utilization", "For scripts written for Ceph: `osd balance` balances PGs.",
            aliases: ["test-reweight-by-utilization", "reweight-by-pg", "test-reweight-by-pg"], isShown: false,
            .read(reweightByUtilization))
        @Argument(help: "Accepted for scripts, without effect.") var numbers: [String] = []
    }

    static func reweightByUtilization(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        var result = try utilization(view, arguments)
        result.message = "no change: `osd balance --dry-run` shows how groups would be balanced"
        return result
    }

    struct GetMaxOSD: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd getmaxosd", "Show the highest OSD number plus one.", isShown: false, .read(maxOSD))
    }

    static func maxOSD(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let (epoch, most) = (view.map.epoch.rawValue, (view.map.osds.keys.map(\.rawValue).max() ?? -1) + 1)
        return CommandResult(
            CephReport(
                ["epoch": epoch, "max_osd": most] as JSONFields, text: "max_osd = \(most) in epoch \(epoch)"))
    }

    struct ListSubtree: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry("osd ls-tree", "Show the numbers of the OSDs in a bucket.", .read(listSubtree))
        @Argument(help: "The bucket's name.") var name: String
        var arguments: [String: String] { ["name": name] }
    }

    static func listSubtree(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult
    {
        let crush = view.map.crush
        let osds = crush.osds(below: try crush.existingItem(arguments.required("name"))).map(\.rawValue).sorted()
        return CommandResult(CephReport(osds, text: osds.map { "\($0)\n" }.joined()))
    }

    struct Count: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd count-metadata", "Count OSDs by a field of their metadata.", isShown: false, .read(countMetadata))
        @Argument(help: "A field of `osd metadata`.") var property: String
        var arguments: [String: String] { ["property": property] }
    }

    static func countMetadata(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        let property = try arguments.required("property")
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
        return CommandResult(CephReport(JSONFields(counts.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })))
    }

    struct Versions: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd versions", "Show which versions of OSDs run.", isShown: false, .read(CephStatusReports.versions))
        var arguments: [String: String] { ["sort": "osd"] }
    }

    struct NUMAStatus: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd numa-status", "Show that OSDs are bound to no processors.", isShown: false, .read(numaStatus))
    }

    static func numaStatus(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let osds = view.map.osdsInOrder.map { ($0.id.rawValue, $0.record.machine ?? "") }
        let titles: [(String, Alignment)] = [
            ("OSD", .right), ("HOST", .left), ("NETWORK", .right), ("STORAGE", .right), ("AFFINITY", .right),
            ("CPUS", .left),
        ]
        return CommandResult(
            CephReport(
                osds.map { ["osd": $0.0, "host": $0.1] as JSONFields },
                text: TextFormat.table(titles, osds.map { ["\($0.0)", $0.1, "-", "-", "-", "-"] })))
    }

    struct BlockedBy: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd blocked-by", "Show the OSDs that PGs are waiting for.", isShown: false, .read(blockedBy))
    }

    static func blockedBy(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        var waiting: [OSDID: Int] = [:]
        for osd in view.allStates.flatMap(\.waitingFor) { waiting[osd, default: 0] += 1 }
        let sorted = waiting.sorted { $0.key < $1.key }
        let text = "osd  num_blocked\n" + sorted.map { "\($0.key.rawValue)  \($0.value)\n" }.joined()
        return CommandResult(
            CephReport(sorted.map { ["osd": $0.key.rawValue, "num_blocked": $0.value] as JSONFields }, text: text))
    }

    // MARK: Fixed values, and things done differently

    struct SetFull: ClusterCommand {
        static let entry = CommandEntry(
            "osd set-full-ratio", "Check the share of used space from which OSDs refuse writes.", isShown: false,
            .read(acceptDefaultFullRatio))
        @Argument(help: "0.95.") var ratio: String
        var arguments: [String: String] { ["ratio": ratio, "name": "full"] }
    }

    struct SetNearFull: ClusterCommand {
        static let entry = CommandEntry(
            "osd set-nearfull-ratio", "Check the share of used space from which health warns.", isShown: false,
            .read(acceptDefaultFullRatio))
        @Argument(help: "0.85.") var ratio: String
        var arguments: [String: String] { ["ratio": ratio, "name": "nearfull"] }
    }

    struct SetBackfillFull: ClusterCommand {
        static let entry = CommandEntry(
            "osd set-backfillfull-ratio", "Check the share of used space up to which OSDs accept backfill.",
            isShown: false,
            .read(acceptDefaultFullRatio))
        @Argument(help: "0.9.") var ratio: String
        var arguments: [String: String] { ["ratio": ratio, "name": "backfillfull"] }
    }

    /// The default values are accepted, because playbooks set them.
    static func acceptDefaultFullRatio(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        let text = try arguments.required("ratio"), name = try arguments.required("name")
        guard let ratio = Double(text), ratio >= 0, ratio <= 1 else {
            throw CommandFailure(EINVAL, "the ratio is '\(Text.short(text))': give a number from 0.0 to 1.0")
        }
        let usual = name == "full" ? FullRatio.full : name == "nearfull" ? FullRatio.near : FullRatio.backfill
        guard abs(usual - ratio) < 0.001 else {
            throw CommandFailure(
                EOPNOTSUPP,
                "the \(name) ratio stays \(usual): OSDs need the rest to free space and to start again"
            )
        }
        return CommandResult("osd set-\(name)-ratio \(TextFormat.short(ratio))")
    }

    struct RequireRelease: ClusterCommand {
        static let entry = CommandEntry(
            "osd require-osd-release", "Check that all OSDs are as new as a release of Ceph.", isShown: false,
            .read(requireRelease))
        @Argument(help: "Such as pacific.") var release: String
        @Flag(help: "Yes.") var yesIReallyMeanIt = false
        var arguments: [String: String] { ["release": release] }
    }

    struct RequireClients: ClusterCommand {
        static let entry = CommandEntry(
            "osd set-require-min-compat-client", "Check that all clients are as new as a release of Ceph.",
            isShown: false, .read(requireRelease))
        @Argument(help: "Such as luminous.") var release: String
        @Flag(help: "Yes.") var yesIReallyMeanIt = false
        var arguments: [String: String] { ["release": release, "clients": "true"] }
    }

    static func requireRelease(
        _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let release = try arguments.required("release")
        let known = ["jewel", "kraken", "luminous", "mimic", "nautilus", "octopus", CephRelease.name]
        guard known.contains(release) else {
            throw CommandFailure(
                EPERM, "'\(Text.short(release))' is too new: the commands are those of \(CephRelease.name)")
        }
        return CommandResult(arguments.flag("clients") ? "set require_min_compat_client to \(release)" : "")
    }

    struct ShowClients: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd get-require-min-compat-client", "Show the oldest clients that may connect.", isShown: false,
            .read { _, _ in CommandResult(CephReport(CephRelease.clients, text: CephRelease.clients)) })
    }

    struct Destroy: ClusterCommand {
        static let entry = CommandEntry(
            "osd destroy", "For scripts written for Ceph: numbers are not kept for other disks.", isShown: false,
            .read(destroy))
        @Argument(help: "A number, or osd.N.") var osd: String
        @Flag(help: "Yes.") var yesIReallyMeanIt = false
        @Flag(help: "Yes.") var force = false
        var arguments: [String: String] { ["ids": osd] }
    }

    static func destroy(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let id = try arguments.osd()
        guard let record = view.map.osds[id] else { return CommandResult("\(id) does not exist") }
        guard !record.isUp else { throw CommandFailure(EBUSY, "\(id) is up, and holds data: nothing is done") }
        throw CommandFailure(
            EOPNOTSUPP,
            "\(id) is left as it is: no number is kept for another disk. Start an OSD on the new disk, and ask `osd "
                + "safe-to-destroy \(id)` about the old one")
    }

    struct CreateOSD: ClusterCommand {
        static let entry = CommandEntry(
            "osd create", "For scripts written for Ceph: OSDs register themselves.", isShown: false,
            .read(refuseCreation))
        @Argument(help: "A disk's identity, and a number.") var words: [String] = []
    }

    static func refuseCreation(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        throw CommandFailure(EOPNOTSUPP, "an OSD gets its number when it starts: `nacre osd --data DIR`")
    }
}
