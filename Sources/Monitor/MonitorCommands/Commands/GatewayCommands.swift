import ArgumentParser
import Glibc
import Protocol
import Wire

/// `gateway`: the servers that export disks to virtual machines.
enum GatewayCommands {
    /// Handles the report that a gateway sends every few seconds. The map changes only for facts that must survive a
    /// change of the leader.
    struct ReceiveReport: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let report: GatewayReport
            do throws(WireError) { report = try GatewayReport(decoding: input.bytes) } catch {
                throw CommandFailure(EINVAL, "the report of the gateway cannot be read: \(error)")
            }
            guard !report.name.isEmpty, report.name == Text.clean(report.name) else {
                throw CommandFailure(EINVAL, "'\(Text.short(report.name))' is not a name for a gateway")
            }
            let gateway = "gateway \(Text.short(report.name))"
            let lines =
                report.takeovers.map {
                    "\(gateway) has taken \(Text.short($0.image)) over from \(Text.short($0.previousOwner))"
                }
                + report.events.map {
                    "\(gateway), \(Text.short($0.image)): \(Text.clean(String($0.text.prefix(256))))"
                }
            for line in lines {
                draft.log(line, level: .info, view)
            }
            guard let seen = view.gateways.seen[report.name] else {
                // A shutdown report from an unknown gateway is not an error.
                if report.isLeaving { return "" }
                throw CommandFailure(
                    ENOSPC,
                    """
                    \(MonitorBounds.gateways) gateways are registered, which is the limit: remove some with `nacre \
                    gateway rm`
                    """)
            }
            guard !seen.report.isLeaving else {
                draft.setGateway(report.name, to: nil)
                return ""
            }
            draft.setGateway(
                report.name,
                to: GatewayRecord(addresses: seen.report.addresses, entity: seen.entity, keyMark: seen.keyMark))
            return ""
        }
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("gateway ls", "Show the gateways, and who uses which image through them.")
        func text(_ gateways: [GatewayLine]) -> String { gateways.table }

        func reply(_ view: ClusterView) -> [GatewayLine] {
            view.records.gateways.map { name, record in
                GatewayLine(name, record, view.state(of: name, record), view.gateways.seen[name]?.report)
            }
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "gateway rm", "Forget a gateway that is gone for good.",
            discussion: "A gateway that is stopped with SIGTERM is forgotten automatically.")
        @Argument(help: "Its name, as `gateway ls` shows it.") var name: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard draft.records.gateway(name) != nil else {
                throw CommandFailure(ENOENT, "there is no gateway '\(Text.short(name))': see `nacre gateway ls`")
            }
            guard view.gateways.timeSinceReport(of: name) != nil else {
                throw CommandFailure(
                    EBUSY, "gateway '\(Text.short(name))' is running: stop it, and it is removed automatically")
            }
            draft.setGateway(name, to: nil)
            return "removed gateway '\(Text.short(name))'"
        }
    }
}

/// The state of a gateway.
enum GatewayState: String {
    case serves
    /// The gateway has not reported for a short while, and may be starting.
    case awaited
    case silent
    /// The gateway's key is no longer valid.
    case refused
}

extension ClusterView {
    func state(of name: String, _ gateway: GatewayRecord) -> GatewayState {
        if gateway.silentSince != 0 { return records.refuses(gateway) ? .refused : .silent }
        return gateways.timeSinceReport(of: name) == nil ? .serves : .awaited
    }

    /// How many gateways there are, and which ones are missing.
    var gatewayCounts: GatewayCounts {
        let all = records.gateways
        let missed = all.filter { $0.record.silentSince != 0 }
        let refused = missed.filter { records.refuses($0.record) }.map(\.name)
        let silent = missed.filter { !records.refuses($0.record) }.map(\.name)
        return GatewayCounts(
            numGateways: all.count, numRefused: refused.count, numSilent: silent.count,
            refused: Array(refused.prefix(MonitorBounds.healthDetails)),
            silent: Array(silent.prefix(MonitorBounds.healthDetails)))
    }
}
