import ArgumentParser
import BackupScheduling
import Backups
import CommandSupport
import Glibc
import ImageCommands
import RADOS
import RBD
import Reports
import Wire

/// `nacre backup schedule …`.
struct BackupScheduleCommand: ScheduleCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule", abstract: "Schedules that make backups, and remove old ones.",
        discussion: """
            A schedule is for all images of a pool or namespace, for an image, or for a group. Of the schedules to one \
            target, the most specific applies. The backup services of all hosts share the work. Backups are named by \
            the time at which they were due, in UTC, such as auto-2026-12-22-1400.
            """,
        subcommands: subcommands)

    struct Add: AddScheduleCommand {
        static let abstract = "Make backups on a schedule, and remove old ones."
        @Argument(help: .scheduleInterval) var interval: String
        @Argument(help: "A time of day at which one of the backups is due, as in 2:00 (UTC) or 14:00:00-05:00.")
        var startTime: String?
        @Option(help: ArgumentHelp("The target's name.", valueName: "target")) var to: String
        @Option(
            help: ArgumentHelp(
                """
                What is kept: 7d,4w,12m keeps the newest of each of the last 7 days, 4 weeks and 12 months that have \
                one; h and y are hours and years. A number alone keeps so many of the newest.
                """, valueName: "periods"))
        var keep: String
        @Option(
            help: ArgumentHelp(
                "For a pool: remove the backups of an image this long after it was removed, as in 90d. Default: never.",
                valueName: "interval"))
        var keepRemoved: String?
        @Option(
            help: ArgumentHelp(
                "Read and check all backups this often, as in 4w. After damage, the next backup is a full one.",
                valueName: "interval"))
        var verify: String?
        @Flag(help: "Replace the present schedule to this target, if there is one.") var replace = false
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> (Schedule, Retention, ScheduleTarget) {
            try (schedule, Retention(typed: keep), target.requiredScope)
        }

        func run(_ request: (Schedule, Retention, ScheduleTarget), in cluster: Cluster) async throws {
            let (times, keep, scope) = request
            let images = try await cluster.images(in: scope.poolSpec)
            // Reuse the subject of an existing schedule: it keeps the old image id even if the image has a new one.
            let known = try await cluster.backupSchedules(of: scope, to: to).first { $0.scope == scope }
            var record = BackupScheduleRecord(
                target: to, poolId: images.poolID.rawValue, pool: scope.poolSpec.pool,
                namespace: scope.poolSpec.namespace,
                subject: known == nil ? try await images.subject(scope.subject) : known?.schedule.record.subject,
                interval: times.intervalText, startTime: times.start == nil ? nil : times.startText,
                keep: keep.description)
            record.keepRemovedSeconds = try keepRemoved.map { try Schedule(typed: $0, nil).interval }
            record.verifySeconds = try verify.map { try Schedule(typed: $0, nil).interval }
            guard keepRemoved == nil || record.subject == nil else {
                throw CommandError(errno: EINVAL, "--keep-removed is for the schedule of a pool: leave it out")
            }
            if record.subject == nil { try await Backups.requireOwnImages(ifUsed: scope.poolSpec, in: cluster) }
            // Monitors of earlier releases would drop these fields.
            if keepRemoved ?? verify != nil, let refusal = try await cluster.map().level.refusal(of: .poolBackups) {
                throw CommandError(errno: EOPNOTSUPP, refusal)
            }
            // The monitors log the change.
            guard
                try planOptions.admits(
                    plan(record, replacing: known?.schedule.record, keep, scope), output: clientOptions.output)
            else { return }
            var arguments = ["for": scope.label, "to": to, "interval": record.interval, "keep": record.keep]
            if replace { arguments["replace"] = "true" }
            try await ClusterConnection(cluster: cluster).silent.send(
                "backup schedule add", arguments, input: record.json())
            if let old = known?.schedule, try await !cluster.backupScheduleRecords().map(\.id).contains(old.record.id) {
                try await old.removeProgress()
            }
            let next = TextFormat.time(times.next(after: UInt64(Images.systemTime().seconds)))
            clientOptions.output.printMessage(
                "\(scope): to \(to) every \(times.intervalText) from \(next) on; each image keeps up to "
                    + "\(keep.most) backups")
        }

        /// The backups are not counted, because reading a target may cost money.
        private func plan(
            _ new: BackupScheduleRecord, replacing old: BackupScheduleRecord?, _ keep: Retention,
            _ scope: ScheduleTarget
        ) -> Plan {
            let replaced = replace ? old : nil, name = Name("\(scope.label) to \(to)")
            let notes = [
                replaced.map {
                    "The present schedule runs every \($0.interval), and keeps \($0.keep). It is replaced."
                },
                "Each image keeps up to \(keep.most) of its scheduled backups, and loses the others.",
                keepRemoved.map { "The backups of a removed image are lost after \($0)." },
            ]
            let id = "\(new.poolId)/\(new.namespace)/\(new.subject?.id ?? ""):\(to)"
            let beyond = Plan.Item("backups", id: "\(id):\(new.keep)", name: name, "those beyond \(new.keep)")
            return Plan(
                "backup schedule add", targets: [Plan.Item("schedule", id: id, name: name)],
                losses: replaced?.keep ?? new.keep == new.keep ? [] : [beyond], notes: notes.compactMap(\.self))
        }
    }

    struct List: ListSchedulesCommand {
        @Option(help: ArgumentHelp("Only those to this target.", valueName: "target")) var to: String?
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            let rows = try await cluster.backupSchedules(of: scope, to: to).map { ScheduleRow($0.scope, $0.schedule) }
            showTable(rows, titles: ["FOR", "TO", "EVERY", "KEEP", "KEEP REMOVED", "VERIFY"]) { row in
                row.cells + [row.keepRemovedSeconds, row.verifySeconds].map { $0.map(TextFormat.duration) ?? "-" }
            }
        }
    }

    struct Remove: RemoveScheduleCommand {
        static let abstract = "Remove a schedule; the backups that it has made stay."
        @Option(help: ArgumentHelp("Its target, if there are schedules to several.", valueName: "target"))
        var to: String?
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> ScheduleTarget { try target.requiredScope }

        func run(_ scope: ScheduleTarget, in cluster: Cluster) async throws {
            let found = try await cluster.backupSchedules(of: scope, to: to).filter { $0.scope == scope }
            let targets = Set(found.map(\.schedule.record.target)).sorted()
            guard targets.count == 1 else {
                throw targets.isEmpty
                    ? CommandError(
                        errno: ENOENT,
                        "'\(scope)' has no schedule of its own\(to.map { " to '\($0)'" } ?? ""): see "
                            + "`nacre backup schedule ls`")
                    : CommandError(
                        errno: EINVAL,
                        "'\(scope)' has schedules to \(targets.joined(separator: ", ")): name one with --to")
            }
            for (_, schedule) in found {
                _ = try await ClusterConnection(cluster: cluster).silent.sendChange(
                    "backup schedule rm", ["id": schedule.record.id, "for": scope.label, "to": targets[0]])
                try await schedule.removeProgress()
            }
            clientOptions.output.printMessage("\(scope): the backups that the schedule has made stay")
        }
    }

    struct Status: ScheduleStatusCommand {
        static let abstract = "Show the last and the next run of schedules, and what has failed."
        @Option(help: ArgumentHelp("Only those to this target.", valueName: "target")) var to: String?
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            var rows: [BackupScheduleStatus] = []
            for (scope, schedule) in try await cluster.backupSchedules(of: scope, to: to) {
                rows.append(try await BackupScheduleStatus(scope, schedule))
            }
            let problems = rows.flatMap(\.problems).map { Text.clean($0) }
            showTable(rows, titles: ["FOR", "TO", "EVERY", "KEEP", "LAST", "NEXT", "STATE"], problems: problems) {
                $0.schedule.cells + [$0.last ?? "-", $0.next, $0.state]
            }
        }
    }
}

