import Backups
import RADOS
import RBD
import Reports
import Wire

/// One pass of a service over the due jobs of a target. It runs them one at a time.
struct BackupPass: Sendable {
    enum Event: Sendable {
        /// The result of opening the target. `problem` is nil on success.
        case targetOpened(problem: String?)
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
    let onEvent: @Sendable (Event) -> Void

    /// After this time, no further job begins, so that the next pass sees new jobs and new settings.
    private static let duration: Duration = .seconds(60)

    /// Returns true if due jobs are left.
    func run() async -> Bool {
        // If this host cannot reach the target, it claims no jobs, so that other hosts can run them.
        guard let backups = await openTarget() else { return false }
        let jobs = await dueJobs(), end = ContinuousClock.now + Self.duration
        for (schedule, job, all) in jobs {
            guard !Task.isCancelled, .now < end else { return true }
            let failures: [RBDError]
            do {
                failures = try await schedule.runIfDue(job) {
                    try await run(job, among: all, of: schedule, for: $0, backups)
                }
            } catch {
                failures = [error]
            }
            for failure in failures where !Task.isCancelled { log("\(job.label) to \(target): \(failure)") }
            onEvent(.ended(isFailure: !failures.isEmpty && !Task.isCancelled))
            if !failures.isEmpty, await openTarget() == nil { return false }
        }
        for schedule in Dictionary(jobs.map { ($0.schedule.record.id, $0.schedule) }, uniquingKeysWith: { $1 }).values {
            do {
                try await prunePreviousRun(of: schedule, backups)
                try await expireRemovedImages(of: schedule, backups)
            } catch {
                if !Task.isCancelled { log("old backups stay at \(target): \(error)") }
            }
        }
        return false
    }

    /// Once a pool's run is complete, prunes the previous run, which the jobs had to keep until now.
    private func prunePreviousRun(of schedule: BackupSchedule, _ backups: Backups) async throws {
        let jobs = try await schedule.jobs()
        guard jobs.count > 1, let time = jobs.compactMap(schedule.lastRun).max(),
            jobs.allSatisfy({ $0.progress.done >= time })
        else { return }
        for job in jobs where try await !isNonPrimary(job) {
            _ = try await prune(job.scope, of: schedule, at: time, sparing: time, backups)
        }
    }

    private func expireRemovedImages(of schedule: BackupSchedule, _ backups: Backups) async throws {
        guard let retention = schedule.record.keepRemovedSeconds else { return }
        let removed = try await backups.backupsOfRemovedImages(
            in: schedule.poolSpec, except: schedule.otherNamespaces, schedule: schedule.tag, keep: schedule.keep)
        let (times, now) = (
            try await schedule.updateRemovalTimes(of: Set(removed.keys)), UInt64(Images.systemTime().seconds)
        )
        for (id, catalog) in removed {
            // A copy of this cluster may still back up the image. So count the retention from the removal or the newest
            // backup, whichever is later.
            let last = catalog.backups.map(\.head.time).reduce(times[id] ?? now, max)
            guard last + retention <= now, catalog.backups.allSatisfy({ $0.head.lockedUntil ?? 0 <= now }) else {
                continue
            }
            guard try await exists(schedule) else { return }
            _ = try await backups.remove(catalog)
            for backup in catalog.backups { log("removed \(backup) from \(target), because its image is gone") }
        }
    }

    private func openTarget() async -> Backups? {
        do {
            let record: BackupTargetRecord = try await cluster.fetchReport(
                BackupTargetRecord.fetchCommand, ["name": target])
            let opened = try await BackupTarget.open(try TargetSettings(record))
            try await opened.requireWritable()
            onEvent(.targetOpened(problem: nil))
            return Backups(cluster, opened, onWait: log)
        } catch {
            if !Task.isCancelled { onEvent(.targetOpened(problem: "\(error)")) }
            return nil
        }
    }

    /// Short intervals come first, then the jobs that have waited longest. Unreadable schedules are skipped here, and
    /// reported by the status scan.
    private func dueJobs() async -> [(schedule: BackupSchedule, job: BackupJob, all: [BackupJob])] {
        var due: [(schedule: BackupSchedule, job: BackupJob, all: [BackupJob])] = []
        for record in records {
            guard let schedule = try? await cluster.backupSchedule(record, among: records),
                let jobs = try? await schedule.jobs(updating: true)
            else { continue }
            guard jobs.contains(where: schedule.isDue) else { continue }
            var own: [BackupJob] = []
            for job in jobs where (try? await isNonPrimary(job)) != true { own.append(job) }
            due += jobs.filter(schedule.isDue).map { (schedule, $0, own) }
        }
        return due.sorted {
            ($0.schedule.times.interval, $0.job.progress.done) < ($1.schedule.times.interval, $1.job.progress.done)
        }
    }

