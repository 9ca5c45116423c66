import ClusterMap
import Glibc
import Protocol
import Wire

/// The queries of `ceph tell` and `ceph daemon`. The monitors know the answers, so the client does not connect to the
/// daemon.
enum CephTellReports {
    struct Query: ReportHandler {
        var who: String
        var args: [String]
        var caller = Caller()

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let names = try daemons(who, view)
            var replies: [(name: String, value: any JSONPart)] = []
            let format = AddressFormat(view, caller)
            for name in names { replies.append((name, try daemonReply(args, of: name, view, format))) }
            if names.count == 1, !who.hasSuffix("*"), let only = replies.first {
                return CephReport(JSONText(json: only.value.json))
            }
            let text = replies.map { "\($0.name): \(CephReport(JSONText(json: $0.value.json)).pretty)\n" }.joined()
            return CephReport(JSONFields(replies.map { ($0.name, $0.value) }), text: text)
        }
    }

    /// The daemons that a name refers to, such as `osd.3` or `osd.*`.
    private static func daemons(_ who: String, _ view: ClusterView) throws(CommandFailure) -> [String] {
        let all = view.map.osds.keys.map(\.description) + view.monitors.mons.map { "mon.\($0.name)" }
        let found = who.hasSuffix(".*") ? all.filter { $0.hasPrefix(who.dropLast()) } : all.filter { $0 == who }
        guard !found.isEmpty else {
            throw CommandFailure(
                ENOENT, "there is no daemon '\(Text.short(who))': give osd.N, mon.NAME, or all as osd.* or mon.*")
        }
        return found
    }

    private static func daemonReply(
        _ words: [String], of name: String, _ view: ClusterView, _ format: AddressFormat
    ) throws(CommandFailure) -> any JSONPart {
        let osd = try? OSDID(typed: name)
        switch words.joined(separator: " ") {
        // The client has already applied the options, and only needs a reply in Ceph's format.
        case "injectargs": return [:] as JSONFields
        case "config set": return ["success": ""] as JSONFields
        case "version":
            return ["version": CephRelease.number, "release": CephRelease.name, "release_type": "stable"] as JSONFields
        case "status" where osd != nil: return status(osd ?? OSDID(0), view)
        case "perf dump" where osd != nil: return performance(osd ?? OSDID(0), view)
        case "dump_ops_in_flight", "ops", "dump_blocked_ops": return slowOperations(osd, view)
        case "dump_historic_ops", "dump_historic_slow_ops":
            return ["size": 0, "duration": 0, "ops": [JSONFields]()] as JSONFields
        case "mon_status" where osd == nil, "quorum_status" where osd == nil: return monitorStatus(name, view, format)
        case "config show", "config diff", "config get": return settings(of: name, view)
        default: break
        }
        guard words.count == 3, words[0] == "config", words[1] == "get" else {
            throw CommandFailure(
                EINVAL,
                "\(name) has no command '\(Text.short(words.joined(separator: " ")))': there are version, "
                    + "status, config get, config show, config set, injectargs, perf dump, dump_ops_in_flight and "
                    + "mon_status")
        }
        let option = try SettingCommands.option(named: words[2])
        return [words[2]: SettingCommands.value(option, for: name, view)] as JSONFields
    }

    private static func settings(of name: String, _ view: ClusterView) -> JSONFields {
        let owner: DaemonOption.Owner = name.hasPrefix("osd.") ? .osds : .monitors
        return JSONFields(
            [("name", name)]
                + DaemonOption.used(by: owner).map {
                    ($0.name, SettingCommands.value($0, for: name, view))
                })
    }

    private static func status(_ osd: OSDID, _ view: ClusterView) -> JSONFields {
        let record = view.map.osds[osd]
        return [
            "cluster_fsid": view.map.cluster.description, "osd_fsid": record?.uuid.description, "whoami": osd.rawValue,
            "state": record?.isUp == true ? "active" : "down",
            // No map is ever removed.
            "oldest_map": 1, "cluster_osdmap_trim_lower_bound": 1,
            "newest_map": view.watch.reports[osd]?.statistics.epoch.rawValue ?? 0,
            "num_pgs": view.heldPGs[osd, default: 0],
        ]
    }

    /// The counters since the daemon's startup, under the names that monitoring software reads.
    private static func performance(_ osd: OSDID, _ view: ClusterView) -> JSONFields {
        let reported = view.watch.reports[osd]?.statistics
        let traffic = reported?.performance?.traffic ?? .init()
        let (size, used) = (reported?.capacity ?? 0, min(reported?.used ?? 0, reported?.capacity ?? 0))
        let leading = view.allStates.count { $0.pg.placement.primary == osd }
        let held = view.heldPGs[osd, default: 0]
        let (reads, writes) = (reported?.reads ?? OperationTimes(), reported?.writes ?? OperationTimes())
        return [
            "osd": [
                "op_latency": latency(reads.count &+ writes.count, reads.sum &+ writes.sum),
                "op_r_latency": latency(reads.count, reads.sum), "op_w_latency": latency(writes.count, writes.sum),
                "op": traffic.reads &+ traffic.writes, "op_in_bytes": traffic.writtenBytes,
                "op_out_bytes": traffic.readBytes, "op_r": traffic.reads, "op_r_out_bytes": traffic.readBytes,
                "op_w": traffic.writes, "op_w_in_bytes": traffic.writtenBytes,
                "recovery_ops": reported?.recoveredObjects ?? 0, "recovery_bytes": reported?.recoveredBytes ?? 0,
                "numpg": held, "numpg_primary": leading, "numpg_replica": held - leading, "stat_bytes": size,
                "stat_bytes_used": used, "stat_bytes_avail": size - used,
            ] as JSONFields
        ]
    }

    /// How long requests took, in seconds.
    private static func latency(_ count: UInt64, _ microseconds: UInt64) -> JSONFields {
        let sum = Double(microseconds) / 1e6
        return ["avgcount": count, "sum": sum, "avgtime": count == 0 ? 0 : sum / Double(count)]
    }

    private static func slowOperations(_ osd: OSDID?, _ view: ClusterView) -> JSONFields {
        let slow = osd.flatMap { view.watch.reports[$0]?.statistics.performance?.slowWrites } ?? []
        let list = slow.map { write in
            let disks = write.waitingFor.map(\.description).joined(separator: ", ")
            return [
                "description": "write to pg \(write.group), waits for the disk of \(disks)",
                "age": Double(write.seconds),
            ] as JSONFields
        }
        return ["ops": list, "num_ops": list.count]
    }

    private static func monitorStatus(_ name: String, _ view: ClusterView, _ format: AddressFormat) -> JSONFields {
        let report = view.quorumReport, short = String(name.dropFirst(4))
        let member = report.mons.first { $0.name == short }
        return [
            "name": short, "rank": member?.rank ?? -1,
            "state": short == report.quorumLeaderName ? "leader" : member?.isHere == true ? "peon" : "probing",
            "election_epoch": report.epoch, "quorum": report.quorum, "quorum_age": view.quorumAge,
            "features": [
                "required_con": "0", "required_mon": CephFields.monitorFeatures,
                "quorum_con": "\(CephFields.features)", "quorum_mon": CephFields.monitorFeatures,
            ] as JSONFields, "outside_quorum": report.mons.filter { !$0.isHere }.map(\.name),
            "extra_probe_peers": [String](), "sync_provider": [String](),
            "monmap": CephStatusReports.monitorMap(view, format),
        ]
    }
}
