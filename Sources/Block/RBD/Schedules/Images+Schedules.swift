import Protocol
import RADOS
import Storage
import Wire

/// A schedule as an object of the cluster has it, with how far it is worked off.
struct StoredSchedule: Sendable {
    var schedule: Schedule
    var object: ObjectName
    var key: Bytes
    /// What its value begins with; the record of runs follows.
    var definition = Bytes.empty
    var record: RunRecord
    /// The value as it was read.
    var value: Bytes

    /// How far it is, for the monitors.
    func state(_ kind: ScheduleReport.Kind, of name: String) -> ScheduleReport.State {
        let isRun = schedule.last(until: record.done) == record.done
        // To empty a trash may take hours.
        let due = max(schedule.next(after: record.done), kind == .purge && record.worker != 0 ? record.heard : 0)
        return ScheduleReport.State(kind, of: name, done: isRun ? record.done : 0, due: due, problem: record.problem)
    }

    /// The value with another record.
    func value(with record: RunRecord) -> Bytes {
        .encoding {
            $0.writeRaw(definition)
            $0.writeRaw(record.encoded)
        }
    }
}

/// What a run has come to.
struct RunResult: Sendable {
    /// Why something could not be done.
    var failures: [RBDError] = []
    /// Whether the run is done again for what failed.
    var isRepeated = false
}

extension Images {
    /// The pool, and the namespace if there is one.
    var placeName: String { namespace.isEmpty ? pool.name.text : "\(pool.name)/\(namespace)" }

    /// Does what is due by a schedule, unless another is at it (`RunRecord`), and returns why something could not be done. `work` gets the
    /// moment that the run is for, and a time of day that the cluster has confirmed.
    func workOff(
        _ stored: StoredSchedule, _ work: @escaping @Sendable (UInt64, Timestamp) async -> RunResult
    ) async throws(RBDError) -> [RBDError] {
        let began = now()
        guard let moment = stored.record.due(stored.schedule, at: UInt64(began.seconds)) else { return [] }
        do throws(RADOSError) { try await (pool as? any ClusterClock)?.confirm(UInt64(began.seconds)) } catch {
            return [RBDError(errno: error.errno, "no schedule of '\(placeName)' is run here: \(error.description)")]
        }
        let worker: UInt64
        do { worker = try await pool.client() } catch { throw RBDError(error, "the schedules of '\(pool.name)'") }
        var stored = stored
        var record = stored.record
        record.work(on: moment, by: worker, at: UInt64(now().seconds))
        guard try await replace(&stored, with: record) else { return [] }
        let result = await withTaskGroup(of: RunResult?.self) { tasks in
            tasks.addTask { await work(moment, began) }
            tasks.addTask { await Self.passTime() }
            while let event = await tasks.next() {
                if let result = event {
                    tasks.cancelAll()
                    return result
                }
                guard !Task.isCancelled else { continue }
                record.work(on: moment, by: worker, at: UInt64(now().seconds))
                // Should another have gone on, both come to the same.
                _ = try? await replace(&stored, with: record)
                tasks.addTask { await Self.passTime() }
            }
            return RunResult()
        }
        // Whoever stops in the middle leaves the rest to another.
        guard !Task.isCancelled else { return result.failures }
        record.end(
            at: UInt64(now().seconds), failing: result.isRepeated ? result.failures.first?.description ?? "" : nil)
        _ = try await replace(&stored, with: record)
        return result.failures
    }

    private static func passTime() async -> RunResult? {
        try? await Task.sleep(for: .seconds(ImageLimits.runWordSeconds))
        return nil
    }

    /// False when the schedule was removed, or another has begun the run.
    private func replace(_ stored: inout StoredSchedule, with record: RunRecord) async throws(RBDError) -> Bool {
        let value = stored.value(with: record)
        let steps: [ObjectOperation] = [
            .compareOmap(key: stored.key, expected: stored.value), .setOmap(entries: [KeyValue(stored.key, value)]),
        ]
        guard try await performGuarded(steps, on: stored.object, "") else { return false }
        stored.value = value
        return true
    }
}
