import ClusterMap
import Protocol

/// Groups the failing checks under their causes, and ranks these by what they do to users.
enum Diagnosis {
    /// The worst first. Among equals, causes come before what may follow from them.
    static func problems(in view: ClusterView, _ findings: Findings) -> [HealthProblem] {
        guard !findings.unexplained.isEmpty else { return [] }
        var findings = findings
        let failures = FailedParts(view)
        let space = SpaceDiagnosis(view).problems(&findings)
        let availability = AvailabilityDiagnosis(view, failures).problems(&findings)
        let daemons = DaemonDiagnosis(view, failures).problems(&findings)
        let all = availability + space + daemons + CheckEffects.problems(&findings)
        return HealthProblem.Effect.allCases.reversed().flatMap { effect in all.filter { $0.effect == effect } }
    }
}

/// A part of the cluster that does not work, or several of one kind.
struct Cause {
    /// A clause, and sentences.
    let text: String
    let remedy: String
    let subjects: [String]
    /// The checks that report it directly.
    let checks: [String]
    var since: UInt64?
    /// True if it can make requests wait although all PGs are active.
    var delaysRequests = false
}

extension HealthProblem {
    init(_ id: String, _ effect: Effect, _ summary: String, causes: [Cause], images: [String] = [], checks: [String]) {
        var remedies: [String] = []
        for cause in causes where !cause.remedy.isEmpty && !remedies.contains(cause.remedy) {
            remedies.append(cause.remedy)
        }
        self.init(
            id: id, effect: effect, summary: Wording.sentence(summary), cause: Wording.sentence(causes.map(\.text)),
            remedy: remedies.prefix(3).joined(separator: " "), subjects: Set(causes.flatMap(\.subjects)).sorted(),
            since: causes.compactMap(\.since).min(), checks: Set(checks).sorted())
        name(images)
    }

    mutating func name(_ images: [String]) {
        let all = Set(images).sorted()
        (self.images, imageCount) = (all.prefix(MonitorBounds.healthDetails).map(Text.clean), all.count)
    }
}

extension GatewayTracker {
    /// The reports of the gateways that serve.
    var currentReports: [GatewayReport] { seen.filter { timeSinceReport(of: $0.key) == nil }.map(\.value.report) }

    /// The images of these pools that clients use.
    func images(in pools: [Pool]) -> Set<String> {
        let names = Set(pools.map(\.name.text))
        return Set(currentReports.flatMap(\.exports).map(\.image)).filter {
            names.contains(String($0.prefix { $0 != "/" }))
        }
    }
}
