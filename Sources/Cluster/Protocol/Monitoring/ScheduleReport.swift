import Wire

/// The progress of a pool's schedules, sent as the input file of the command `schedule report`.
package struct ScheduleReport: Hashable, Sendable, WireRecord {
    package static let words = ["schedule", "report"]

    package enum Kind: UInt8, Sendable { case snapshots, purge }

    package struct State: Hashable, Sendable, WireRecord {
        package var kind: Kind
        /// The readable name of the schedule's target.
        package var name: String
        /// The time of the last complete run, in seconds since 1970; 0 before the first.
        package var done: UInt64
        /// The oldest scheduled time whose run is not complete.
        package var due: UInt64
        /// Why the last attempt failed; empty if it did not.
        package var problem: String

        package init(_ kind: Kind, of name: String, done: UInt64, due: UInt64, problem: String) {
            (self.kind, self.name, self.done, self.due, self.problem) = (kind, name, done, due, problem)
        }

        package init(fields: inout Fields<Self>) throws(WireError) {
            kind = try fields.next(\.kind) { _ in "an unknown kind of schedule" }
            name = try fields.next(\.name, atMost: MonitorLimits.message)
            done = try fields.next(\.done)
            due = try fields.next(\.due)
            problem = try fields.next(\.problem, atMost: MonitorLimits.message)
        }
    }

    package let states: [State]

    /// The maximum number of schedules in one report.
    private static let limit = 10_000

    /// If there are too many schedules, keeps those that fail or are due first.
    package init(_ states: [State]) {
        let ordered = states.sorted { ($0.problem.isEmpty ? 1 : 0, $0.due) < ($1.problem.isEmpty ? 1 : 0, $1.due) }
        self.states = Array(ordered.prefix(Self.limit))
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("report of schedules")
        states = try fields.next(\.states, atMost: Self.limit)
    }
}
