import Protocol
import RBD
import Wire

/// Why `nacre slow` has no request to show.
package enum NoSlowRequestReason {
    /// Why slow requests of Ceph's clients may be unknown. These clients keep no record, so only OSDs can report them.
    package enum ReportingGap: Hashable, Sendable {
        /// The monitors do not forward the OSDs' reports. The value is the reason.
        case monitors(String)
        /// The format level is too low for OSDs to measure the stages of requests.
        case level
        /// The number of OSDs that do not report slow requests of Ceph's clients, and the total number.
        case osds(Int, of: Int)

        /// Nil if all OSDs that are up have reported, and the format level is high enough.
        package init?(_ level: FormatLevel, _ osds: [OSDID], reported: Set<OSDID>) {
            let silent = osds.count { !reported.contains($0) }
            if !level.supports(.requestTimes) {
                self = .level
            } else if silent > 0 {
                self = .osds(silent, of: osds.count)
            } else {
                return nil
            }
        }

        fileprivate var reason: String {
            switch self {
            case .monitors(let reason): "the monitors did not return the OSDs' reports: \(reason)"
            case .level: "OSDs report their finished requests only at level \(ClusterFeature.requestTimes.level)"
            case .osds(let silent, let all): "\(silent) of \(all) OSDs did not report their requests"
            }
        }
    }

    /// A one-line explanation for an image that `users` have open. It says that no request was slow only if all
    /// relevant clients and OSDs have reported.
    package static func reason(_ spec: ImageSpec, _ users: [(user: Watcher, hasReported: Bool)], gap: ReportingGap?)
        -> String
    {
        guard !users.isEmpty else { return "'\(spec)' is open nowhere, and only its clients record its requests" }
        func names(_ users: [(user: Watcher, hasReported: Bool)]) -> String {
            users.map { ImageSpec.displayName($0.user.name) }.joined(separator: ", ")
        }
        let old = users.filter { !$0.user.isOfCeph && !$0.hasReported }
        let ceph = users.filter(\.user.isOfCeph)
        var reasons: [String] = []
        if !old.isEmpty { reasons.append("\(names(old)) did not report: old releases do not record requests") }
        if let gap, !ceph.isEmpty {
            reasons.append("\(names(ceph)) did not report: Ceph's clients do not record requests, and \(gap.reason)")
        }
        return reasons.isEmpty ? "no request to '\(spec)' took long" : reasons.joined(separator: "; ")
    }
}
