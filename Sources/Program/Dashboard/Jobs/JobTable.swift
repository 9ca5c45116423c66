import DashboardServer
import Reports

/// The running and the recent jobs of one host. A job's result leaves the table only for the job's own user, and only
/// for a few minutes.
package struct JobTable: Sendable {
    /// Oldest first.
    private var jobs: [Job]

    package static let limit = 100
    package static let runningLimit = 32
    package static let runningLimitPerUser = 8
    package static let resultSeconds = 600

    /// Continues after a restart. Commands end with the process that has started them.
    package init(stored: [Job] = [], now: Int) {
        jobs = stored
        for index in jobs.indices where jobs[index].isRunning {
            jobs[index].end(with: Job.interruption(by: "a restart of the monitor"), now: now)
        }
    }

    /// All jobs, without their results.
    package var stored: [Job] {
        jobs.map { job in
            var job = job
            job.report.result = nil
            return job
        }
    }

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

    /// Newest first.
    package func reports(for requester: Requester) -> [JobReport] {
        stored.filter(requester.sees).reversed().map(\.report)
    }

    /// Throws 404, also for the job of another user.
    package func job(_ id: String, for requester: Requester, now: Int) throws(WebError) -> Job {
        guard var job = jobs.first(where: { $0.report.id == id }), requester.sees(job) else {
            throw WebError(404, "there is no job '\(Text.short(id))': each host keeps its last \(Self.limit) jobs")
        }
        if !requester.owns(job) || now - (job.report.ended ?? now) > Self.resultSeconds { job.report.result = nil }
        return job
    }
}
