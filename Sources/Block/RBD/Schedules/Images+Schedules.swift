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
    func state(_ kind: ScheduleReport.Kind, of name: String) -> ScheduleReport.State {
        let isRun = schedule.last(until: record.done) == record.done
        // Emptying the trash may take hours.
        let due = max(
            schedule.next(after: record.done), kind == .purge && record.worker != 0 ? record.lastHeartbeat : 0)
        return ScheduleReport.State(kind, of: name, done: isRun ? record.done : 0, due: due, problem: record.problem)
    }

    /// The stored value with `record` as its run record.
    func value(with record: ScheduleProgress) -> Bytes {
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
    var isRepeated = false
}

extension JobResult {
    /// A run that is retried if it has a failure.
    package init(failure: RBDError?) { self.init(failures: failure.map { [$0] } ?? [], isRepeated: failure != nil) }
}

extension Images {
    /// The pool, and the namespace if there is one.
    var poolSpecText: String { namespace.isEmpty ? pool.name.text : "\(pool.name)/\(namespace)" }

    /// Executes a schedule's due run unless another client is doing so (`ScheduleProgress`), and returns the failures. `work`
    /// gets the run's scheduled time, and the current time as confirmed by the cluster.
    package func workOff(
        _ stored: StoredSchedule, _ work: @escaping @Sendable (UInt64, Timestamp) async -> JobResult
    ) async throws(RBDError) -> [RBDError] {
        let began = now()
        guard let scheduledTime = stored.record.due(stored.schedule, at: UInt64(began.seconds)) else { return [] }
        do throws(RADOSError) { try await (pool as? any ClusterClock)?.confirm(UInt64(began.seconds)) } catch {
            return [RBDError(errno: error.errno, "no schedule of '\(poolSpecText)' is run here: \(error.description)")]
        }
        let worker: UInt64
        do { worker = try await pool.client() } catch { throw RBDError(error, "the schedules of '\(pool.name)'") }
        var stored = stored
        var record = stored.record
        record.work(on: scheduledTime, by: worker, at: UInt64(now().seconds))
        guard try await replace(&stored, with: record) else { return [] }
        let result = await withTaskGroup(of: JobResult?.self) { tasks in
            tasks.addTask { await work(scheduledTime, began) }
            tasks.addTask { await Self.waitForHeartbeat() }
            while let event = await tasks.next() {
                if let result = event {
                    tasks.cancelAll()
                    return result
                }
                guard !Task.isCancelled else { continue }
                record.work(on: scheduledTime, by: worker, at: UInt64(now().seconds))
                // If another client has taken over the run, both produce the same result.
                _ = try? await replace(&stored, with: record)
                tasks.addTask { await Self.waitForHeartbeat() }
            }
            return JobResult()
        }
        // A cancelled run leaves the rest to another client.
        guard !Task.isCancelled else { return result.failures }
        record.end(
            at: UInt64(now().seconds), failing: result.isRepeated ? result.failures.first?.description ?? "" : nil)
        _ = try await replace(&stored, with: record)
        return result.failures
    }

    private static func waitForHeartbeat() async -> JobResult? {
        try? await Task.sleep(for: .seconds(ImageLimits.scheduleHeartbeatSeconds))
        return nil
    }

    /// False when the schedule was removed, or another client has started the run.
    private func replace(_ stored: inout StoredSchedule, with record: ScheduleProgress) async throws(RBDError) -> Bool {
        let value = stored.value(with: record)
        let steps: [ObjectOperation] = [
            .compareOmap(key: stored.key, expected: stored.value), .setOmap(entries: [KeyValue(stored.key, value)]),
        ]
        guard try await performGuarded(steps, on: stored.object, "") else { return false }
        stored.value = value
        return true
    }
}
