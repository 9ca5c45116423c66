import Protocol
import Wire

/// The progress of a schedule, and the client that is executing its current run.
///
/// All gateways poll the schedule, and one of them claims the due run. It sends heartbeats while it works. If they
/// stop, another gateway repeats the run. So no run is skipped, and every run must be idempotent. If all gateways have
/// missed several runs, only the newest is executed.
package struct ScheduleProgress: Hashable, Sendable, WireRecord {
    /// The time up to which all runs are done, in seconds since 1970.
    package var done: UInt64
    /// The scheduled time of the run that was started after `done`; 0 for none.
    package private(set) var scheduledTime: UInt64 = 0
    /// The client that executes that run; 0 once it has given up.
    package private(set) var worker: UInt64 = 0
    package private(set) var lastHeartbeat: UInt64 = 0
    /// How many times this run has failed, and the reason for the last failure. The reason may be from an earlier run.
    package private(set) var failures: UInt8 = 0
    package private(set) var problem = ""

    /// Nothing is due until the first scheduled time after `done`.
    package init(done: UInt64) { self.done = done }

    /// The scheduled time of the run that may start now.
    package func due(_ schedule: Schedule, at now: UInt64) -> UInt64? {
        let last = schedule.last(until: now)
        // A `done` time further in the future came from a wrong clock.
        guard last > done || done > now + schedule.interval else { return nil }
        // Clocks differ, so the last heartbeat may be in the future.
        let silence = lastHeartbeat > now ? lastHeartbeat - now : now - lastHeartbeat
        if worker != 0 { return silence < ImageLimits.scheduleTimeoutSeconds ? nil : last }
        // A failed run is retried only after a pause, which does not delay the next run.
        return scheduledTime == last && silence < pause ? nil : last
    }

    /// 1, 2, 4 … minutes after a failure, up to half an hour.
    private var pause: UInt64 { failures == 0 ? 0 : 60 << UInt64(min(failures - 1, 5)) }

    /// Records a heartbeat of `worker` for the run at this scheduled time.
    package mutating func work(on scheduledTime: UInt64, by worker: UInt64, at now: UInt64) {
        if scheduledTime != self.scheduledTime { failures = 0 }
        (self.scheduledTime, self.worker, lastHeartbeat) = (scheduledTime, worker, now)
    }

    /// Ends the run. If it failed with a `reason`, it is retried later.
    package mutating func end(at now: UInt64, failing reason: String?) {
        guard let reason else {
            self = ScheduleProgress(done: scheduledTime)
            return
        }
        (worker, lastHeartbeat, problem) = (0, now, String(reason.prefix(ImageLimits.scheduleErrorLength)))
        failures = failures == .max ? .max : failures + 1
    }

    // MARK: Encoding

    /// Earlier releases read and store only the first number.
    package init(fields: inout Fields<Self>) throws(WireError) {
        done = try fields.next(\.done)
        guard fields.continues(if: { $0.scheduledTime != 0 }) else { return }
        try fields.versioned("run of a schedule")
        scheduledTime = try fields.next(\.scheduledTime)
        worker = try fields.next(\.worker)
        lastHeartbeat = try fields.next(\.lastHeartbeat)
        failures = try fields.next(\.failures)
        problem = try fields.next(\.problem, atMost: ImageLimits.scheduleErrorLength * 4)
    }
}
