import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `balancer …`: the monitors do the work of `osd balance` in small steps.
enum BalancerCommands {
    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("balancer status", "Show whether the balancer works, or why it waits.")

        func reply(_ view: ClusterView) -> CephReport {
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
                "active": view.isBalancerOn, "mode": "upmap", "plans": [JSONFields](),
                "no_optimization_needed": isBalanced,
                "last_optimize_started": "", "last_optimize_duration": "", "optimize_result": state,
            ]
            return CephReport(fields)
        }
    }

    struct On: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("balancer on", "Balance the data automatically while the cluster is healthy.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try setEnabled(true, &draft, view)
        }
    }

    struct Off: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("balancer off", "Stop balancing. Data that was moved stays where it is.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try setEnabled(false, &draft, view)
        }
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
        return ""
    }

    struct Mode: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "balancer mode", "For scripts written for Ceph: the only mode is upmap.", isShown: false)
        @Argument(help: "upmap.") var mode: String?

        func answer(_ view: ClusterView) -> CommandResult {
            CommandResult(mode == "upmap" ? "" : "the mode stays upmap, which is the only one")
        }
    }
}
