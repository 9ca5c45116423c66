import Authentication
import CommandSupport
import DashboardServer
import Glibc
import JSONTree
import MonitorModel
import Reports
import Wire

/// A job, as the API shows it.
package struct JobReport: Report, Sendable {
    package enum State: String, Codable, CaseIterable, Sendable { case running, done, failed }

    package let id: String
    let operation: String
    let command: String
    let user: String
    package var state = State.running
    /// Seconds since 1970.
    let started: Int
    var ended: Int?
    /// From 0 to 1, if the command reports it.
    var progress: Double?
    /// The last lines that the command has printed.
    var output = ""
    package var error: String?
    /// What is left to do after a failure, by the present state.
    var advice: String?
    /// What the command has printed as JSON. It may be a secret.
    package var result: JSONValue?
}

/// One run of a change's command.
package struct Job: Codable, Sendable {
    package var report: JobReport
    /// The log's entry for the start.
    let start: AuditEntry
    /// The image and the snapshot that the change names.
    var subject: String?
    /// Orders the jobs that start within a second.
    package var nanoseconds: Int?
    private var errno: Int32 = 0
    /// Whether the cluster's log has the outcome.
    var isLogged = false

    package init(id: String, operation: String, start: AuditEntry, now: Int) {
        report = JobReport(id: id, operation: operation, command: start.command, user: start.user, started: now)
        self.start = start
    }

    /// A job as the cluster knows it.
    package init(_ record: JobRecord) {
        self.init(id: record.id, operation: record.operation, start: record.start, now: record.started)
        (subject, nanoseconds, isLogged) = (record.subject, record.nanoseconds, true)
        (report.progress, report.output) = (record.progress, record.output)
        guard let ended = record.ended else { return }
        end(with: record.error.map { CommandError(errno: record.errno, $0) }, now: ended)
    }

    /// What the cluster learns of a job that runs beside this monitor.
    package func record(at monitor: String) -> JobRecord {
        var start = start
        start.command = String(start.command.unicodeScalars.prefix(Transcript.lineBytes))
        var record = JobRecord(
            id: report.id, operation: report.operation, monitor: monitor, start: start, started: report.started)
        (record.subject, record.nanoseconds) = (subject, nanoseconds ?? 0)
        (record.ended, record.progress, record.errno) = (report.ended, report.progress, errno)
        record.output = String(report.output.unicodeScalars.suffix(Transcript.lineBytes))
        record.error = report.error.map { AuditText.cause(of: $0) }
        return record
    }

    /// The job as it is shown later: without its result, and without the advice of its error.
    var archived: Job {
        var job = self
        (job.report.result, job.report.error) = (nil, report.error.map { AuditText.cause(of: $0) })
        return job
    }

    var isRunning: Bool { report.state == .running }

    package var failure: CommandError? { report.error.map { CommandError(errno: errno, $0) } }

    /// The error of a command that did not run to its end.
    static func interruption(by cause: String) -> CommandError {
        CommandError(errno: EINTR, "interrupted by \(cause): the change may be incomplete")
    }

    package mutating func show(_ transcript: Transcript) {
        (report.progress, report.result) = (transcript.progress, transcript.result)
        report.output = transcript.lines.joined(separator: "\n")
    }

    package mutating func end(with failure: CommandError?, now: Int) {
        (report.state, report.ended, report.progress) = (failure == nil ? .done : .failed, now, nil)
        (errno, report.error) = (failure?.errno ?? 0, failure?.description)
    }

    /// The log's entry for the end. A pool's users see its entries, so these lack the command's message, which may
    /// name other pools.
    package func outcome(_ failure: CommandError?) -> AuditEntry {
        let reason = failure.map {
            start.pool == nil || $0.errno == EINTR
                ? AuditText.cause(of: $0.description) : String(cString: strerror($0.errno))
        }
        var entry = start
        (entry.outcome, entry.isFailure) = (reason.map { "failed: \($0)" } ?? "finished", failure != nil)
        return entry
    }
}

/// A user who asks about jobs.
package struct Requester: Sendable {
    let user: String
    private let entity: String
    /// A user who may change keys can act as any other.
    private let isAdministrator: Bool

    package init(user: String, key: Keyring.Entry) {
        (self.user, entity) = (user, key.name.text)
        isAdministrator = Capabilities(words: key.capabilities).allowsMonitor([.read, .write, .execute])
    }

    init(_ session: Session) { self.init(user: session.user, key: session.key) }

    /// The entity counts too, because a name can be given to another key.
    func owns(_ job: Job) -> Bool { job.start.user == user && Name(job.start.entity) == Name(entity) }

    func sees(_ job: Job) -> Bool { isAdministrator || owns(job) }
}
