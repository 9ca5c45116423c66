import ArgumentParser
import ClusterMap
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd snap schedule …`.
struct SnapshotScheduleCommand: ScheduleCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule", abstract: "Schedules that take snapshots, and remove old ones.",
        discussion: """
            A schedule is for all images of a pool or namespace, for an image, or for a group. Every running `nacre \
            nbd` whose key may change the pool checks the schedules each minute, and one of them does what is due. \
            Snapshots are named by the time at which they were due, in UTC, such as auto-2026-12-22-1400.
            """,
        subcommands: subcommands)

    struct Add: AddScheduleCommand {
        static let abstract = "Take snapshots on a schedule, and remove old ones."
        @Argument(help: .scheduleInterval) var interval: String
        @Argument(
            help: "A time of day at which one of the snapshots is taken, as in 14:00 (UTC) or 14:00:00-05:00.")
        var startTime: String?
        @Option(
            help: ArgumentHelp(
                """
                What is kept: 24h,7d,4w,12m,2y keeps the newest of each of the last 24 hours, 7 days, 4 weeks, 12 \
                months and 2 years that have one. A number alone keeps so many of the newest.
                """, valueName: "periods"))
        var keep: String
        @Flag(help: "Replace the present schedule, if there is one.") var replace = false
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> (Schedule, Retention, ScheduleTarget) {
            try (schedule, Retention(typed: keep), target.requiredScope)
        }

        func run(_ request: (Schedule, Retention, ScheduleTarget), in cluster: Cluster) async throws {
            let (schedule, keep, scope) = request
            let planner = try await ImagePlanner("rbd snap schedule add", in: scope.poolSpec, of: cluster)
            let count = try await SnapshotSchedules(planner.images).imageCount(for: scope.subject)
            let (most, limit) = (count * keep.most, MapLimits.snapshots)
            guard most <= limit else {
                throw CommandError(
                    errno: ENOSPC,
                    "\(count) images would keep \(most) snapshots, and a pool's limit is \(limit): keep fewer of each")
            }
            let plan = try await planner.plan(keeping: keep, of: scope.subject, isReplacing: replace)
            try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                try await cluster.changeSchedules(in: scope.poolSpec) {
                    try await SnapshotSchedules($0).add(schedule, keeping: keep, for: scope.subject, replacing: replace)
                }
                let next = TextFormat.time(schedule.next(after: UInt64(Images.systemTime().seconds)))
                clientOptions.output.printMessage(
                    "\(scope): every \(schedule.intervalText) from \(next) on; \(count) images keep up to "
                        + "\(most) of the \(limit) snapshots that a pool allows")
            }
        }
    }

    struct List: ListSchedulesCommand {
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            let rows = try await cluster.snapshotSchedules(of: scope).map { ScheduleRow($0.scope, $0.schedule) }
            showTable(rows, titles: ["FOR", "EVERY", "KEEP"], cells: \.cells)
        }
    }

    struct Remove: RemoveScheduleCommand {
        static let abstract = "Remove a schedule; the snapshots that it has made stay."
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> ScheduleTarget { try target.requiredScope }

        func run(_ scope: ScheduleTarget, in cluster: Cluster) async throws {
            try await cluster.changeSchedules(in: scope.poolSpec) {
                try await SnapshotSchedules($0).remove(for: scope.subject)
            }
            clientOptions.output.printMessage("\(scope): the snapshots that the schedule has made stay")
        }
    }

    struct Status: ScheduleStatusCommand {
        static let abstract = "Show the last and the next run of schedules, and what is kept longer, and why."
        @OptionGroup var target: GroupScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            var rows: [SnapshotScheduleStatus] = []
            for (scope, schedule) in try await cluster.snapshotSchedules(of: scope) {
                let kept = try await SnapshotSchedules(try await cluster.images(in: scope.poolSpec)).kept(
                    by: schedule)
                rows.append(SnapshotScheduleStatus(scope, schedule, kept))
            }
            let problems = rows.filter { !$0.problem.isEmpty }.map { "\($0.schedule.label): \($0.problem)" }
            showTable(rows, titles: ["FOR", "EVERY", "KEEP", "LAST", "NEXT", "KEPT LONGER"], problems: problems) {
                $0.schedule.cells + [$0.last ?? "-", $0.next, $0.keptText]
            }
        }
    }
}

extension Cluster {
    /// The schedules of the target, and of everything in it.
    fileprivate func snapshotSchedules(
        of scope: ScheduleTarget?
    ) async throws -> [(scope: ScheduleTarget, schedule: SnapshotSchedule)] {
        let isPool = scope == nil || scope?.subject == .place
        let found = try await collectPerNamespace(in: scope?.poolSpec, isAlone: !isPool) {
            try await SnapshotSchedules($0).list()
        }
        return found.flatMap { poolSpec, schedules in schedules.map { (ScheduleTarget(poolSpec, $0.subject), $0) } }
            .filter { isPool || $0.0 == scope }
    }
}

extension ScheduleRow {
    fileprivate init(_ scope: ScheduleTarget, _ schedule: SnapshotSchedule) {
        self.init(scope, schedule.schedule, keep: schedule.keep.description)
    }
}

/// A line of `rbd snap schedule status`.
package struct SnapshotScheduleStatus: Report, Sendable {
    var schedule: ScheduleRow
    /// The time of the last run; nil before the first.
    var last: String?
    /// The time of the next run, or of an incomplete one.
    var next: String
    /// Snapshots that are kept because they are protected, have clones, or are being read.
    var protected: Int
    var cloned: Int
    var read: Int
    /// Why the last attempt did not complete; empty if it did.
    var problem: String

    package init(_ scope: ScheduleTarget, _ schedule: SnapshotSchedule, _ kept: [SnapshotNeed: Int]) {
        self.schedule = ScheduleRow(scope, schedule)
        (last, next) = (schedule.last.map { TextFormat.time($0) }, TextFormat.time(schedule.next))
        (protected, cloned, read) = (kept[.isProtected] ?? 0, kept[.hasClones] ?? 0, kept[.isRead] ?? 0)
        problem = schedule.problem
    }

    var keptText: String {
        let parts = [(protected, "protected"), (cloned, "with clones"), (read, "in use")].filter { $0.0 > 0 }
        return parts.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
    }
}
