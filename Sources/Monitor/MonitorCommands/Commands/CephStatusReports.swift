import CRUSH
import ClusterMap
import Protocol
import Wire

/// The additional JSON fields of `status`, `df` and other cluster-wide reports. They are where tools for Ceph look for
/// them.
enum CephStatusReports {
    static func status(_ view: ClusterView, _ caller: Caller) -> CephReport {
        let quorum = view.quorumReport
        let format = AddressFormat(view, caller)
        var summary = view.monitors
        for index in summary.mons.indices {
            summary.mons[index].addr = format.plainAddress(format.monitor(summary.mons[index].addr))
        }
        var monitors = JSONFields(summary)
        monitors["epoch"] = view.map.epoch.rawValue
        monitors["min_mon_release_name"] = CephRelease.name
        return CephReport(
            [
                "fsid": view.map.cluster.description, "health": JSONText(view.health),
                "election_epoch": view.map.epoch.rawValue, "quorum": quorum.quorum,
                "quorum_names": quorum.quorumNames, "quorum_leader_name": quorum.quorumLeaderName,
                "quorum_age": view.quorumAge, "monmap": monitors, "osdmap": osds(view),
                "pgmap": pgs(view, caller),
                "fsmap": FileSystemReports.summary(view),
                "mgrmap": CephDaemonReports.managers(view, format),
                "servicemap": [
                    "epoch": 1, "modified": CephFields.never, "services": [:] as JSONFields,
                ] as JSONFields,
                "progress_events": [:] as JSONFields, "gateways": JSONFields(view.gatewayCounts),
            ] as JSONFields)
    }

    private static func osds(_ view: ClusterView) -> JSONFields {
        var osds = JSONFields(view.osdCounts)
        osds["num_remapped_pgs"] = view.remapped
        osds["osd_up_since"] = view.records.time(of: .up)
        osds["osd_in_since"] = view.records.time(of: .in)
        return osds
    }

    static func osdStat(_ view: ClusterView, _: Caller) -> CephReport { CephReport(osds(view)) }

    private static func pgs(_ view: ClusterView, _ caller: Caller) -> JSONFields {
        let counts = view.pgCounts, data = counts.data
        guard caller.isOfCeph else { return JSONFields(counts) }
        // Fields that are 0 are omitted, so that tools show nothing for them.
        func nonZero(_ value: UInt64?) -> UInt64? { value == 0 ? nil : value }
        func nonZero(_ value: Double) -> Double? { value == 0 ? nil : value }
        let waiting: JSONText? = counts.waiting.isEmpty ? nil : JSONText(counts.waiting)
        let degraded = data.degradedObjects == 0 ? nil : data.degradedTotal
        let misplaced = data.misplacedObjects == 0 ? nil : data.misplacedTotal
        return [
            "pgs_by_state": pgCountsByState(counts), "num_pgs": counts.numPgs, "num_pools": counts.numPools,
            "num_objects": data.numObjects, "data_bytes": data.dataBytes, "bytes_used": counts.bytesUsed,
            "bytes_avail": counts.bytesAvail, "bytes_total": counts.bytesTotal,
            "waiting": waiting, "degraded_objects": nonZero(data.degradedObjects), "degraded_total": degraded,
            "degraded_ratio": nonZero(data.degradedRatio), "misplaced_objects": nonZero(data.misplacedObjects),
            "misplaced_total": misplaced,
            "misplaced_ratio": nonZero(data.misplacedRatio), "unfound_objects": nonZero(data.unfoundObjects),
            "recovering_objects_per_sec": nonZero(data.recoveringObjectsPerSec.rounded()),
            "recovering_bytes_per_sec": nonZero(data.recoveringBytesPerSec.rounded()),
            "read_bytes_sec": nonZero(data.readBytesSec), "write_bytes_sec": nonZero(data.writeBytesSec),
            "read_op_per_sec": nonZero(data.readOpPerSec), "write_op_per_sec": nonZero(data.writeOpPerSec),
        ]
    }

    /// PG counts by state. Monitoring software rejects the whole reply if it does not know a state, and none knows
    /// `premerge`. So that word is left out, and a PG with no other state is reported as `peered`.
    private static func pgCountsByState(_ counts: PGCounts) -> [JSONFields] {
        var (order, sums) = ([String](), [String: Int]())
        for state in counts.pgsByState {
            let words = state.stateName.split(separator: "+").filter { $0 != "premerge" }
            let name = words.isEmpty ? "peered" : words.joined(separator: "+")
            if sums[name] == nil { order.append(name) }
            sums[name, default: 0] += state.count
        }
        return order.map { ["state_name": $0, "count": sums[$0] ?? 0] }
    }

    // MARK: Monitors

    static func monitorStat(_ view: ClusterView, _ caller: Caller) -> CephReport {
        let report = view.quorumReport
        let format = AddressFormat(view, caller), present = report.mons.filter(\.isHere)
        let here = present.map { ["rank": $0.rank, "name": $0.name] as JSONFields }
        let fields: JSONFields = [
            "epoch": view.map.epoch.rawValue, "min_mon_release_name": CephRelease.name, "num_mons": report.mons.count,
            "leader": report.quorumLeaderName, "quorum": here,
        ]
        let addresses = report.mons.map { "\($0.name)=\(format.withProtocol(format.monitor($0.addr)))" }.joined(
            separator: ",")
        let leader = report.mons.first { $0.name == report.quorumLeaderName }?.rank ?? 0
        let ranks = present.map { "\($0.rank)" }.joined(separator: ","),
            names = report.quorumNames.joined(separator: ",")
        let text =
            "e\(report.epoch): \(report.mons.count) mons at {\(addresses)}, election epoch \(report.epoch), "
            + "leader \(leader) \(report.quorumLeaderName), quorum \(ranks) \(names)\n"
        return CephReport(fields, text: text)
    }

