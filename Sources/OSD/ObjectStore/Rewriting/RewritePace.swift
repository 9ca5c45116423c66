/// How much the rewriter may do before the store's owner lets it continue. A step counts as 1, and each of its groups as
/// up to `RewriteLimits.workPerGroup`.
struct RewritePace {
    /// Nil without a limit.
    var allowance: Int?

    var allowsWork: Bool { allowance.map { $0 > 0 } ?? true }

    mutating func recordStep(work groups: Int) { allowance? -= 1 + groups }
}
