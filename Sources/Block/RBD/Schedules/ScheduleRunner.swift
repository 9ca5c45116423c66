import Protocol
import RADOS
import Storage
import Wire

/// Executes the due runs of stored schedules. It claims a run in the schedule's `ScheduleProgress`, and renews the
/// claim while the run lasts.
package struct ScheduleRunner: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Executes a schedule's due run unless another client is doing so (`ScheduleProgress`), and returns the failures. `work`
    /// gets the run's scheduled time, and the current time as confirmed by the cluster.
    package func executeDueRun(
        _ stored: StoredSchedule, _ work: @escaping @Sendable (UInt64, Timestamp) async -> JobResult
    ) async throws(RBDError) -> [RBDError] {
        let began = store.now()
        guard let scheduledTime = stored.record.due(stored.schedule, at: UInt64(began.seconds)) else { return [] }
        do throws(RADOSError) { try await (store.pool as? any ClusterClock)?.confirm(UInt64(began.seconds)) } catch {
            return [
                RBDError(
                    errno: error.errno, "no schedule of '\(store.poolSpecText)' is run here: \(error.description)")
            ]
        }
        let worker: UInt64
        do { worker = try await store.pool.client() } catch {
            throw RBDError(error, "the schedules of '\(store.pool.name)'")
        }
        var stored = stored
        var record = stored.record
        record.work(on: scheduledTime, by: worker, at: UInt64(store.now().seconds))
        guard try await compareAndSwapProgress(&stored, with: record) else { return [] }
        let result = await withTaskGroup(of: JobResult?.self) { tasks in
            tasks.addTask { await work(scheduledTime, began) }
            tasks.addTask { await Self.waitForHeartbeat() }
            while let event = await tasks.next() {
                if let result = event {
                    tasks.cancelAll()
                    return result
                }
                guard !Task.isCancelled else { continue }
                record.work(on: scheduledTime, by: worker, at: UInt64(store.now().seconds))
                // If another client has taken over the run, both produce the same result.
                _ = try? await compareAndSwapProgress(&stored, with: record)
                tasks.addTask { await Self.waitForHeartbeat() }
            }
            return JobResult()
        }
        // A cancelled run leaves the rest to another client.
        guard !Task.isCancelled else { return result.failures }
        record.end(
            at: UInt64(store.now().seconds),
            failing: result.needsRetry ? result.failures.first?.description ?? "" : nil)
        _ = try await compareAndSwapProgress(&stored, with: record)
        return result.failures
    }

    private static func waitForHeartbeat() async -> JobResult? {
        try? await Task.sleep(for: .seconds(ImageLimits.scheduleHeartbeatSeconds))
        return nil
    }

    /// Stores the new progress record. Returns false if the schedule was removed, or another client has started the
    /// run.
    private func compareAndSwapProgress(_ stored: inout StoredSchedule, with record: ScheduleProgress)
        async throws(RBDError) -> Bool
    {
        let value = stored.encodedValue(with: record)
        let steps: [ObjectOperation] = .swap(stored.key, from: stored.value, to: value)
        guard try await store.performGuarded(steps, on: stored.object, "") else { return false }
        stored.value = value
        return true
    }
}
