import RADOS
import RBD
import Reports

/// The state of all schedules, as the cluster has recorded it. It needs no access to a target.
struct BackupStatusScan: Sendable {
    private(set) var problems: [ServiceReport.Problem] = []
    private var newest: [(image: String, target: String, time: UInt64)] = []

    init() {}

    init(_ records: [BackupScheduleRecord], in cluster: Cluster) async {
        for record in records where !Task.isCancelled {
            do {
                let schedule = try await cluster.backupSchedule(record, among: records)
                for job in try await schedule.jobs(updating: true) {
                    problems += schedule.problems(of: job)
                    // An image may have been renamed since its last run.
                    newest += (job.outcome?.newest ?? []).map {
                        (job.isGroup ? $0.image : job.spec.description, record.target, $0.time)
                    }
                }
            } catch {
                problems.append(.init(.backupFailed, "\(record.label) to \(record.target): \(error)"))
            }
        }
    }

    func backupAgeSamples(at now: UInt64) -> [ServiceReport.Sample] {
        newest.map { .init(.backupAge, image: $0.image, target: $0.target, now - min(now, $0.time)) }
    }
}
