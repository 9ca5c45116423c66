import Protocol
import RADOS
import Storage
import Wire

/// A schedule as it is stored in an object, with its progress.
package struct StoredSchedule: Sendable {
    var schedule: Schedule
    var object: ObjectName
    var key: Bytes
    /// The start of the stored value, before the run record.
    var definition = Bytes.empty
    package var record: ScheduleProgress
    /// The value as it was read.
    var value: Bytes

    /// The schedule's progress, for the monitors.
    func reportedState(_ kind: ScheduleReport.Kind, of name: String) -> ScheduleReport.State {
        let isRun = schedule.last(until: record.done) == record.done
        // Emptying the trash may take hours.
        let due = max(
            schedule.next(after: record.done), kind == .purge && record.worker != 0 ? record.lastHeartbeat : 0)
        return ScheduleReport.State(kind, of: name, done: isRun ? record.done : 0, due: due, problem: record.problem)
    }

    /// The stored value with `record` as its run record.
    func encodedValue(with record: ScheduleProgress) -> Bytes {
        .encoding {
            $0.writeRaw(definition)
            $0.writeRaw(record.encoded)
        }
    }
}

extension StoredSchedule {
    /// The progress of a schedule that is defined elsewhere. The entry's value is a `ScheduleProgress` alone.
    package init(_ schedule: Schedule, progress entry: KeyValue, in object: ObjectName) throws(WireError) {
        var reader = ByteReader(entry.value)
        self.init(
            schedule: schedule, object: object, key: entry.key, record: try ScheduleProgress(from: &reader),
            value: entry.value)
    }
}

/// The result of a run.
package struct JobResult: Sendable {
    var failures: [RBDError] = []
    /// Whether the run must be retried because of its failures.
    var needsRetry = false
}

extension JobResult {
    /// A run that is retried if it has a failure.
    package init(failure: RBDError?) { self.init(failures: failure.map { [$0] } ?? [], needsRetry: failure != nil) }
}
