import DashboardServer
import MonitorModel
import Reports

/// The running and the recent jobs of one host. A job's result leaves the table only for the job's own user, and only
/// for a few minutes. Queries add the jobs that the cluster knows, so all hosts show the same.
package struct JobTable: Sendable {
    /// Oldest first.
    private var jobs: [Job]

    package static let limit = JobRecord.limit
    package static let runningLimit = 32
    package static let runningLimitPerUser = 8
    package static let resultSeconds = 600
    /// How long the advice of an error is shown to the user who waits for the job.
    package static let adviceSeconds = 30

    /// Continues after a restart. Commands end with the process that has started them.
    package init(stored: [Job] = [], now: Int) {
        jobs = stored
        for index in jobs.indices where jobs[index].isRunning {
            jobs[index].end(with: Job.interruption(by: "a restart of the monitor"), now: now)
        }
    }

    /// The jobs of this host, without their results.
    package var stored: [Job] { jobs.map(\.archived) }

    subscript(id: String) -> Job? { jobs.first { $0.report.id == id } }

    /// The ended jobs whose outcome the cluster's log still lacks.
    package var unlogged: [Job] { stored.filter { !$0.isRunning && !$0.isLogged } }

    /// Throws 429 if too many jobs run.
    package mutating func add(_ job: Job) throws(WebError) {
        let running = jobs.filter(\.isRunning)
        guard running.count(where: { $0.start.user == job.start.user }) < Self.runningLimitPerUser else {
            throw WebError(429, "\(Self.runningLimitPerUser) of your jobs are running: wait for one, or cancel it")
        }
        guard running.count < Self.runningLimit else {
            throw WebError(429, "\(Self.runningLimit) jobs are running on this host: wait for one, or use another host")
        }
        if jobs.count >= Self.limit, let oldest = jobs.indices.min(by: { endOrder(jobs[$0]) < endOrder(jobs[$1]) }) {
            jobs.remove(at: oldest)
        }
        jobs.append(job)
    }

    /// Jobs are forgotten in the order of their ends, so that the outcome of a long one stays as long as any other.
    private func endOrder(_ job: Job) -> Int { job.report.ended ?? .max }

    package mutating func update(_ id: String, _ change: (inout Job) -> Void) {
        if let index = jobs.firstIndex(where: { $0.report.id == id }) { change(&jobs[index]) }
    }

    /// The jobs of this host and of the cluster, newest first.
    package func all(for requester: Requester, besides shared: [JobRecord] = []) -> [Job] {
        var byID = Dictionary(shared.map { ($0.id, Job($0)) }) { $1 }
        for job in stored where !Self.isOutdated(job, by: byID[job.report.id]) { byID[job.report.id] = job }
        func start(_ job: Job) -> (Int, Int, String) { (job.report.started, job.nanoseconds ?? 0, job.report.id) }
        let newest = byID.values.sorted {
            endOrder($0) != endOrder($1) ? endOrder($0) > endOrder($1) : start($0) > start($1)
        }
        return newest.prefix(max(Self.limit, newest.count(where: \.isRunning))).filter(requester.sees)
            .sorted { start($0) > start($1) }
    }

    /// After a restart, the cluster may have ended the job already.
    private static func isOutdated(_ own: Job, by shared: Job?) -> Bool {
        own.failure?.errno == Job.interruption(by: "").errno && shared?.isRunning == false
    }

    /// Throws 404, also for the job of another user.
    package func job(_ id: String, for requester: Requester, besides shared: [JobRecord] = [], now: Int)
        throws(WebError) -> Job
    {
        let known = shared.first { $0.id == id }.map { Job($0) }
        guard let job = self[id].flatMap({ Self.isOutdated($0, by: known) ? nil : $0 }) ?? known, requester.sees(job)
        else { throw WebError(404, "there is no job '\(Text.short(id))': the last \(Self.limit) jobs are kept") }
        let age = now - (job.report.ended ?? now)
        var shown = age > Self.adviceSeconds ? job.archived : job
        shown.report.result = requester.owns(job) && age <= Self.resultSeconds ? job.report.result : nil
        return shown
    }
}
