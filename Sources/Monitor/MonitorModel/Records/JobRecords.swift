import Glibc
import Wire

/// A job of the dashboard, as every host sees it. It has no result, which may be a secret.
package struct JobRecord: Report, Equatable, Sendable {
    package let id: String
    package let operation: String
    /// The monitor beside which the command runs.
    package let monitor: String
    /// The log's entry for the start.
    package let start: AuditEntry
    /// The image and the snapshot that the change names.
    package var subject: String?
    /// Seconds since 1970.
    package let started: Int
    /// Orders the jobs that start within a second.
    package var nanoseconds = 0
    package var ended: Int?
    package var progress: Double?
    package var output = ""
    package var errno: Int32 = 0
    package var error: String?
    /// The user who has asked another host to interrupt it.
    package var cancelledBy: String?

    /// How many jobs are kept, and how many more can run.
    package static let (limit, runningLimit) = (100, 1024)

    package init(id: String, operation: String, monitor: String, start: AuditEntry, started: Int) {
        (self.id, self.operation, self.monitor, self.start, self.started) = (id, operation, monitor, start, started)
    }

    package var isRunning: Bool { ended == nil }

    /// The record that results from this report; nil if the known one stays. Reports come late, twice, and from
    /// several hosts. An end is final, except that a host which seemed lost may know how its job has really ended.
    package func merged(into known: JobRecord?) -> JobRecord? {
        guard let known else { return self }
        guard known.isRunning || known.errno == EINTR && !isRunning && errno != EINTR else { return nil }
        var merged = self
        merged.cancelledBy = known.cancelledBy ?? cancelledBy
        return merged == known ? nil : merged
    }
}

/// The input of the command with which a dashboard reports a job.
package struct JobUpdate: Report, Sendable {
    package static let words = ["dashboard", "job"]

    package let job: JobRecord
    /// The line for a start or an end.
    package let entry: AuditEntry?

    package init(_ job: JobRecord, entry: AuditEntry? = nil) { (self.job, self.entry) = (job, entry) }
}

extension MonitorRecords {
    fileprivate static let jobPrefix = "dashboard-job/"

    package func job(_ id: String) -> JobRecord? {
        self[Bytes(Self.jobPrefix + id)].flatMap { try? JobRecord(json: $0) }
    }

    package var jobs: [JobRecord] { withPrefix(Bytes(Self.jobPrefix)).compactMap { try? JobRecord(json: $0.value) } }
}

extension MapDraft {
    package mutating func set(_ job: JobRecord) { setRecord(Bytes(MonitorRecords.jobPrefix + job.id), to: job.json()) }

    /// Forgets the jobs that have ended first. False if too many run.
    package mutating func makeRoomForJob() -> Bool {
        let jobs = records.jobs
        let ended = jobs.filter { !$0.isRunning }.sorted {
            ($0.ended ?? 0, $0.started, $0.nanoseconds) < ($1.ended ?? 0, $1.started, $1.nanoseconds)
        }
        for job in ended.prefix(max(0, jobs.count + 1 - JobRecord.limit)) {
            setRecord(Bytes(MonitorRecords.jobPrefix + job.id), to: nil)
        }
        return jobs.count - ended.count < JobRecord.runningLimit
    }
}