    /// Backs up the job's images, and prunes their backups. Returns nil if there is nothing to back up at this site.
    private func run(
        _ job: BackupJob, among all: [BackupJob], of schedule: BackupSchedule, for time: UInt64, _ backups: Backups
    ) async throws -> BackupOutcome? {
        onEvent(.began(schedule: schedule.record.id))
        guard try await !isNonPrimary(job) else { return nil }
        try await schedule.requireCurrent(job)
        let scope = job.scope, name = schedule.backupName(for: time)
        let check = try await verifyIfDue(job, scope, of: schedule, at: time, backups)
        // Images that were created after the scheduled time are not part of the run.
        let count = all.filter { $0.progress.done <= time }.reduce(0) { $0 + $1.imageCount }
        let results = try await backups.create(
            scope, name: name, run: ScheduledRun(schedule: schedule.tag, time: time), isFull: check.isInherited,
            pool: schedule.record.subject == nil ? .init(name: Name(schedule.poolSpec.description), images: count) : nil
        )
        for result in results {
            onEvent(.sent(bytes: result.bytesSent))
            guard result.failure == nil, !result.alreadyExisted else { continue }
            log("backed up \(result.image) to \(target) as \(name): sent \(TextFormat.bytes(result.bytesSent))")
        }
        try await schedule.requireCurrent(job)
        // Keep the pool's last complete run until a newer run is complete.
        let complete = all.filter { $0.key != job.key }.map(\.progress.done).min()
        guard let failure = results.compactMap(\.failure).first else {
            var outcome = try await prune(scope, of: schedule, at: time, sparing: complete, backups)
            outcome?.verified = check.verified
            outcome?.problems += check.failures.map { .init(.backupDamaged, "\(job.label) to \(target): \($0)") }
            return outcome
        }
        // Prune even after a failure, because expired backups may have filled the target.
        if !failure.isUnavailable { _ = try? await prune(scope, of: schedule, at: time, sparing: complete, backups) }
        throw failure
    }

    /// True if all images of the job are non-primary copies in a mirror.
    private func isNonPrimary(_ job: BackupJob) async throws -> Bool {
        let images = try await cluster.images(in: job.spec.place), groups = ImageGroups(images, pool: images.poolID)
        let names = job.isGroup ? try await groups.images(of: job.spec.image) : [job.spec.image]
        for name in names where try await images.info(name).header.mirror?.role ?? .primary == .primary { return false }
        return !names.isEmpty
    }

    /// Verifies the job's backups if that is due. After damage is found, every run verifies them until the damaged
    /// backups are gone.
    private func verifyIfDue(
        _ job: BackupJob, _ scope: BackupScope, of schedule: BackupSchedule, at time: UInt64, _ backups: Backups
    ) async throws -> (verified: UInt64?, failures: [BackupError], isInherited: Bool) {
        guard let interval = schedule.record.verifySeconds, time >= (job.outcome?.verified ?? 0) + interval else {
            return (job.outcome?.verified, [], false)
        }
        do {
            let (failures, isInherited) = try await backups.verify(scope)
            return (failures.isEmpty ? time : nil, failures, isInherited)
        } catch let error as BackupError where !error.isUnavailable {
            return (nil, [error], false)
        }
    }

    /// Whether the schedule still exists, with the same retention. Otherwise the pass must not delete any more backups.
    private func exists(_ schedule: BackupSchedule) async throws -> Bool {
        let record = schedule.record
        return try await cluster.backupScheduleRecords().contains {
            ($0.id, $0.keep, $0.keepRemovedSeconds) == (record.id, record.keep, record.keepRemovedSeconds)
        }
    }

    private func prune(
        _ scope: BackupScope, of schedule: BackupSchedule, at time: UInt64, sparing: UInt64? = nil, _ backups: Backups
    )
        async throws -> BackupOutcome?
    {
        guard try await exists(schedule) else { return nil }
        return outcome(
            of: try await backups.prune(scope, schedule: schedule.tag, keep: schedule.keep, now: time, sparing: sparing)
        )
    }

    /// Converts the results of pruning to the run's outcome. The backup counts as complete even if pruning failed, and
    /// the next run prunes again.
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
