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
/// no change lacks its entry, and a restart finds every job that it has interrupted. From level 12 on, the cluster keeps
/// a record of each job, through which other hosts show it, cancel it, and end it if its host is lost.
actor JobRunner {
    private struct Run {
        let task: Task<Void, Never>
        var process: CommandProcess?
        var interruption: CommandError?
        /// The progress that the cluster knows.
        var sharedProgress = 0.0
    }

    private let path: String
    private let cluster: ClusterAccess
    private let logger: Logger
    /// Keeps the writes of the file in order.
    private let disk = DispatchQueue(label: "jobs")
    private var table: JobTable
    private var runs: [String: Run] = [:]
    private var isStopped = false
    private var lostHosts = LostHosts()

    private static var now: Int { time(nil) }
    private static let interruptionTime: Duration = .seconds(CommandProcess.graceSeconds + 2)
    private static let pollTime: Duration = .seconds(2)
    /// Each report of progress takes an epoch.
    private static let progressStep = 0.05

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

    /// Newest first.
    func all(for requester: Requester) async -> [Job] {
        let shared = await cluster.jobs().records
        return table.all(for: requester, besides: shared)
    }

    /// Returns a job when it has ended, or when the time is over.
    func job(_ id: String, for requester: Requester, waiting time: Duration) async throws -> Job {
        var job = try await find(id, for: requester)
        guard job.isRunning, time > .zero else { return job }
        if let task = runs[id]?.task {
            _ = try await withTimeout(time, then: .abandon) { await task.value }
            return try await find(id, for: requester)
        }
        let poller = Poller(every: .milliseconds(250), timeout: time)
        while job.isRunning, await poller.next() { job = try await find(id, for: requester) }
        return job
    }

    private func find(_ id: String, for requester: Requester) async throws -> Job {
        let shared = await cluster.jobs().records
        return try table.job(id, for: requester, besides: shared, now: Self.now)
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
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        var new = Job(id: id, operation: change.id, start: entry, now: time.tv_sec)
        new.nanoseconds = time.tv_nsec
        new.subject = call.arguments["image"].map { image in image + (call.arguments["snapshot"].map { "@" + $0 } ?? "")
        }
        let job = new
        try table.add(job)
        runs[id] = Run(
            task: Task { await end(job, with: run(job, change.words(call.arguments), as: call.session.key)) })
        return id
    }

    func cancel(_ id: String, for requester: Requester) async throws -> Job {
        guard try await find(id, for: requester).isRunning else { throw WebError(409, "job \(id) has ended already") }
        if runs[id] != nil {
            interrupt(id, by: "user '\(requester.user)'")
        } else if var record = await cluster.jobs().records.first(where: { $0.id == id }) {
            record.cancelledBy = requester.user
            try await cluster.report(JobUpdate(record))
        }
        return try await job(id, for: requester, waiting: Self.interruptionTime + Self.pollTime)
    }

    /// Keeps this host and the cluster in step. Returns after `stop`.
    func followCluster() async {
        while await Poller(every: Self.pollTime).next(), !isStopped {
            // A restart or a lost quorum has kept these outcomes from the log.
            for job in table.unlogged {
                guard !isStopped, await isLogged(endOf: job) else { break }
                table.update(job.report.id) { $0.isLogged = true }
                try? await save()
            }
            let (monitor, records) = await cluster.jobs()
            let running = records.filter(\.isRunning)
            for record in running where runs[record.id] != nil { await follow(record) }
            await endLostJobs(among: running.filter { table[$0.id] == nil }, seenFrom: monitor)
        }
    }

    /// Obeys another host's request to cancel a job of this one, and reports its progress.
    private func follow(_ record: JobRecord) async {
        let id = record.id
        if let user = record.cancelledBy, runs[id]?.interruption == nil { interrupt(id, by: "user '\(user)'") }
        guard let job = table[id], job.isRunning, let progress = job.report.progress,
            abs(progress - (runs[id]?.sharedProgress ?? progress)) >= Self.progressStep,
            (try? await cluster.report(JobUpdate(job.record(at: record.monitor)))) != nil
        else { return }
        runs[id]?.sharedProgress = progress
    }

    /// Ends the jobs whose host is gone. If they name this host, it has lost its list.
    private func endLostJobs(among records: [JobRecord], seenFrom own: String) async {
        let others = Set(records.map(\.monitor)).subtracting([own])
        let present = others.isEmpty ? [] : try? await cluster.presentMonitors()
        let lost = lostHosts.update(missing: present.map(others.subtracting) ?? [], now: .now)
        for record in records where record.monitor == own || lost.contains(record.monitor) {
            var job = Job(record)
            job.end(with: Job.interruption(by: "the loss of mon.\(record.monitor)"), now: Self.now)
            try? await cluster.report(JobUpdate(job.record(at: record.monitor), entry: job.outcome(job.failure)))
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
            try await cluster.log(job.start, of: job)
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
        var ended = table[job.report.id] ?? job
        ended.end(with: failure, now: Self.now)
        ended.isLogged = await isLogged(endOf: ended)
        table.update(job.report.id) { $0 = ended }
        do { try await save() } catch { logger.warning("the end of a job cannot be recorded: \(error)") }
        runs[job.report.id] = nil
    }

    private func isLogged(endOf job: Job) async -> Bool {
        (try? await cluster.log(job.outcome(job.failure), of: job)) != nil
    }

    private func save() async throws {
        try await withCheckedThrowingContinuation { [jobs = table.stored, path] continuation in
            disk.async {
                continuation.resume(with: Result { try LocalFile.replace(jobs.json(), at: path, mode: 0o600) })
            }
        }
    }
}
