import ArgumentParser
import ClusterMap
import Consensus
import Glibc
import Protocol
import Wire

/// Information about daemons for scripts written for Ceph. There is no manager: the monitor that leads does its work,
/// and any other monitor takes over. So the monitors are shown as managers.
package enum CephDaemonReports {
    // MARK: Monitors

    struct MonitorMetadata: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mon metadata", "Show the metadata of monitors.", isShown: false, script: CephFormat(.allOfCeph))
        @Argument(help: "Its name. Default: all.") var name: String?
        /// Sent by `mgr metadata`.
        var who: String?
        var caller = Caller()
        static let wire: WireFields = ["name": "id"]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let wanted = (name ?? who).map { name in
                ["mon.", "mgr."].contains { name.hasPrefix($0) } ? String(name.dropFirst(4)) : name
            }
            let machines = machines(view), format = AddressFormat(view, caller)
            let all = view.monitors.mons.filter { wanted == nil || $0.name == wanted }.map { monitor in
                let release = view.quorum.first { $0.monitor.name == monitor.name }?.release ?? Release.name
                let address = format.monitor(monitor.addr)
                return [
                    "name": monitor.name, "addr": format.plainAddress(address), "addrs": format.withProtocol(address),
                    "hostname": machines[monitor.name] ?? "",
                    "ceph_release": CephRelease.name, "ceph_version": CephRelease.line(release),
                    "ceph_version_short": CephRelease.number, "os": "Linux",
                ] as JSONFields
            }
            guard wanted != nil else { return CephReport(all) }
            guard let one = all.first else {
                throw CommandFailure(
                    ENOENT, "there is no voting monitor '\(Text.short(wanted ?? ""))': see `mon dump`")
            }
            return CephReport(one)
        }
    }

    /// The machine of each monitor, by the monitor's name. Monitors do not report it, but OSDs at the same address do.
    /// Without such an OSD, this is the address.
    private static func machines(_ view: ClusterView) -> [String: String] {
        func host(_ endpoint: String) -> String {
            endpoint.lastIndex(of: ":").map { String(endpoint[..<$0]) } ?? endpoint
        }
        var known: [String: String] = [:]
        for record in view.map.osds.values {
            if let endpoint = record.endpoint, let machine = record.machine {
                known[host(endpoint.description)] = machine
            }
        }
        return Dictionary(
            view.monitors.mons.map { ($0.name, known[host($0.addr)] ?? host($0.addr)) }, uniquingKeysWith: { $1 })
    }

    struct MonitorVersions: ClusterCommand, CommandAlias {
        typealias Handler = CephStatusReports.VersionQuery
        static let entry = CommandEntry("mon versions", "Show which versions of monitors run.", isShown: false)
        var sort = "mon"
    }

    struct OkToStop: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "mon ok-to-stop", "Check whether the other monitors keep a quorum if some are stopped.")
        @Argument(help: "Their names.") var names: [String]
        static let wire: WireFields = ["names": "ids"]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let names = names.map { String($0.trimmingPrefix("mon.")) }
            let all = view.monitors.mons
            let left = all.filter { $0.isHere != false && !names.contains($0.name) }
            guard left.count * 2 > all.count else {
                throw CommandFailure(
                    EBUSY,
                    "not enough monitors would be available (\(left.map(\.name).joined(separator: ","))) after stopping mons "
                        + "[\(names.joined(separator: ","))]")
            }
            return "quorum should be preserved (\(left.map(\.name).joined(separator: ","))) after stopping"
        }
    }

    struct OkToRemove: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "mon ok-to-rm", "Check whether the others keep a quorum if a monitor is removed.", isShown: false)
        @Argument(help: "Its name.") var name: String
        static let wire: WireFields = ["name": "id"]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let name = String(name.trimmingPrefix("mon."))
            let others = view.monitors.mons.filter { $0.name != name }, here = others.filter { $0.isHere != false }
            guard here.count * 2 > others.count else {
                throw CommandFailure(
                    EBUSY, "removing mon.\(Text.short(name)) would leave \(here.count) of \(others.count) monitors")
            }
            return "safe to remove mon.\(Text.short(name))"
        }
    }

    struct MonitorFeatures: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mon feature", "Show the features of monitors that scripts for Ceph ask for.", isShown: false)
        @Argument(help: "ls.") var what: String
        static let wire: WireFields = ["what": .unsent]

        func reply(_ view: ClusterView) -> CephReport {
            let all = CephFields.monitorFeatures, list = "[\(all.joined(separator: ","))]"
            return CephReport(
                [
                    "all": ["supported": all, "persistent": all] as JSONFields,
                    "monmap": ["persistent": all, "required": all] as JSONFields,
                ] as JSONFields,
                text: """
                    all features
                    \tsupported: \(list)
                    \tpersistent: \(list)
                    on current monmap (epoch \(view.map.epoch))
                    \tpersistent: \(list)
                    \trequired: \(list)
                    """)
        }
    }

    struct TimeSync: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("time-sync-status", "Show the differences between the clocks of monitors.")

        func reply(_ view: ClusterView) -> CephReport {
            let allowed = Int64(view.setting(.clockDrift))
            let skews = view.quorum.filter { $0.isMember && $0.isReady }.map { member in
                let isOk = abs(member.clockSkew) <= allowed
                let skew: JSONFields = [
                    "skew": Double(member.clockSkew), "latency": 0.0, "health": isOk ? "HEALTH_OK" : "HEALTH_WARN",
                ]
                return (member.monitor.name, skew as any JSONPart)
            }
            return CephReport(
                [
                    "time_skew_status": skews.isEmpty ? nil : JSONFields(skews),
                    "timechecks": [
                        "epoch": view.map.epoch.rawValue, "round": 0, "round_status": "finished",
                    ] as JSONFields,
                ] as JSONFields)
        }
    }

    // MARK: Monitors as managers

    /// The managers as `status` shows them.
    static func managers(_ view: ClusterView, _ format: AddressFormat) -> JSONFields {
        let all = view.monitors.mons
        let leader = all.first { $0.leads == true } ?? all.first
        let others = all.filter { $0.isHere == true && $0.name != leader?.name }
        let address = format.monitor(leader?.addr ?? "")
        return [
            "available": true, "active_name": leader?.name ?? "", "active_addr": format.plainAddress(address),
            "active_addrs": CephStatusReports.addresses(address), "num_standbys": others.count,
            "standbys": others.map { ["name": $0.name, "available_modules": available] as JSONFields },
            "modules": enabled, "services": [:] as JSONFields,
        ]
    }

    struct ManagerMetadata: ClusterCommand, CommandAlias {
        typealias Handler = MonitorMetadata
        static let entry = CommandEntry(
            "mgr metadata", "Show the metadata of monitors.", isShown: false, script: CephFormat(.allOfCeph))
        @Argument(help: "Its name. Default: all.") var who: String?
    }

    struct ManagerStat: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("mgr stat", "Show the leading monitor.", isShown: false)
        var caller = Caller()

        func reply(_ view: ClusterView) -> CephReport {
            let managers = managers(view, AddressFormat(view, caller))
            return CephReport(
                [
                    "epoch": view.map.epoch.rawValue, "available": true, "active_name": managers["active_name"],
                    "num_standby": managers["num_standbys"],
                ] as JSONFields)
        }
    }

    struct ManagerDump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mgr dump", "Show the leading monitor and its address.", isShown: false, script: CephFormat(.allOfCeph))
        var caller = Caller()

        func reply(_ view: ClusterView) -> CephReport {
            let more: JSONFields = [
                "epoch": view.map.epoch.rawValue, "active_gid": 0, "active_change": CephFields.time(view.leaderSince),
                "active_mgr_features": CephFields.features, "available_modules": available,
                "always_on_modules": [CephRelease.name: alwaysOn] as JSONFields, "last_failure_osd_epoch": 0,
                "active_clients": [JSONFields](),
            ]
            return CephReport(managers(view, AddressFormat(view, caller)).with(more))
        }
    }

    /// The modules of Ceph's manager whose work the monitors do: those that always run there, and those that
    /// administrators enable.
    private static let alwaysOn = ["crash", "devicehealth", "pg_autoscaler", "progress", "rbd_support", "status"]
    private static let enabled = ["prometheus"]
    private static let available = enabled.map {
        ["name": $0, "can_run": true, "error_string": "", "module_options": [:] as JSONFields] as JSONFields
    }

    struct Modules: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mgr module ls", "Show the manager modules whose work the monitors do.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            CephReport(
                [
                    "always_on_modules": alwaysOn, "enabled_modules": enabled, "disabled_modules": [JSONFields](),
                ] as JSONFields)
        }
    }

    struct EnableModule: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "mgr module enable", "Succeed if the monitors do the work of this manager module.", isShown: false)
        @Argument(help: "Its name.") var name: String
        @Flag(help: "Yes.") var force = false
        static let wire: WireFields = ["name": "module", "force": .unsent]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard (alwaysOn + enabled).contains(name) else {
                throw CommandFailure(
                    EOPNOTSUPP,
                    "there is no manager whose module '\(Text.short(name))' could be enabled: leave this out")
            }
            return CommandResult(
                "module '\(name)' is already enabled" + (alwaysOn.contains(name) ? " (always-on)" : ""))
        }
    }

    struct DisableModule: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "mgr module disable", "Succeed if this manager module is not in use.", isShown: false)
        @Argument(help: "Its name.") var name: String
        static let wire: WireFields = ["name": "module"]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard !(alwaysOn + enabled).contains(name) else {
                throw CommandFailure(EINVAL, "module '\(name)' cannot be disabled (always-on)")
            }
            return CommandResult(
                name == "balancer" && view.isBalancerOn ? "the balancer stays on: use `balancer off`" : "")
        }
    }

    struct ManagerVersions: ClusterCommand, CommandAlias {
        typealias Handler = CephStatusReports.VersionQuery
        static let entry = CommandEntry("mgr versions", "Show which versions of monitors run.", isShown: false)
        var sort = "mgr"
    }

    // MARK: All daemons

    struct Nodes: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("node ls", "Show which daemons run on which host.")
        enum DaemonType: String, ExpressibleByArgument, CaseIterable, ArgumentValue { case all, osd, mon, mds, mgr }
        @Argument(help: "Only one type of daemons.") var sort: DaemonType?
        static let wire: WireFields = ["sort": "type"]

        func reply(_ view: ClusterView) -> CephReport {
            var (osds, monitors) = ([String: [Int32]](), [String: [String]]())
            for (id, record) in view.map.osdsInOrder { osds[record.machine ?? "", default: []].append(id.rawValue) }
            let machines = machines(view)
            for monitor in view.monitors.mons {
                monitors[machines[monitor.name] ?? "", default: []].append(monitor.name)
            }
            let addresses = JSONFields(monitors.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
            let all: [(String, any JSONPart)] = [
                ("mon", addresses),
                ("osd", JSONFields(osds.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })),
                ("mds", [:] as JSONFields), ("mgr", addresses),
            ]
            guard let sort, sort != .all else { return CephReport(JSONFields(all)) }
            return CephReport(JSONFields(all)[sort.rawValue])
        }
    }

    struct Features: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("features", "Show how many daemons and clients are connected.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            func group(_ count: Int) -> [JSONFields] {
                count == 0 ? [] : [["features": "0x3f01cfbdfffdffff", "release": CephRelease.clients, "num": count]]
            }
            let (osds, clients) = view.peerLevels()
            let monitors = group(view.monitors.mons.count { $0.isHere != false })
            return CephReport(
                [
                    "mon": monitors, "osd": group(osds.count), "client": group(clients.count), "mgr": monitors,
                ] as JSONFields)
        }
    }

    package struct WholeReport: ClusterCommand, ReportHandler {
        package init() {}
        package static let entry = CommandEntry(
            "report", "Show everything about the cluster as JSON.", script: CephFormat(.allOfCeph))
        var caller = Caller()

        package func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let format = AddressFormat(view, caller)
            let fields: JSONFields = [
                "version": CephRelease.number, "release": Release.name, "timestamp": Text.time(view.wallSeconds),
                "health": JSONText(view.health), "monmap": CephStatusReports.monitorMap(view, format),
                "quorum": view.quorumReport.quorum, "osdmap": CephMapReports.fields(view, caller),
                "pgmap": JSONText(view.pgCounts),
                "df": JSONText(SpaceCommands.report(view)),
                "osd_metadata": JSONText(try InventoryCommands.metadata(of: view.map.osds.keys, view)),
                "config": JSONText(SettingCommands.Dump().reply(view)),
                "crushmap": JSONText(HierarchyCommands.tree(of: view.map)),
            ]
            return CephReport(fields)
        }
    }

    struct Version: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "version", "Show the version of the monitor that answers.", script: CephFormat(.all))
        var caller = Caller()

        func reply(_ view: ClusterView) -> CephReport {
            let line = caller.isOfCeph ? CephRelease.line(Release.name) : Release.name
            return CephReport(["version": line] as JSONFields, text: line)
        }
    }
}
