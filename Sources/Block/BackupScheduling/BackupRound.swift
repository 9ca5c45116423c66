import Backups
import RADOS
import RBD
import Reports
import Wire

/// One pass of a service over the due jobs of a target. It runs them one at a time.
struct BackupRound: Sendable {
    enum Event: Sendable {
        /// The target was opened, or this is why it cannot be.
        case reached(problem: String?)
        /// A job of the schedule with this id begins.
        case began(schedule: String)
        case sent(bytes: UInt64)
        case ended(isFailure: Bool)
    }

    let cluster: Cluster
    let target: String
    /// The schedules of the target.
    let records: [BackupScheduleRecord]
    let log: @Sendable (String) -> Void
    let note: @Sendable (Event) -> Void

    /// After this time, no further job begins, so that the next round sees new jobs and new settings.
    private static let duration: Duration = .seconds(60)

    /// Returns true if due jobs are left.
    func run() async -> Bool {
        // A host that cannot reach the target claims nothing, and leaves the work to the others.
        guard let backups = await open() else { return false }
        let jobs = await dueJobs(), end = ContinuousClock.now + Self.duration
        for (schedule, job) in jobs {
            guard !Task.isCancelled, .now < end else { return true }
            let failures: [RBDError]
            do {
                failures = try await schedule.workOff(job) { try await run(job, of: schedule, for: $0, backups) }
            } catch {
                failures = [error]
            }
            for failure in failures where !Task.isCancelled { log("\(job.label) to \(target): \(failure)") }
            note(.ended(isFailure: !failures.isEmpty && !Task.isCancelled))
            if !failures.isEmpty, await open() == nil { break }
        }
        return false
    }

    private func open() async -> Backups? {
        do {
            let record: BackupTargetRecord = try await cluster.report(BackupTargetRecord.fetchCommand, ["name": target])
            let opened = try await BackupTarget.open(try TargetSettings(record))
            try await opened.requireWritable()
            note(.reached(problem: nil))
            return Backups(cluster, opened)
        } catch {
            if !Task.isCancelled { note(.reached(problem: "\(error)")) }
            return nil
        }
    }

    /// Short intervals come first, then the jobs that have waited longest. The survey reports what cannot be read.
    private func dueJobs() async -> [(schedule: BackupSchedule, job: BackupJob)] {
        var due: [(schedule: BackupSchedule, job: BackupJob)] = []
        for record in records {
            guard let schedule = try? await cluster.backupSchedule(record, among: records),
                let jobs = try? await schedule.jobs(updating: true)
            else { continue }
            due += jobs.filter(schedule.isDue).map { (schedule, $0) }
        }
        return due.sorted {
            ($0.schedule.times.interval, $0.job.progress.done) < ($1.schedule.times.interval, $1.job.progress.done)
        }
    }

    /// Backs up the job's images, and prunes their backups. Returns nil if there is nothing to back up at this site.
    private func run(_ job: BackupJob, of schedule: BackupSchedule, for time: UInt64, _ backups: Backups) async throws
        -> BackupOutcome?
    {
        note(.began(schedule: schedule.record.id))
        if schedule.record.subject == nil {
            let header = try await cluster.images(in: job.spec.place).info(job.spec.image).header
            if let role = header.mirror?.role, role != .primary { return nil }
        }
        let scope: BackupScope = job.isGroup ? .group(job.spec) : .image(job.spec),
            name = schedule.backupName(for: time)
        let results = try await backups.create(scope, name: name, run: ScheduledRun(schedule: schedule.tag, time: time))
        for result in results {
            note(.sent(bytes: result.bytesSent))
            guard result.failure == nil, !result.wasDone else { continue }
            log("backed up \(result.image) to \(target) as \(name): sent \(Layout.bytes(result.bytesSent))")
        }
        guard let failure = results.compactMap(\.failure).first else {
            return try await prune(scope, of: schedule, at: time, backups)
        }
        // The target may be full of backups that are no longer kept.
        if !failure.isAway { _ = try? await prune(scope, of: schedule, at: time, backups) }
        throw failure
    }

    private func prune(_ scope: BackupScope, of schedule: BackupSchedule, at time: UInt64, _ backups: Backups)
        async throws -> BackupOutcome?
    {
        // A schedule that was removed meanwhile must prune nothing more.
        guard try await cluster.backupScheduleRecords().contains(where: { $0.id == schedule.record.id }) else {
            return nil
        }
        return outcome(of: try await backups.prune(scope, schedule: schedule.tag, keep: schedule.keep, now: time))
    }

    /// The backup is complete even if old ones could not be removed. The next run tries that again.
    private func outcome(of results: [PruneResult]) -> BackupOutcome {
        var outcome = BackupOutcome()
        for result in results {
            let label = "\(result.image) to \(target)"
            if let time = result.newest { outcome.newest.append(.init(image: result.image.description, time: time)) }
            outcome.problems += result.findings.map {
                .init($0.kind == .foreignCommit ? .backupForeignCommit : .backupDamaged, "\(label): \($0.message)")
            }
            if let failure = result.failure {
                outcome.problems.append(.init(.backupFailed, "\(label): old backups were not removed: \(failure)"))
            }
            for name in result.removed { log("removed the backup \(name) of \(result.image) from \(target)") }
        }
        return outcome
    }
}
