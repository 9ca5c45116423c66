import ArgumentParser
import ClusterMap

/// `status`, `mon stat`: the cluster as a whole.
enum StatusCommands {
    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "status", "Show the state of the cluster, and why data is unavailable.", aliases: ["-s"], root: "status",
            script: CephFormat(.programs, CephStatusReports.status))

        func reply(_ view: ClusterView) -> ClusterStatus {
            ClusterStatus(
                fsid: view.map.cluster.description, health: view.health, monmap: view.monitors,
                osdmap: view.osdCounts, pgmap: view.pgCounts, gateways: view.gatewayCounts,
                services: view.runningServices)
        }
    }

    struct Monitors: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mon stat", "Show the monitors.", script: CephFormat(.allOfCeph, CephStatusReports.monitorStat))
        func text(_ monitors: [MonitorReport]) -> String { monitors.line }

        func reply(_ view: ClusterView) -> [MonitorReport] { view.monitors.mons }
    }
}

extension ClusterView {
    /// The voting monitors.
    var monitors: ClusterStatus.Monitors {
        var mons = quorum.filter(\.isMember).enumerated().map { rank, member in
            MonitorReport(
                name: member.monitor.name, addr: member.monitor.endpoint.description, rank: Int32(rank),
                isHere: member.isReady, leads: member.leads)
        }
        if mons.isEmpty {
            mons = [
                MonitorReport(
                    name: identity.name, addr: identity.endpoint.description, rank: 0, isHere: true, leads: true)
            ]
        }
        return ClusterStatus.Monitors(numMons: mons.count, mons: mons)
    }

    /// The OSD counts.
    var osdCounts: OSDCounts {
        OSDCounts(
            epoch: map.epoch.rawValue, numOsds: map.osds.count, numUpOsds: map.osds.values.count(where: \.isUp),
            numInOsds: map.osds.values.count(where: \.isIn))
    }
}
