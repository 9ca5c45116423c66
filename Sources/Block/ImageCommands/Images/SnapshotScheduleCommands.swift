import ArgumentParser
import ClusterMap
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd snap schedule …`.
struct SnapshotScheduleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule", abstract: "Schedules that take snapshots, and remove old ones.",
        discussion: """
            A schedule is for all images of a pool or namespace, for an image, or for a group. Every running `nacre \
            nbd` whose key may change the pool checks the schedules each minute, and one of them does what is due. \
            Snapshots are named by the time at which they were due, in UTC, such as auto-2026-12-22-1400.
            """,
        subcommands: [Add.self, List.self, Remove.self, Status.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Take snapshots on a schedule, and remove old ones.")
        @Argument(help: "How often: minutes, hours, days or weeks, as in 30m, 12h, 1d or 1w.") var interval: String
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
        @OptionGroup var target: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (schedule, keep, scope) = (
                try Schedule(typed: interval, startTime), try Retention(typed: keep), try target.named
            )
            try await clientOptions.rbd { cluster in
                try await cluster.changeSchedules(in: scope.poolSpec) { images in
                    let schedules = SnapshotSchedules(images)
                    let count = try await schedules.imageCount(for: scope.subject)
                    let (most, limit) = (count * keep.most, MapLimits.snapshots)
                    guard most <= limit else {
                        throw CommandError(
                            errno: ENOSPC,
                            """
                            \(count) images would keep \(most) snapshots, and a pool's limit is \(limit): keep fewer \
                            of each
                            """
                        )
                    }
                    try await schedules.add(schedule, keeping: keep, for: scope.subject)
                    let next = Layout.time(schedule.next(after: UInt64(Images.systemTime().seconds)))
                    clientOptions.output.printMessage(
                        "\(scope): every \(schedule.intervalText) from \(next) on; \(count) images keep up to "
                            + "\(most) of the \(limit) snapshots that a pool allows")
                }
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show schedules: all unless something is named.", aliases: ["list"])
        @OptionGroup var target: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let scope = try target.scope
            try await clientOptions.rbd { cluster in
                let rows = try await cluster.snapshotSchedules(of: scope).map { Row($0.scope, $0.schedule) }
                clientOptions.output.show(rows, as: XMLNames("schedules", "schedule")) { rows in
                    Layout.table(
                        ["FOR", "EVERY", "KEEP"].map { ($0, .left) }, rows.map { [$0.label, $0.every, $0.keep] })
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a schedule; the snapshots that it has made stay.", aliases: ["remove"])
        @OptionGroup var target: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let scope = try target.named
            try await clientOptions.rbd { cluster in
                try await cluster.changeSchedules(in: scope.poolSpec) {
                    try await SnapshotSchedules($0).remove(for: scope.subject)
                }
                clientOptions.output.printMessage("\(scope): the snapshots that the schedule has made stay")
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show the last and the next run of schedules, and what is kept longer, and why.")
        @OptionGroup var target: ScheduleTargetOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let scope = try target.scope
            try await clientOptions.rbd { cluster in
                var rows: [StatusRow] = []
                for (scope, schedule) in try await cluster.snapshotSchedules(of: scope) {
                    let kept = try await SnapshotSchedules(try await cluster.images(in: scope.poolSpec)).kept(
                        by: schedule)
                    rows.append(StatusRow(scope, schedule, kept))
                }
                clientOptions.output.show(rows, as: XMLNames("schedules", "schedule")) { rows in
                    let titles = ["FOR", "EVERY", "KEEP", "LAST", "NEXT", "KEPT LONGER"]
                    let table = Layout.table(
                        titles.map { ($0, .left) },
                        rows.map {
                            [
                                $0.schedule.label, $0.schedule.every, $0.schedule.keep, $0.last ?? "-", $0.next,
                                $0.keptText,
                            ]
                        })
                    return table
                        + rows.filter { !$0.problem.isEmpty }.map { "\($0.schedule.label): \($0.problem)\n" }.joined()
                }
            }
        }
    }
}

extension Cluster {
    /// Changes schedules, and reports them to the monitors, which warn if no gateway runs them.
    func changeSchedules(in place: PoolSpec, _ body: (Images) async throws -> Void) async throws {
        try await body(try await images(in: place))
        // A key that is restricted to one namespace cannot report schedules, so the gateways do it.
        try? await reportSchedules(of: place.pool)
    }

    /// The schedules of the target, and of everything in it.
    fileprivate func snapshotSchedules(
        of scope: ScheduleTarget?
    ) async throws -> [(scope: ScheduleTarget, schedule: SnapshotSchedule)] {
        let isPlace = scope == nil || scope?.subject == .place
        let found = try await find(in: scope?.poolSpec, isAlone: !isPlace) { try await SnapshotSchedules($0).list() }
        return found.flatMap { place, schedules in schedules.map { (ScheduleTarget(place, $0.subject), $0) } }
            .filter { isPlace || $0.0 == scope }
    }
}

/// The options that name the target of a schedule.
package struct ScheduleTargetOptions: ParsableArguments, NamesTargets {
    package init() {}

    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?
    @Option(help: ArgumentHelp("An image, as [pool/]image.", valueName: "image-spec")) var image: String?
    @Option(help: ArgumentHelp("A group, as [pool/]group.", valueName: "group-spec")) var group: String?

    package var scope: ScheduleTarget? {
        get throws(CommandError) {
            try ScheduleTarget(pool: pool, namespace: namespace, image: image, group: group)
        }
    }

    /// The target, for commands that require one.
    package var named: ScheduleTarget {
        get throws(CommandError) {
            guard let scope = try scope else {
                throw CommandError(errno: EINVAL, "nothing is named: give --pool, --image or --group")
            }
            return scope
        }
    }

    package var targets: [String] { get throws { [try scope?.description ?? "all"] } }
}

/// The target of a schedule: a pool, a namespace, an image or a group.
package struct ScheduleTarget: Hashable, CustomStringConvertible {
    package var poolSpec: PoolSpec
    package var subject: SnapshotSchedule.Subject

    /// Nil if nothing is named. Throws EINVAL if both an image and a group are named.
    init?(pool: Name?, namespace: Name?, image: String?, group: String?) throws(CommandError) {
        switch (image, group) {
        case (nil, nil):
            guard pool != nil || namespace != nil else { return nil }
            (poolSpec, subject) = (try PoolSpec(option: pool, namespace: namespace), .place)
        case (let image?, nil):
            let spec = try Self.spec(image, pool, namespace)
            (poolSpec, subject) = (spec.place, .image(spec.image))
        case (nil, let group?):
            let spec = try Self.spec(group, pool, namespace)
            (poolSpec, subject) = (spec.place, .group(spec.image))
        case (_?, _?): throw CommandError(errno: EINVAL, "an image and a group are named: give one of them")
        }
    }

    package init(_ place: PoolSpec, _ subject: SnapshotSchedule.Subject) {
        (self.poolSpec, self.subject) = (place, subject)
    }

    private static func spec(_ name: String, _ pool: Name?, _ namespace: Name?) throws(CommandError) -> ImageSpec {
        let spec = try ImageSpec(spec: nil, pool: pool, namespace: namespace, image: name)
        guard spec.snapshot == nil else {
            throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: give an image, a group or a pool")
        }
        return spec
    }

    package var description: String {
        switch subject {
        case .place: poolSpec.description
        case .image(let name), .group(let name): "\(poolSpec)/\(name)"
        }
    }

    /// A table label that distinguishes a group from an image of the same name.
    package var label: String { if case .group = subject { "group \(self)" } else { description } }
}

extension Retention {
    /// Parses a retention policy. Throws EINVAL.
    package init(typed text: String) throws(CommandError) {
        do throws(RBDError) { try self.init(parsing: text) } catch { throw CommandError(error) }
    }
}

/// A line of `rbd snap schedule ls`.
private struct Row: Report {
    var pool: Name
    /// Empty for the default namespace.
    var namespace: Name
    /// The target, unless it is the whole pool or namespace.
    var image: Name?
    var group: Name?
    /// `1d`, `12h` or `30m`.
    var interval: String
    /// A time of day; empty if none was given.
    var startTime: String
    /// The retention policy, such as `24h,7d,4w`.
    var keep: String

    init(_ scope: ScheduleTarget, _ schedule: SnapshotSchedule) {
        (pool, namespace) = (scope.poolSpec.pool, scope.poolSpec.namespace)
        switch scope.subject {
        case .place: break
        case .image(let name): image = name
        case .group(let name): group = name
        }
        (interval, startTime) = (schedule.schedule.intervalText, schedule.schedule.startText)
        keep = schedule.keep.description
    }

    var label: String {
        let place = PoolSpec(pool: pool, namespace: namespace)
        let subject: SnapshotSchedule.Subject = image.map { .image($0) } ?? group.map { .group($0) } ?? .place
        return ScheduleTarget(place, subject).label
    }

    var every: String { startTime.isEmpty ? interval : "\(interval) from \(startTime)" }
}

/// A line of `rbd snap schedule status`.
private struct StatusRow: Report {
    var schedule: Row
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

    init(_ scope: ScheduleTarget, _ schedule: SnapshotSchedule, _ kept: [SnapshotNeed: Int]) {
        self.schedule = Row(scope, schedule)
        (last, next) = (schedule.last.map { Layout.time($0) }, Layout.time(schedule.next))
        (protected, cloned, read) = (kept[.isProtected] ?? 0, kept[.hasClones] ?? 0, kept[.isRead] ?? 0)
        problem = schedule.problem
    }

    var keptText: String {
        let parts = [(protected, "protected"), (cloned, "with clones"), (read, "in use")].filter { $0.0 > 0 }
        return parts.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
    }
}