extension Images {
    /// Throws ENOENT if the image or group does not exist.
    fileprivate func subject(_ subject: SnapshotSchedule.Subject) async throws -> BackupScheduleRecord.Subject? {
        switch subject {
        case .place: nil
        case .image(let name): .init(isGroup: false, id: try await info(name).id, name: name)
        case .group(let name):
            .init(isGroup: true, id: try await ImageGroups(self, pool: poolID).id(of: name), name: name)
        }
    }
}

extension Cluster {
    /// The schedules of a scope and of everything in it, under the current names.
    package func backupSchedules(
        of scope: ScheduleTarget?, to target: String?
    ) async throws -> [(scope: ScheduleTarget, schedule: BackupSchedule)] {
        if let scope { _ = try await pool(named: scope.poolSpec.pool) }
        let all = try await backupScheduleRecords()
        var found: [(scope: ScheduleTarget, schedule: BackupSchedule)] = []
        for record in all where record.target == target ?? record.target {
            if let poolSpec = scope?.poolSpec {
                guard poolSpec.pool == record.pool, poolSpec.namespace.isEmpty || poolSpec.namespace == record.namespace
                else { continue }
            }
            let schedule = try await backupSchedule(record, among: all), own = try await ScheduleTarget(of: schedule)
            if scope == nil || scope?.subject == .place || scope == own { found.append((own, schedule)) }
        }
        return found.sorted {
            ($0.scope.description, $0.schedule.record.target) < ($1.scope.description, $1.schedule.record.target)
        }
    }
}

