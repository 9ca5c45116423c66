import S3Format

/// A gateway's periodic check whether it must sweep.
package struct SweepJob {
    private let store: S3Store
    private var last: (time: ContinuousClock.Instant, failure: S3Error?, hasSwept: Bool)?

    package init(_ store: S3Store) { self.store = store }

    /// Runs the check when it is due. Throws the error of the last check, or of its sweep.
    package mutating func step(now: () -> ContinuousClock.Instant = { .now }) async throws(S3Error) {
        let period = min(S3Limits.sweepPeriod, await store.lifecycleDay / 2)
        if isDue(at: now(), period: period) {
            await store.contentTracker.retryUncertainContent()
            await store.reclaimer.reclaimForCluster()
            var (failure, hasSwept): (S3Error?, Bool) = (nil, false)
            do {
                hasSwept = try await store.sweepSchedule.claimSweepIfDue(every: period)
                if hasSwept { try await store.sweep(isForced: false) }
            } catch {
                store.report("the sweep is incomplete: \(error)")
                failure = error
            }
            last = (now(), failure, hasSwept)
        }
        if let failure = last?.failure { throw failure }
    }

    /// There are several checks in each period, so that a sweep is never long overdue. A check that has failed is
    /// repeated sooner, so that health does not report an outage that is over.
    private func isDue(at now: ContinuousClock.Instant, period: UInt64) -> Bool {
        guard let last else { return true }
        let isRetry = last.failure != nil && !last.hasSwept
        return now - last.time >= .milliseconds(period / (isRetry ? 40 : 4))
    }
}
