import Glibc
import Protocol
import Wire

/// What a queued command has led to.
package struct CommandOutcome {
    package let reply: CommandReply
    /// Nil if the command was refused, was a dry run, or needed no plan.
    package let plan: Plan?

    package init(_ reply: CommandReply, plan: Plan? = nil) { (self.reply, self.plan) = (reply, plan) }
}

/// One evaluation of a queued command. It works on a copy of the draft, so a dry run, an outdated plan and a refusal
/// half-way all leave no change behind.
struct CommandRun {
    private(set) var draft: MapDraft
    private(set) var result = CommandResult()
    private(set) var plan: Plan?

    init(_ request: CommandRequest, on before: MapDraft, _ view: ClusterView) throws(CommandFailure) {
        let (command, wanted) = (CommandTable.fullCommand(request.words), PlanRequest(request.arguments))
        draft = before
        var advice: [String] = []
        if case .change(let type) = CommandTable.find(request.words) {
            let handler = try type.init(request)
            result = try handler.apply(to: &draft, view)
            let givenUp = KeptPools.giveWay(&draft, view)
            if !givenUp.isEmpty { result.message = (givenUp + [result.message]).joined(separator: "\n") }
            try StretchGuard.review(&draft, after: before, view)
            if wanted.isDryRun { advice = handler.notes(view) }
        }
        // Programs take and remove snapshots all the time, and nobody reads about that.
        let isRoutine = wanted.isEmpty && command.hasPrefix("osd pool selfmanaged-snap ")
        guard CommandTable.hasPlan(request.words), !isRoutine else { return }
        var builder = PlanBuilder(command, from: before, to: draft, view)
        if wanted.isDryRun { builder.notes += advice + PlacementForecast(from: before, to: draft, view).notes }
        var plan = builder.plan
        if CommandTable.isPlannedByServer(request.words) { plan = adoptServerResult(request, besides: plan) }
        if let mismatch = plan.mismatch(with: wanted.digest) { throw CommandFailure(ESTALE, mismatch) }
        if wanted.isDryRun {
            (draft, result) = (before, CommandResult(plan))
        } else {
            let lines = builder.warnings.map { "warning: " + $0 } + [result.message]
            (result.message, self.plan) = (lines.joined(separator: "\n"), plan)
        }
    }

    /// A metadata server has checked the digest and done its part, which the input describes. What the monitors do
    /// afterwards cannot be refused any more, so it is outside the digest.
    private mutating func adoptServerResult(_ request: CommandRequest, besides own: Plan) -> Plan {
        guard let done = try? PlannedResult(json: request.input) else {
            // The server had nothing to do, or was not asked for a plan.
            return Plan(own.command, targets: [], losses: [])
        }
        result = CommandResult(done.report ?? CephReport.empty)
        var plan = done.plan
        plan.stops += own.targets.filter { $0.kind == "key" }.map { "\($0.name) loses its grant." }
        return plan
    }
}
