import Wire

/// A backup or mirror service's report to the monitors, sent as the input file of `service report`.
///
/// Each report replaces the previous report of the same instance. The leader keeps a report in memory for a minute,
/// shows its problems as health checks, and exports its samples. Identical problem lines from several instances count
/// once.
package struct ServiceReport: Report, Hashable, Sendable {
    package static let words = ["service", "report"]
    /// The monitor command that lists the services that have work.
    package static let neededCommand = "service needed"
    /// The time between two reports.
    package static let period: Duration = .seconds(10)
    /// The most problems and samples of one report. The monitors drop the rest.
    package static let (problemLimit, sampleLimit) = (1000, 20_000)

    package enum Service: String, Codable, CaseIterable, Sendable { case backup, mirror, mds }

    /// The health checks that services raise.
    package enum Check: String, Codable, CaseIterable, Sendable {
        case backupFailed = "BACKUP_FAILED"
        case backupLate = "BACKUP_LATE"
        case backupTargetAway = "BACKUP_TARGET_AWAY"
        case backupForeignCommit = "BACKUP_FOREIGN_COMMIT"
        case backupDamaged = "BACKUP_DAMAGED"
        case mirrorLag = "MIRROR_LAG"
        case mirrorPeerAway = "MIRROR_PEER_AWAY"
        case mirrorSplit = "MIRROR_SPLIT"
        case mirrorSpace = "MIRROR_SPACE"
        case mirrorNoWitness = "MIRROR_NO_WITNESS"
        case mirrorFailed = "MIRROR_FAILED"
    }

    package struct Problem: Codable, Hashable, Sendable {
        package var check: Check
        /// One line that names the affected item.
        package var line: String
        /// The mirrored pool or the backup target, for the commands in the advice. It is never stored.
        package var subject: String?

        package init(_ check: Check, _ line: String) { (self.check, self.line) = (check, line) }

        package func about(_ subject: String) -> Problem {
            var problem = self
            problem.subject = subject
            return problem
        }
    }

    package enum Metric: String, Codable, CaseIterable, Sendable {
        /// The seconds since the newest backup of an image on a target.
        case backupAge = "nacre_backup_age_seconds"
        /// The bytes that this instance has sent to a target.
        case backupSent = "nacre_backup_sent_bytes_total"
        /// The backups to a target that have failed in this instance.
        case backupFailures = "nacre_backup_failures_total"
        /// The seconds by which the copy of an image is behind.
        case mirrorLag = "nacre_mirror_lag_seconds"
        /// The bytes that this instance has received.
        case mirrorReceived = "nacre_mirror_received_bytes_total"
    }

    package struct Sample: Codable, Hashable, Sendable {
        package var metric: Metric
        /// The image, as `POOL/IMAGE` or `POOL/NAMESPACE/IMAGE`, if the metric has that label.
        package var image: String?
        /// The backup target, if the metric has that label.
        package var target: String?
        package var value: UInt64

        package init(_ metric: Metric, image: String? = nil, target: String? = nil, _ value: UInt64) {
            (self.metric, self.image, self.target, self.value) = (metric, image, target, value)
        }
    }

    package var service: Service
    /// The name of the instance, which is usually that of its host.
    package var name: String
    package var problems: [Problem]
    package var samples: [Sample]
    /// True for the last report of an instance that shuts down. The monitors then forget the instance.
    package var isLeaving = false

    package init(_ service: Service, name: String, problems: [Problem] = [], samples: [Sample] = []) {
        (self.service, self.name, self.problems, self.samples) = (service, name, problems, samples)
    }

    /// The input file of the command.
    package var encoded: Bytes {
        var report = self
        report.problems = problems.prefix(Self.problemLimit).map { Problem($0.check, String($0.line.prefix(1000))) }
        report.samples = Array(samples.prefix(Self.sampleLimit))
        return report.json()
    }
}
