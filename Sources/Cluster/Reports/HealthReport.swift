/// The state of the cluster, as a list of named checks.
package struct HealthReport: Report, Hashable, Sendable {
    /// How serious a finding is. The cluster has the severity of its worst check.
    package enum Severity: String, Codable, Hashable, Sendable, Comparable {
        /// For information; no action is needed.
        case ok = "HEALTH_OK"
        /// An administrator should act.
        case warning = "HEALTH_WARN"
        /// Data is at risk or cannot be written.
        case error = "HEALTH_ERR"

        private var rank: Int {
            switch self {
            case .ok: 0
            case .warning: 1
            case .error: 2
            }
        }

        package static func < (left: Severity, right: Severity) -> Bool { left.rank < right.rank }
    }

    /// What a check found.
    package struct Check: Codable, Hashable, Sendable {
        /// A line, and the number of affected items.
        package struct Summary: Codable, Hashable, Sendable {
            package var message: String
            /// How many items are affected.
            package var count: Int

            package init(message: String, count: Int) { (self.message, self.count) = (message, count) }
        }

        /// One affected item.
        package struct Detail: Codable, Hashable, Sendable {
            /// A line that names the item.
            package var message: String

            package init(message: String) { self.message = message }
        }

        /// How serious the check is.
        package var severity: Severity
        /// A summary in one line.
        package var summary: Summary
        /// The affected items, up to a limit.
        package var detail: [Detail]
        /// What to do about the affected items, if one line can say it.
        package var advice: String?
        /// True while the check is muted; absent from monitors of earlier releases.
        package var muted: Bool?

        package init(
            severity: Severity, summary: Summary, detail: [Detail], advice: String? = nil, muted: Bool? = nil
        ) {
            (self.severity, self.summary, self.detail) = (severity, summary, detail)
            (self.advice, self.muted) = (advice, muted)
        }
    }

    /// A muted check.
    package struct Mute: Codable, Hashable, Sendable {
        /// The check's name.
        package var code: String
        /// Seconds until the mute expires; absent if it never does.
        package var ttl: UInt64?
        /// Whether the check stays muted whatever it finds.
        package var sticky: Bool
        /// What the check had found when it was muted.
        package var summary: String
        /// How many items the check had found when it was muted.
        package var count: UInt64

        package init(code: String, ttl: UInt64?, sticky: Bool, summary: String, count: UInt64) {
            (self.code, self.ttl, self.sticky, self.summary, self.count) = (code, ttl, sticky, summary, count)
        }
    }

    /// The worst severity of the checks that are not muted.
    package var status: Severity
    /// The findings, by the name of the check. Checks that found nothing are absent.
    package var checks: [String: Check]
    /// The muted checks; absent from monitors of earlier releases.
    package var mutes: [Mute]?
    /// Information that is not a problem. It is separate because programs treat every check as a problem. Monitors of
    /// earlier releases have it among the checks.
    package var notes: [String: Check]?
    /// The checks that are not muted, grouped under their causes. The worst effect comes first. Absent from monitors of
    /// earlier releases.
    package var diagnosis: [HealthProblem]?

    package init(status: Severity, checks: [String: Check], mutes: [Mute]?, notes: [String: Check]?) {
        (self.status, self.checks, self.mutes, self.notes) = (status, checks, mutes, notes)
    }
}
