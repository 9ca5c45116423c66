import ArgumentParser
import BackupScheduling
import CommandSupport
import Glibc
import ImageCommands
import RADOS
import RBD
import Reports
import Wire

/// `nacre backup schedule …`.
struct BackupScheduleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule", abstract: "Schedules that make backups, and remove old ones.",
        discussion: """
            A schedule is for all images of a pool or namespace, for an image, or for a group. Of the schedules to one \
            target, the most specific applies. The backup services of all hosts share the work. Backups are named by \
            the time at which they were due, in UTC, such as auto-2026-12-22-1400.
            """,
        subcommands: [Add.self, List.self, Remove.self, Status.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Make backups on a schedule, and remove old ones.")
        @Argument(help: "How often: minutes, hours, days or weeks, as in 30m, 12h, 1d or 1w.") var interval: String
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
        @OptionGroup var subject: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (times, keep) = (try Schedule(typed: interval, startTime), try Retention(typed: keep))
            let scope = try subject.named
            try await clientOptions.rbd { cluster in
                let images = try await cluster.images(in: scope.poolSpec)
                // A schedule that has followed its image to a new id still has the old one.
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
                // Monitors of earlier releases would drop these fields.
                if keepRemoved ?? verify != nil, let refusal = try await cluster.map().level.refusal(of: .poolBackups) {
                    throw CommandError(errno: EOPNOTSUPP, refusal)
                }
                try await ClusterConnection(cluster: cluster).silent.send(
                    "backup schedule add",
                    ["for": scope.label, "to": to, "interval": record.interval, "keep": record.keep],
                    input: record.json())
                let next = Layout.time(times.next(after: UInt64(Images.systemTime().seconds)))
                clientOptions.output.printMessage(
                    "\(scope): to \(to) every \(times.intervalText) from \(next) on; each image keeps up to "
                        + "\(keep.most) backups")
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show schedules: all unless something is named.", aliases: ["list"])
        @Option(help: ArgumentHelp("Only those to this target.", valueName: "target")) var to: String?
        @OptionGroup var subject: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let scope = try subject.scope
            try await clientOptions.rbd { cluster in
                let rows = try await cluster.backupSchedules(of: scope, to: to).map { Row($0.scope, $0.schedule) }
                clientOptions.output.show(rows, as: XMLNames("schedules", "schedule")) { rows in
                    Layout.table(
                        (Row.titles + ["KEEP REMOVED", "VERIFY"]).map { ($0, .left) },
                        rows.map { row in
                            row.cells
                                + [row.keepRemovedSeconds, row.verifySeconds].map { $0.map(Layout.duration) ?? "-" }
                        })
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a schedule; the backups that it has made stay.", aliases: ["remove"])
        @Option(help: ArgumentHelp("Its target, if there are schedules to several.", valueName: "target"))
        var to: String?
        @OptionGroup var subject: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let scope = try subject.named
            try await clientOptions.rbd { cluster in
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
                    try await schedule.forgetProgress()
                }
                clientOptions.output.printMessage("\(scope): the backups that the schedule has made stay")
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show the last and the next run of schedules, and what has failed.")
        @Option(help: ArgumentHelp("Only those to this target.", valueName: "target")) var to: String?
        @OptionGroup var subject: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let scope = try subject.scope
            try await clientOptions.rbd { cluster in
                var rows: [StatusRow] = []
                for (scope, schedule) in try await cluster.backupSchedules(of: scope, to: to) {
                    rows.append(try await StatusRow(scope, schedule))
                }
                clientOptions.output.show(rows, as: XMLNames("schedules", "schedule")) { rows in
                    let titles = Row.titles + ["LAST", "NEXT", "STATE"]
                    return Layout.table(
                        titles.map { ($0, .left) },
                        rows.map { $0.schedule.cells + [$0.last ?? "-", $0.next, $0.state] })
                        + rows.flatMap(\.problems).map { Text.clean($0) + "\n" }.joined()
                }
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
    fileprivate func backupSchedules(
        of scope: ScheduleTarget?, to target: String?
    ) async throws -> [(scope: ScheduleTarget, schedule: BackupSchedule)] {
        if let scope { _ = try await pool(named: scope.poolSpec.pool) }
        let all = try await backupScheduleRecords()
        var found: [(scope: ScheduleTarget, schedule: BackupSchedule)] = []
        for record in all where record.target == target ?? record.target {
            if let place = scope?.poolSpec {
                guard place.pool == record.pool, place.namespace.isEmpty || place.namespace == record.namespace
                else { continue }
            }
            let schedule = try await backupSchedule(record, among: all), name = try await schedule.subjectName()
            let subject: SnapshotSchedule.Subject =
                record.subject.map { $0.isGroup ? .group(name ?? $0.name) : .image(name ?? $0.name) } ?? .place
            let own = ScheduleTarget(schedule.place, subject)
            if scope == nil || scope?.subject == .place || scope == own { found.append((own, schedule)) }
        }
        return found.sorted {
            ($0.scope.description, $0.schedule.record.target) < ($1.scope.description, $1.schedule.record.target)
        }
    }
}

/// A line of `backup schedule ls`.
private struct Row: Report {
    var pool: Name
    /// Empty for the default namespace.
    var namespace: Name
    /// What the schedule is for, unless it is the whole pool or namespace.
    var image: Name?
    var group: Name?
    var target: String
    var interval: String
    /// A time of day; empty if none was given.
    var startTime: String
    var keep: String
    var keepRemovedSeconds: UInt64?
    var verifySeconds: UInt64?

    static let titles = ["FOR", "TO", "EVERY", "KEEP"]

    init(_ scope: ScheduleTarget, _ schedule: BackupSchedule) {
        (pool, namespace, target) = (scope.poolSpec.pool, scope.poolSpec.namespace, schedule.record.target)
        if case .image(let name) = scope.subject { image = name }
        if case .group(let name) = scope.subject { group = name }
        (interval, startTime, keep) = (schedule.record.interval, schedule.times.startText, schedule.record.keep)
        (keepRemovedSeconds, verifySeconds) = (schedule.record.keepRemovedSeconds, schedule.record.verifySeconds)
    }

    var cells: [String] {
        let subject: SnapshotSchedule.Subject = image.map { .image($0) } ?? group.map { .group($0) } ?? .place
        let label = ScheduleTarget(PoolSpec(pool: pool, namespace: namespace), subject).label
        return [label, target, startTime.isEmpty ? interval : "\(interval) from \(startTime)", keep]
    }
}

/// A line of `backup schedule status`.
private struct StatusRow: Report {
    var schedule: Row
    /// The time of the newest run that has completed for all images that have had one.
    var last: String?
    /// The time of the next run, or of an incomplete one.
    var next: String
    /// The numbers of images by their state. A group counts as one.
    var (done, running, waiting, failed) = (0, 0, 0, 0)
    var problems: [String] = []

    init(_ scope: ScheduleTarget, _ schedule: BackupSchedule) async throws {
        self.schedule = Row(scope, schedule)
        let (times, now) = (schedule.times, UInt64(Images.systemTime().seconds))
        next = Layout.time(times.next(after: now))
        let jobs: [BackupJob]
        do { jobs = try await schedule.jobs() } catch let error as RBDError where error.errno == ENOENT {
            (failed, problems) = (1, ["\(scope.label) to \(schedule.record.target): \(error)"])
            return
        }
        last = jobs.compactMap(schedule.lastRun).min().map(Layout.time)
        for job in jobs {
            if job.progress.done < times.last(until: now) { next = Layout.time(times.last(until: now)) }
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
