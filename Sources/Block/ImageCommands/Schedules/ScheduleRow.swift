import CommandSupport
import RBD
import Reports
import Wire

/// A schedule with a retention policy, as `ls` and `status` show it for snapshots and backups.
package struct ScheduleRow: Report, Sendable {
    var pool: Name
    /// Empty for the default namespace.
    var namespace: Name
    /// Both are nil if the schedule covers the whole pool or namespace.
    var image: Name?
    var group: Name?
    /// The backup target; nil for snapshots.
    package var target: String?
    /// `1d`, `12h` or `30m`.
    package var interval: String
    /// A time of day; empty if none was given.
    var startTime: String
    /// The retention policy, such as `24h,7d,4w`.
    var keep: String
    package var keepRemovedSeconds: UInt64?
    package var verifySeconds: UInt64?

    package init(_ scope: ScheduleTarget, _ schedule: Schedule, keep: String) {
        (pool, namespace) = (scope.poolSpec.pool, scope.poolSpec.namespace)
        (interval, startTime, self.keep) = (schedule.intervalText, schedule.startText, keep)
        if case .image(let name) = scope.subject { image = name }
        if case .group(let name) = scope.subject { group = name }
    }

    var label: String {
        let subject: SnapshotSchedule.Subject = image.map { .image($0) } ?? group.map { .group($0) } ?? .place
        return ScheduleTarget(PoolSpec(pool: pool, namespace: namespace), subject).label
    }

    /// The columns FOR, TO (only for backups), EVERY and KEEP.
    package var cells: [String] {
        [label, target, startTime.isEmpty ? interval : "\(interval) from \(startTime)", keep].compactMap { $0 }
    }
}

/// All schedules of one target, in the format of Ceph's `ls --recursive` for trash purges and mirror snapshots.
struct ScheduleListRow: Report {
    var pool: Name
    /// Empty for the default namespace.
    var namespace: Name
    /// `-` for all images; nil for trash purges.
    var image: Name?
    var items: [ScheduleItem]

    init(_ poolSpec: PoolSpec, image: Name? = nil, _ schedules: [Schedule]) {
        (pool, namespace, self.image) = (poolSpec.pool, poolSpec.namespace, image)
        items = schedules.map(ScheduleItem.init)
    }

    var cells: [String] {
        [pool, namespace, image].compactMap { $0?.text } + [items.map(\.text).joined(separator: ", ")]
    }
}

/// One schedule in a `ScheduleListRow`.
struct ScheduleItem: Report {
    /// `1d`, `12h` or `30m`.
    var interval: String
    /// A time of day; empty if none was given.
    var startTime: String

    init(_ schedule: Schedule) { (interval, startTime) = (schedule.intervalText, schedule.startText) }

    var text: String { "every \(interval)" + (startTime.isEmpty ? "" : " starting at \(startTime)") }
}

extension ScheduleSubcommand {
    /// Prints the rows in the requested format. Plain text is a table, followed by one line for each problem.
    package func showTable<Row: Report>(
        _ rows: [Row], as names: XMLNames = .schedules, titles: [String], problems: [String] = [],
        cells: (Row) -> [String]
    ) {
        clientOptions.output.show(rows, as: names) { rows in
            TextFormat.table(titles.map { ($0, .left) }, rows.map(cells)) + problems.map { $0 + "\n" }.joined()
        }
    }
}

extension XMLNames {
    package static var schedules: XMLNames { XMLNames("schedules", "schedule") }
}
