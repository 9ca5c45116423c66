import Protocol
import RADOS
import Synchronization
import Wire

/// The loop in which gateways run schedules.
extension Cluster {
    /// Runs the trash purge and snapshot schedules in every pool and namespace that this client may change, until the
    /// task is cancelled. `report` receives the failures.
    public func keepSchedules(report: @escaping @Sendable (String) -> Void) async {
        await keepSchedules(report: report, beforePurge: { _, _ in })
    }

    /// `beforePurge` gets the expired entries of a trash that is about to be purged.
    package func keepSchedules(
        report: @escaping @Sendable (String) -> Void,
        beforePurge: @escaping @Sendable (Images, [(id: String, entry: TrashEntry)]) async -> Void
    ) async {
        // Use separate loops, because removing a large image takes longer than snapshots can wait.
        async let purges: Void = forEachPoolEveryMinute("trash purges") { pool in
            for images in try await poolAndNamespaces(in: pool) {
                let failures = try await PurgeSchedules(images.store).purgeIfDue { await beforePurge(images, $0) }
                for failure in failures {
                    report("purging the trash of '\(images.store.pool.name)': \(failure)")
                }
            }
        }
        async let snapshots: Void = forEachPoolEveryMinute("snapshot schedules") { pool in
            var firstError: (any Error)?
            for images in try await poolAndNamespaces(in: pool) {
                do {
                    for failure in try await SnapshotSchedules(images).workOff() {
                        report("scheduled snapshot: \(failure)")
                    }
                } catch { firstError = firstError ?? error }
                try Task.checkCancellation()
            }
            try await reportSchedules(of: pool)
            if let firstError { throw firstError }
        }
        _ = await (purges, snapshots)
    }

    /// Looks for interrupted rollbacks once a minute, until the task is cancelled. `update` gets a line for each.
    package func watchRollbacks(update: @escaping @Sendable ([String]) -> Void) async {
        let found = Mutex<[Name: [String]]>([:])
        await forEachPoolEveryMinute("the search for interrupted rollbacks") { pool in
            var lines: [String] = []
            for images in try await poolAndNamespaces(in: pool) {
                lines += try await RollbackIndex(images.store).interrupted()
            }
            let pools = try await pools().map(\.name)
            found.withLock { found in
                found[pool] = lines
                found = found.filter { pools.contains($0.key) }
                update(pools.flatMap { found[$0] ?? [] })
            }
        }
    }

    /// The earlier name of `keepSchedules`.
    @available(*, deprecated, renamed: "keepSchedules(report:)")
    public func keepPurgeSchedules(report: @escaping @Sendable (String) -> Void) async {
        await keepSchedules(report: report)
    }

    /// Reports the state of a pool's schedules to the monitors. They warn if a schedule fails, or if no gateway runs
    /// it.
    package func reportSchedules(of pool: Name) async throws {
        var states: [ScheduleReport.State] = []
        for images in try await poolAndNamespaces(in: pool) {
            states += try await SnapshotSchedules(images).readProgressStates()
            states += try await PurgeSchedules(images.store).storedPurgeSchedules().map {
                $0.reportedState(.purge, of: images.store.poolSpecText)
            }
        }
        // Monitors of earlier releases refuse this.
        _ = try await command(
            ScheduleReport.words, arguments: ["pool": pool.text], input: ScheduleReport(states).encoded)
    }

    /// Calls `body` for every pool once a minute. Pools that this client is not allowed to access are left to other
    /// gateways.
    private func forEachPoolEveryMinute(_ job: String, _ body: @Sendable (Name) async throws -> Void) async {
        // Runs begin at full minutes, so that the duration of one does not delay the next.
        func restOfMinute() -> Duration {
            let minute = UInt64(ImageLimits.scheduleCheckSeconds)
            return .seconds(minute - UInt64(Images.systemTime().seconds) % minute)
        }
        guard (try? await Task.sleep(for: restOfMinute())) != nil else { return }
        await jobs.run(job, every: restOfMinute()) {
            var failure: RBDError?
            // After a cancellation, the connection may have ended.
            for pool in try await pools() where !Task.isCancelled {
                do { try await body(pool.name) } catch {
                    let errno = (error as? RBDError)?.errno ?? (error as? RADOSError)?.errno ?? Errno.inputOutput
                    guard ![Errno.notPermitted, Errno.accessDenied, Errno.noEntry].contains(errno) else { continue }
                    failure = failure ?? RBDError(errno: errno, "pool '\(pool.name)': \(error)")
                }
            }
            if let failure { throw failure }
        }
    }
}

/// The earlier name of `Schedule`.
@available(*, deprecated, renamed: "Schedule")
public typealias PurgeSchedule = Schedule

extension ImageLimits {
    /// The earlier name of `scheduleCheckSeconds`.
    @available(*, deprecated, renamed: "scheduleCheckSeconds")
    public static var purgeLookSeconds: Int { scheduleCheckSeconds }
}
