import Wire

/// What the sender of a monitor's command wants of its `Plan`. It travels among the arguments.
package struct PlanRequest: Equatable, Sendable {
    /// Precedes the words of such a command. Earlier releases ignore unknown arguments, and would execute a dry run.
    /// But they refuse unknown words.
    package static let word = "plan"
    package static let (dryRunArgument, digestArgument) = ("plan-only", "plan-digest")

    /// The reply is the plan, and nothing changes.
    package let isDryRun: Bool
    /// The command fails with ESTALE if its plan has another digest.
    package let digest: String?

    package init(isDryRun: Bool = false, digest: String? = nil) { (self.isDryRun, self.digest) = (isDryRun, digest) }

    package init(_ arguments: [String: String]) {
        self.init(isDryRun: arguments[Self.dryRunArgument] != nil, digest: arguments[Self.digestArgument])
    }

    package var isEmpty: Bool { self == PlanRequest() }

    package func adding(to arguments: [String: String]) -> [String: String] {
        var all = arguments
        (all[Self.dryRunArgument], all[Self.digestArgument]) = (isDryRun ? "true" : nil, digest)
        return all
    }
}

/// A metadata server's answer to a command whose words begin with `PlanRequest.word`.
package struct PlannedResult: Report, Sendable {
    package let plan: Plan
    /// The command's own report; nil after a dry run.
    package let report: CephReport?

    package init(_ plan: Plan, report: CephReport? = nil) { (self.plan, self.report) = (plan, report) }
}
