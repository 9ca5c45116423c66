/// Collects what the health checks find.
final class AddCheck {
    /// The values for the placeholders in a check's advice, such as `["POOL": "rbd"]`.
    typealias Arguments = [String: String]

    private(set) var checks: [String: HealthReport.Check] = [:]
    /// For each check, those of its affected items.
    private(set) var arguments: [String: [Arguments]] = [:]

    /// Adds nothing if the count is 0.
    func callAsFunction(
        _ name: String, _ severity: HealthReport.Severity, _ message: String, _ count: Int, _ details: [String],
        for items: [Arguments] = [], advice: String? = nil
    ) {
        guard count > 0 else { return }
        checks[name] = HealthReport.Check(
            severity: severity, summary: .init(message: message, count: count),
            detail: details.prefix(MonitorBounds.healthDetails).map { .init(message: $0) },
            advice: advice ?? HealthAdvice.byCheck[name], muted: false)
        arguments[name] = items
    }
}

extension Sequence {
    /// Each element as the value of a placeholder.
    func filling(_ placeholder: String) -> [AddCheck.Arguments] { map { [placeholder: "\($0)"] } }
}
