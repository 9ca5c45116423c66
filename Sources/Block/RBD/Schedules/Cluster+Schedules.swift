import Protocol
import RADOS
import Wire

/// The loop in which gateways run schedules.
extension Cluster {
    /// Does what schedules want, in every pool and namespace that this client may change, until the task is cancelled: purges trash and
    /// takes snapshots. `report` hears of what cannot be done.
    public func keepSchedules(report: @escaping @Sendable (String) -> Void) async {
        // Each for itself: to remove a large image takes longer than snapshots can wait.
        async let purges: Void = eachMinute { pool in
            for images in try await places(in: pool) {
                for failure in (try? await images.purgeIfDue()) ?? [] {
                    report("purging the trash of '\(images.pool.name)': \(failure)")
                }
            }
        }
        async let snapshots: Void = eachMinute { pool in
            for images in try await places(in: pool) {
                for failure in (try? await SnapshotSchedules(images).workOff()) ?? [] {
                    report("scheduled snapshot: \(failure)")
                }
            }
            try await reportSchedules(of: pool)
        }
        _ = await (purges, snapshots)
    }

    /// The same as `keepSchedules`.
    @available(*, deprecated, renamed: "keepSchedules(report:)")
    public func keepPurgeSchedules(report: @escaping @Sendable (String) -> Void) async {
        await keepSchedules(report: report)
    }

    /// Tells the monitors how far the schedules of a pool are. They warn when one fails, or when nobody runs it.
    package func reportSchedules(of pool: Name) async throws {
        var states: [ScheduleReport.State] = []
        for images in try await places(in: pool) {
            states += try await SnapshotSchedules(images).states()
            states += try await images.storedPurgeSchedules().map { $0.state(.purge, of: images.placeName) }
        }
        // Monitors of earlier releases refuse this.
        _ = try await command(
            ScheduleReport.words, arguments: ["pool": pool.text], input: ScheduleReport(states).encoded)
    }

    /// Calls `body` for every pool, again and again. One that may not be looked into is another's to work for.
    private func eachMinute(_ body: @Sendable (Name) async throws -> Void) async {
        while true {
            // Until the next full minute: the work of the last one must not make the next come later.
            let minute = UInt64(ImageLimits.scheduleLookSeconds)
            do { try await Task.sleep(for: .seconds(minute - UInt64(Images.systemTime().seconds) % minute)) } catch {
                return
            }
            for pool in (try? await pools()) ?? [] { try? await body(pool.name) }
        }
    }
}

/// The earlier name of `Schedule`.
@available(*, deprecated, renamed: "Schedule")
public typealias PurgeSchedule = Schedule

extension ImageLimits {
    /// The earlier name of `scheduleLookSeconds`.
    @available(*, deprecated, renamed: "scheduleLookSeconds")
    public static var purgeLookSeconds: Int { scheduleLookSeconds }
}