extension ScheduleTarget {
    /// What a schedule backs up, under its current name.
    package init(of schedule: BackupSchedule) async throws {
        let name = try await schedule.subjectName()
        self.init(
            schedule.poolSpec,
            schedule.record.subject.map { $0.isGroup ? .group(name ?? $0.name) : .image(name ?? $0.name) } ?? .place)
    }
}

extension ScheduleRow {
    fileprivate init(_ scope: ScheduleTarget, _ schedule: BackupSchedule) {
        self.init(scope, schedule.times, keep: schedule.record.keep)
        (target, interval) = (schedule.record.target, schedule.record.interval)
        (keepRemovedSeconds, verifySeconds) = (schedule.record.keepRemovedSeconds, schedule.record.verifySeconds)
    }
}

/// A line of `backup schedule status`.
package struct BackupScheduleStatus: Report, Sendable {
    var schedule: ScheduleRow
    /// The time of the last completed run of the image that is furthest behind. Images without a completed run are
    /// ignored.
    var last: String?
    /// The time of the next run, or of an incomplete one.
    var next: String
    /// The number of images in each state. A group counts as one.
    var (done, running, waiting, failed) = (0, 0, 0, 0)
    var problems: [String] = []

    package init(_ scope: ScheduleTarget, _ schedule: BackupSchedule) async throws {
        self.schedule = ScheduleRow(scope, schedule)
        let (times, now) = (schedule.times, UInt64(Images.systemTime().seconds))
        next = TextFormat.time(times.next(after: now))
        let jobs: [BackupJob]
        do { jobs = try await schedule.jobs() } catch let error as RBDError where error.errno == ENOENT {
            (failed, problems) = (1, ["\(scope.label) to \(schedule.record.target): \(error)"])
            return
        }
        last = jobs.compactMap(schedule.lastRun).min().map(TextFormat.time)
        for job in jobs {
            if job.progress.done < times.last(until: now) { next = TextFormat.time(times.last(until: now)) }
            if job.progress.worker != 0, !schedule.isDue(job) {
                running += 1
            } else if !job.progress.problem.isEmpty {
                failed += 1
            } else if job.progress.done < times.last(until: now) || schedule.lastRun(of: job) == nil {
                waiting += 1
            } else {
                done += 1
            }
            problems += schedule.problems(of: job).map(\.line)
        }
    }

    var state: String {
        let parts = [(done, "done"), (running, "running"), (waiting, "waiting"), (failed, "failed")].filter { $0.0 > 0 }
        return parts.isEmpty ? "no images" : parts.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
    }
}
