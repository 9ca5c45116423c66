import Authentication
import ClusterMap
import Glibc
import Wire

/// `host …`: machines, and everything that the cluster has on them.
enum HostCommands {
    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("host ls", "Show the hosts with their OSDs, monitors, gateways and data.")
        func text(_ hosts: [HostReport]) -> String { hosts.table }

        func reply(_ view: ClusterView) -> [HostReport] { view.hostReports }
    }

    // MARK: Draining

    /// Marks all OSDs of a host out, unless the other OSDs cannot hold their data. With `undo`, marks them in again.
    struct Drain: ChangeHandler {
        static let needsCounts = true
        var undo = false
        var host: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let host = try view.existingHost(host)
            let osds = host.osds.filter { osd in
                guard let record = draft.map.osds[osd] else { return false }
                return record.isIn == !undo || record.isAutomaticallyOut
            }
            let remaining = DrainCapacity(
                without: Set(host.osds), called: "host \(host.name)",
                remedy: "let another host join first (`nacre auth invite`)", crush: view.map.crush, view)
            if !undo { try remaining.requireDownOSDsReplaceable() }
            let givenUp = undo ? "" : remaining.giveUpKeptPools(&draft)
            guard !osds.isEmpty else {
                return CommandResult(
                    host.osds.isEmpty
                        ? "host \(host.name) has no OSDs"
                        : "\(givenUp)all OSDs of host \(host.name) are \(undo ? "in" : "out") already")
            }
            if !undo { try remaining.requireEnoughCapacity() }
            for osd in osds {
                guard var record = draft.map.osds[osd] else { continue }
                (record.reweight, record.keptReweight) = (undo ? record.keptReweight ?? OSDRecord.fullReweight : 0, nil)
                draft.set(osd, record)
            }
            let names = osds.map(\.description).joined(separator: ", ")
            return "\(givenUp)marked \(undo ? "in" : "out") \(names)"
        }
    }
}

extension ClusterView {
    /// Looks up a host. Throws if it does not exist.
    func existingHost(_ name: String) throws(CommandFailure) -> HostTable.Host {
        let table = HostTable(self)
        guard let host = table[name] else {
            let names = table.hosts.map(\.name).joined(separator: ", ")
            throw CommandFailure(ENOENT, "there is no host '\(Text.short(name))': there are \(names)")
        }
        return host
    }
}

extension ClusterView {
    /// The state of a host, and what is on it.
    private func report(_ host: HostTable.Host, _ pgs: Int) -> HostReport {
        let records = host.osds.compactMap { map.osds[$0] }
        let reported = host.osds.compactMap { watch.reports[$0]?.statistics }
        let here = records.count(where: \.isUp) + host.monitors.count(where: \.isReady)
        let all = records.count + host.monitors.count
        let state =
            if !records.isEmpty, records.allSatisfy({ !$0.isIn && !$0.isAutomaticallyOut }) {
                pgs == 0 ? HostReport.State.drained : .draining
            } else if all == 0 {
                HostReport.State.empty
            } else {
                here == all ? HostReport.State.up : here == 0 ? .down : .partlyDown
            }
        return HostReport(
            host: host.name, state: state, osds: host.osds.map(\.rawValue), osdsUp: records.count(where: \.isUp),
            monitors: host.monitors.map(\.monitor.name), monitorsHere: host.monitors.count(where: \.isReady),
            gateway: host.gateway?.text, pgs: pgs, bytes: reported.reduce(0) { $0 &+ $1.capacity },
            bytesUsed: reported.reduce(0) { $0 &+ $1.used })
    }

    /// All hosts, with what is on them.
    var hostReports: [HostReport] {
        let hosts = HostTable(self).hosts
        return zip(hosts, pgStates.counts(needing: hosts.map(\.osds))).map(report)
    }
}
