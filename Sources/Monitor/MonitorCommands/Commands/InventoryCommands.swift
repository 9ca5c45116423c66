import ArgumentParser
import CRUSH
import ClusterMap
import Wire

/// `osd find`, `osd metadata`, `versions` and `fsid`: which daemons run, and where.
enum InventoryCommands {
    struct Find: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd find", "Show where an OSD is.", script: CephFormat(.all, CephMapReports.findOSD))
        @Argument(help: "A number, or osd.N.") var osd: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> OSDLocation {
            let id = try OSDID(only: osd)
            let record = try view.map.existing(id)
            var location: [String: String] = [:]
            var item = ItemID(id)
            // The map has no cycles.
            while let bucket = view.map.crush.buckets.first(where: { $0.items.contains { $0.id == item } }) {
                location[view.map.crush.types[bucket.type] ?? "\(bucket.type)"] = view.map.crush.name(of: bucket.id)
                item = bucket.id
            }
            return OSDLocation(
                osd: id.rawValue, addr: record.endpoint?.description ?? "", osdFsid: record.uuid.description,
                host: record.machine ?? location["host"] ?? "", crushLocation: location)
        }
    }

    struct Metadata: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd metadata", "Show the hosts, directories, devices and versions of OSDs.",
            script: CephFormat(.allOfCeph, CephMapReports.metadata))
        @Argument(help: "Numbers, or osd.N. Default: all.") var osds: [String] = []
        var caller = Caller()
        static let wire: WireFields = ["osds": .nonEmpty("ids")]
        func text(_ osds: [OSDMetadata]) -> String { String(osds.json(pretty: true)) }

        func reply(_ view: ClusterView) throws(CommandFailure) -> [OSDMetadata] {
            try metadata(of: osds.isEmpty ? view.map.osds.keys : OSDID.list(osds), view)
        }
    }

    static func metadata(of ids: [OSDID], _ view: ClusterView) throws(CommandFailure) -> [OSDMetadata] {
        try ids.map { id throws(CommandFailure) in try metadata(of: id, view) }
    }

    static func metadata(of id: OSDID, _ view: ClusterView) throws(CommandFailure) -> OSDMetadata {
        let record = try view.map.existing(id), location = view.records.storeLocation(of: id)
        return OSDMetadata(
            id: id.rawValue, hostname: record.machine ?? "", frontAddr: record.endpoint?.description ?? "",
            backAddr: (record.clusterEndpoint ?? record.endpoint)?.description ?? "",
            osdFsid: record.uuid.description, version: view.release(of: id),
            deviceClass: view.map.crush.device(id)?.deviceClass ?? "", osdData: location?.directory,
            devices: location?.device
        )
    }

    struct Versions: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "versions", "Show which versions of the daemons run.",
            script: CephFormat(.allOfCeph) { (view, query: CephStatusReports.VersionQuery) in query.reply(view) })

        func reply(_ view: ClusterView) -> VersionCounts { view.versionCounts }
    }

    struct ClusterID: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fsid", "Show the cluster's id.")

        func reply(_ view: ClusterView) -> ClusterName { ClusterName(fsid: view.map.cluster.description) }
    }
}

extension ClusterView {
    /// The number of daemons that run each version.
    var versionCounts: VersionCounts {
        let up = map.osdsInOrder.filter(\.record.isUp).map { release(of: $0.id) }
        let osds = Dictionary(up.map { ($0, 1) }, uniquingKeysWith: +)
        let deciding = quorum.filter { $0.isMember && $0.isReady }.map { $0.release ?? "unknown" }
        let monitors =
            deciding.isEmpty ? [Release.name: 1] : Dictionary(deciding.map { ($0, 1) }, uniquingKeysWith: +)
        let overall = osds.merging(monitors, uniquingKeysWith: +)
        return VersionCounts(
            mon: monitors, osd: osds, overall: overall, runBy: overall.count > 1 ? runBy : nil, converting: converting)
    }

    private var converting: [String: String]? {
        guard map.supports(.storeFormat6) else { return nil }
        var states: [String: String] = [:]
        for (id, record) in map.osdsInOrder where record.isUp {
            switch watch.reports[id]?.statistics.conversion {
            case .notBegun?: states["\(id)"] = "waiting"
            case .underway(let percent)?: states["\(id)"] = "\(percent) %"
            case .done?, nil: break
            }
        }
        return states.isEmpty ? nil : states
    }

    private var runBy: [String: [String]] {
        let monitors = quorum.filter { $0.isMember && $0.isReady }.map {
            ($0.release ?? "unknown", ["mon.\($0.monitor.name)"])
        }
        let hosts = map.osdsInOrder.filter(\.record.isUp).map { id, _ in
            (release(of: id), [watch.reports[id]?.statistics.machine.map { "OSDs of \($0)" } ?? "\(id)"])
        }
        return Dictionary(monitors + hosts, uniquingKeysWith: +).mapValues { Set($0).sorted() }
    }

    /// The version that an OSD reports.
    fileprivate func release(of osd: OSDID) -> String { watch.reports[osd]?.statistics.release ?? "unknown" }
}
