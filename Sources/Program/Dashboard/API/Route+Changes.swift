import Authentication
import CommandSupport
import DashboardServer
import Reports
import Wire

extension Route {
    private struct Preview: Report {
        let command: String
        /// What the change costs, in sentences.
        var loss: [String] = []
        /// Absent if the command has none, if it is unknown, or if the command would be refused.
        var plan: Plan?
        var refusal: String?
        /// The value that the parameter `confirm` must have.
        let confirm: Name?
    }

    private struct RightsReport: Report {
        /// The operations that the key allows, at least in one pool.
        let changes: [String]
        /// The pools in which it may change images.
        let pools: [Name]
    }

    /// How long a request waits for its job.
    private static let answerTime: Duration = .seconds(2)

    private static let shownLosses = 6

    static let changes = [rights] + Change.all.flatMap { [perform($0), preview($0)] }

    private static let rights = Route.get("/api/rights", "Show what the user may change") { call in
        let capabilities = Capabilities(words: call.session.key.capabilities)
        let pools = try await call.viewer().cluster.pools().filter {
            capabilities.rights(in: $0.name, for: $0.application).mayWriteAnyObject
        }
        let allowed = Change.all.filter { change in
            change.rights.allSatisfy { $0.isAboutImages ? !pools.isEmpty : $0.lacking(in: capabilities) == nil }
        }
        return RightsReport(changes: allowed.map(\.id), pools: pools.map(\.name))
    }

    private static func perform(_ change: Change) -> Route {
        Route(
            method: "POST", path: prefix + change.path, summary: change.summary, description: change.description,
            parameters: change.parameters, statuses: [200: "Done.", 202: "The job still runs: see /api/job."],
            reply: JobReport.self,
            handler: .loggedIn { call in
                try change.requireRights(of: call.session.key, call.arguments)
                try change.requireConfirmation(call.arguments)
                try await change.check(call)
                let id = try await call.site.jobs.start(change, for: call)
                let job = try await call.site.jobs.job(id, for: Requester(call.session), waiting: answerTime)
                if let failure = job.failure { throw failure }
                return WebResponse(status: job.isRunning ? 202 : 200, body: job.report.json())
            })
    }

    private static func preview(_ change: Change) -> Route {
        .get("\(prefix)\(change.path)/preview", "Preview: \(change.summary)", change.parameters.map(\.optional)) {
            call in
            try change.requireRights(of: call.session.key, call.arguments)
            var preview = Preview(
                command: change.commandLine(call.arguments), confirm: change.nameToConfirm(call.arguments))
            guard change.isComplete(call.arguments) else { return preview }
            switch change.isPlanned ? try await DryRun.outcome(of: change, for: call) : nil {
            case .planned(let plan): (preview.plan, preview.loss) = (plan, plan.sentences(naming: shownLosses))
            case .refused(let reason): (preview.refusal, preview.loss) = (reason, ["This would be refused: \(reason)."])
            case .unknown(let reason): preview.loss = ["What would be lost is unknown: \(reason)."]
            case nil: preview.loss = try await change.warnings(call)
            }
            return preview
        }
    }
}