    static func monitorMap(_ view: ClusterView, _ format: AddressFormat) -> JSONFields {
        let report = view.quorumReport
        func fields(_ members: [QuorumReport.Member]) -> [JSONFields] {
            members.map { member in
                let address = format.monitor(member.addr)
                var fields = JSONFields(member)
                fields["addr"] = format.plainAddress(address)
                fields["public_addr"] = format.plainAddress(address)
                fields["public_addrs"] = addresses(address)
                return fields.with(CephFields.monitor)
            }
        }
        let known: JSONFields = [
            "epoch": report.epoch, "fsid": report.fsid, "min_mon_release": CephRelease.major,
            "min_mon_release_name": CephRelease.name, "mons": fields(report.mons), "quorum": report.quorum,
            "quorum_names": report.quorumNames, "quorum_leader_name": report.quorumLeaderName,
            "candidates": fields(report.candidates), "stretch_mode": view.map.flags.contains(.stretched),
        ]
        return known.with(CephFields.monitors)
    }

    static func monitorDump(_ view: ClusterView, _ command: MonCommands.Dump) throws(CommandFailure) -> CephReport {
        let format = AddressFormat(view, command.caller), report = try command.reply(view)
        var lines = [
            "epoch \(report.epoch)", "fsid \(report.fsid)", "last_changed \(CephFields.never)",
            "created \(CephFields.never)", "min_mon_release \(CephRelease.major) (\(CephRelease.name))",
            "election_strategy: 1",
        ]
        lines += report.mons.map { "\($0.rank): \(format.withProtocol(format.monitor($0.addr))) mon.\($0.name)" }
        return CephReport(monitorMap(view, format), text: lines.joined(separator: "\n") + "\n")
    }

    static func quorum(_ view: ClusterView, _ caller: Caller) -> CephReport {
        let report = view.quorumReport
        return CephReport(
            [
                "election_epoch": report.epoch, "quorum": report.quorum, "quorum_names": report.quorumNames,
                "quorum_leader_name": report.quorumLeaderName, "quorum_age": view.quorumAge,
                "features": [
                    "quorum_con": "\(CephFields.features)", "quorum_mon": CephFields.monitorFeatures,
                ] as JSONFields, "monmap": monitorMap(view, AddressFormat(view, caller)),
            ] as JSONFields)
    }

    /// An address in Ceph's form: a list, with the protocol and a nonce that distinguishes incarnations of a daemon.
    static func addresses(_ endpoint: String?, nonce: UInt32 = 0) -> JSONFields {
        let one: JSONFields = ["type": "v2", "addr": endpoint ?? "", "nonce": nonce]
        return ["addrvec": endpoint?.isEmpty == false ? [one] : []]
    }

    // MARK: Versions

    /// The number of daemons that run each version, by type of daemon.
    struct VersionQuery: ReportHandler {
        var sort: String?

        func reply(_ view: ClusterView) -> CephReport {
            let counts = view.versionCounts
            func fields(_ counts: [String: Int]) -> JSONFields {
                var fields: JSONFields = [:]
                for (release, count) in counts.sorted(by: { $0.key < $1.key }) {
                    fields[CephRelease.line(release)] = count
                }
                return fields
            }
            switch sort {
            case "osd": return CephReport(fields(counts.osd))
            case "mon", "mgr": return CephReport(fields(counts.mon))
            default: break
            }
            return CephReport(
                [
                    "mon": fields(counts.mon), "mgr": fields(counts.mon), "osd": fields(counts.osd),
                    "mds": [:] as JSONFields, "overall": fields(counts.overall),
                ] as JSONFields)
        }
    }
}

extension ClusterView {
    /// For how many seconds the current leader has led.
    var quorumAge: UInt64 { wallSeconds - min(leaderSince, wallSeconds) }

    /// PGs whose acting set differs from the up set, which CRUSH has chosen.
    var remapped: Int { allStates.count { $0.pg.placement.up != $0.pg.placement.acting } }

    /// The client traffic of a pool since its OSDs started.
    func traffic(of pool: PoolID) -> OSDPerformance.ClientTraffic {
        watch.reports.values.reduce(into: .init()) { sum, report in
            for entry in report.statistics.pools where entry.pool == pool { sum.add(entry.traffic) }
        }
    }

    /// The client traffic of a pool per second.
    func rates(of pool: PoolID) -> (reads: (items: Double, bytes: Double), writes: (items: Double, bytes: Double)) {
        var sum = (reads: (items: 0.0, bytes: 0.0), writes: (items: 0.0, bytes: 0.0))
        for rates in watch.reports.values.compactMap({ $0.pools[pool] }) {
            let (reads, writes) = (rates.reads.rate, rates.writes.rate)
            sum.reads = (sum.reads.items + reads.items, sum.reads.bytes + reads.bytes)
            sum.writes = (sum.writes.items + writes.items, sum.writes.bytes + writes.bytes)
        }
        return sum
    }
}
