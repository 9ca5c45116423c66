import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `balancer …`: the monitors do the work of `osd balance` in small steps.
enum BalancerCommands {
    struct Status: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "balancer status", "Show whether the balancer works, or why it waits.", .read(status))
    }

    static func status(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let step = view.balancerStep, isBalanced = step.moves == 0
        let state =
            if isBalanced {
                "the data is as even as the rules allow"
            } else if !view.isBalancerOn {
                "the data is uneven: `balancer on` or `osd balance` moves it"
            } else {
                view.rebalancingObstacle.map { "it waits, because \($0)" }
                    ?? step.overfilled.map { "it waits, because \($0) would be nearly full" }
                    ?? "it takes a step after each \(view.setting(.rebalanceInterval)) s of health"
            }
        let fields: JSONFields = [
            "active": view.isBalancerOn, "mode": "upmap", "plans": [JSONFields](), "no_optimization_needed": isBalanced,
            "last_optimize_started": "", "last_optimize_duration": "", "optimize_result": state,
        ]
        return CommandResult(CephReport(fields))
    }

    struct On: ClusterCommand {
        static let entry = CommandEntry(
            "balancer on", "Balance the data automatically while the cluster is healthy.",
            .change { draft, view, _ throws(CommandFailure) in try setEnabled(true, &draft, view) })
    }

    struct Off: ClusterCommand {
        static let entry = CommandEntry(
            "balancer off", "Stop balancing. Data that was moved stays where it is.",
            .change { draft, view, _ throws(CommandFailure) in try setEnabled(false, &draft, view) })
    }

    private static func setEnabled(_ isOn: Bool, _ draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure)
        -> CommandResult
    {
        guard draft.map.supports(.rebalancing) else {
            return CommandResult(
                isOn
                    ? "the balancer stays off: it needs level \(ClusterFeature.rebalancing.level). `osd balance` balances once"
                    : "")
        }
        let value = Bytes(isOn ? "on" : "off")
        if draft.records[ClusterView.balancerKey] != value { draft.setRecord(ClusterView.balancerKey, to: value) }
        return CommandResult("")
    }

    struct Mode: ClusterCommand {
        static let entry = CommandEntry(
            "balancer mode", "For scripts written for Ceph: the only mode is upmap.", isShown: false,
            .read { _, arguments in
                CommandResult(
                    arguments.optional("mode") == "upmap" ? "" : "the mode stays upmap, which is the only one")
            })
        @Argument(help: "upmap.") var mode: String?
        var arguments: [String: String] { mode.map { ["mode": $0] } ?? [:] }
    }
}
