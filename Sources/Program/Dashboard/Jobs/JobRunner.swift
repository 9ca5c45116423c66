import Authentication
import CommandSupport
import DashboardServer
import Dispatch
import Glibc
import Logging
import MonitorModel
import Reports
import Tasks
import Wire

/// Runs the commands of changes. A command starts only when its job is on this host's disk and in the cluster's log. So
/// no change lacks its entry, and a restart finds every job that it has interrupted.
actor JobRunner {
    private struct Run {
        let task: Task<Void, Never>
        var process: CommandProcess?
        var interruption: CommandError?
    }

    private let path: String
    private let cluster: ClusterAccess
    private let logger: Logger
    /// Keeps the writes of the file in order.
    private let disk = DispatchQueue(label: "jobs")
    private var table: JobTable
    private var runs: [String: Run] = [:]
    private var isStopped = false

    private static var now: Int { time(nil) }
    private static let interruptionTime: Duration = .seconds(CommandProcess.graceSeconds + 2)

    init(directory: String, cluster: ClusterAccess, logger: Logger) {
        // A monitor refuses to start with an unknown file at the top of its directory.
        let path = "\(directory)/maps/jobs.json"
        var stored: [Job] = []
        do { stored = try [Job](json: LocalFile.read(path, atMost: 16 << 20, what: "a list of jobs")) } catch {
            if CommandError(error).errno != ENOENT { logger.warning("\(path) cannot be read: its jobs are forgotten") }
        }
        (self.path, self.cluster, self.logger) = (path, cluster, logger)
        table = JobTable(stored: stored, now: Self.now)
    }

    func reports(for requester: Requester) -> [JobReport] { table.reports(for: requester) }

    /// Returns a job when it has ended, or when the time is over.
    func job(_ id: String, for requester: Requester, waiting time: Duration) async throws -> Job {
        let job = try table.job(id, for: requester, now: Self.now)
        guard let task = runs[id]?.task, time > .zero else { return job }
        _ = try await withTimeout(time, then: .abandon) { await task.value }
        return try table.job(id, for: requester, now: Self.now)
    }

    /// Returns the ID of the new job, which does not end with its request.
    func start(_ change: Change, for call: Call) async throws -> String {
        _ = try await cluster.monitors()
        guard !isStopped else { throw CommandError.stopping }
        let (id, place) = (String(UInt64.random(in: 1 << 60 ... .max), radix: 16), change.place(call.arguments))
        let entry = AuditEntry(
            user: call.session.user, entity: call.session.key.name.text, address: call.request.peer, pool: place?.pool,
            namespace: place?.namespace.isEmpty == false ? place?.namespace : nil,
            command: change.commandLine(call.arguments), outcome: "started")
        let job = Job(id: id, operation: change.id, start: entry, now: Self.now)
        try table.add(job)
        runs[id] = Run(
            task: Task { await end(job, with: run(job, change.words(call.arguments), as: call.session.key)) })
        return id
    }

    func cancel(_ id: String, for requester: Requester) async throws -> Job {
        guard try table.job(id, for: requester, now: Self.now).isRunning else {
            throw WebError(409, "job \(id) has ended already")
        }
        interrupt(id, by: "user '\(requester.user)'")
        return try await job(id, for: requester, waiting: Self.interruptionTime)
    }

    /// Logs the outcomes that a restart or a lost quorum has kept from the log. Returns after `stop`.
    func logOutcomes() async {
        while await Poller(every: .seconds(2)).next(), !isStopped {
            for job in table.unlogged {
                guard !isStopped, await isLogged(job.outcome(job.failure)) else { break }
                table.update(job.report.id) { $0.isLogged = true }
                try? await save()
            }
        }
    }

    func stop() async {
        isStopped = true
        for id in runs.keys { interrupt(id, by: "a stop of the dashboard") }
        let tasks = runs.values.map(\.task)
        // The caller's task may be cancelled, which would end the wait.
        _ = await Task {
            try await withTimeout(Self.interruptionTime, then: .abandon) { for task in tasks { await task.value } }
        }.result
    }

    private func interrupt(_ id: String, by cause: String) {
        runs[id]?.interruption = Job.interruption(by: cause)
        runs[id]?.process?.interrupt()
    }

    /// Returns why the command has failed.
    private func run(_ job: Job, _ words: [String], as key: Keyring.Entry) async -> CommandError? {
        let id = job.report.id, process: CommandProcess
        do {
            try await save()
            try await cluster.log(job.start)
            let monitors = try await cluster.monitors()
            if let interruption = runs[id]?.interruption { return interruption }
            process = try CommandProcess(words, as: key, at: monitors)
        } catch {
            return CommandError(errno: ETIMEDOUT, "nothing was changed: \(error)")
        }
        runs[id]?.process = process
        var failure: CommandError?
        for await state in process.states {
            table.update(id) { $0.show(state.transcript) }
            failure = state.failure
        }
        return failure.map { runs[id]?.interruption ?? $0 }
    }

    /// The log comes first, so that a user who sees the end also finds it there.
    private func end(_ job: Job, with failure: CommandError?) async {
        let isLogged = await isLogged(job.outcome(failure))
        table.update(job.report.id) {
            $0.end(with: failure, now: Self.now)
            $0.isLogged = isLogged
        }
        do { try await save() } catch { logger.warning("the end of a job cannot be recorded: \(error)") }
        runs[job.report.id] = nil
    }

    private func isLogged(_ entry: AuditEntry) async -> Bool { (try? await cluster.log(entry)) != nil }

    private func save() async throws {
        try await withCheckedThrowingContinuation { [jobs = table.stored, path] continuation in
            disk.async {
                continuation.resume(with: Result { try LocalFile.replace(jobs.json(), at: path, mode: 0o600) })
            }
        }
    }
}
