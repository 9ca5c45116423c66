import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// What a gateway knows about the last sweep.
struct SweepRecord: Sendable {
    /// When any gateway began it, in milliseconds since 1970.
    var began: UInt64?
    /// Empty unless this gateway did it.
    var usage: [S3Store.BucketUsage] = []
}

/// Applies lifecycle rules, and scans all index shards for garbage that is due. One gateway sweeps on behalf of all.
extension S3Store {
    private static let sweepObject = ObjectName("sweep")
    private static let startTimeAttribute: Name = "begun"

    /// Sweeps periodically until the task is cancelled.
    package func keepSweeping(among jobs: PeriodicJobs) async {
        var last: (time: ContinuousClock.Instant, failure: S3Error?)?
        await jobs.run("sweep", every: .seconds(1)) {
            let period = min(S3Limits.sweepPeriod, await lifecycleDay / 2)
            // Another gateway may or may not sweep meanwhile. Each checks often enough that no sweep is long overdue.
            if last.map({ $0.time.duration(to: .now) >= .milliseconds(period / 4) }) ?? true {
                await settleUncertain()
                await reclaimForCluster()
                let failure = await sweepIfDue(every: period)
                if let failure { report("the sweep is incomplete: \(failure)") }
                last = (.now, failure)
            }
            if let failure = last?.failure { throw failure }
        }
    }

    /// Sweeps unless some gateway started a sweep recently. Returns the error, if any.
    private func sweepIfDue(every period: UInt64) async -> S3Error? {
        do throws(S3Error) {
            let what = "sweeping"
            let output = try await perform(
                [.getAttribute(name: Self.startTimeAttribute)], on: Self.sweepObject,
                unless: [Errno.noEntry, Errno.noData], what)
            let last = output.map { String($0[0]) } ?? ""
            let now = now().milliseconds
            lastSweep.withLock { if $0.began != UInt64(last) { $0 = SweepRecord(began: UInt64(last)) } }
            let began = UInt64(last) ?? 0
            guard now >= began + period || began > now + S3Limits.clockTolerance else { return nil }
            // A gateway with a wrong clock leaves the sweep to the others.
            _ = try await confirmedTime(reaching: now)
            let steps: [ObjectOperation] = [
                .tryWhenFull, .create(exclusive: false),
                .compareAttribute(name: Self.startTimeAttribute, .equal, value: .bytes(Bytes(last))),
                .setAttribute(name: Self.startTimeAttribute, value: Bytes("\(now)")),
            ]
            guard try await perform(steps, on: Self.sweepObject, unless: [Errno.canceled], what) != nil else {
                return nil
            }
            lastSweep.withLock { $0.began = now }
            try await sweep(isForced: false)
            return nil
        } catch {
            return error
        }
    }

    /// Removes all garbage that is due, and the orphans of crashed gateways. `isAll` includes data that downloads may
    /// still be reading. `isForced` applies lifecycle rules even if that was done today.
    public func sweep(isAll: Bool = false, isForced: Bool = true) async throws(S3Error) {
        var (failure, usage): (S3Error?, [BucketUsage]) = (nil, [])
        for name in try await bucketNames() {
            do throws(S3Error) {
                guard let bucket = try await findBucket(name) else { continue }
                health.setInvalidRules(try await faults(of: bucket.settings), of: name)
                try await applyLifecycle(to: bucket, isForced: isForced)
                _ = try await mergeShards(of: bucket)
                if !isForced { usage.append(try await self.usage(of: bucket).summary) }
            } catch {
                if error.code != .noSuchBucket { failure = failure ?? error }
            }
        }
        if !isForced { lastSweep.withLock { [usage] in $0.usage = usage } }
        // Removals by lifecycle rules have queued their content.
        if isForced { await collector.finish() }
        for prefix in ["bucket.", "leaf."] {
            for shardID in try await objects(prefix) {
                // An error in one shard must not stop the sweep of the others.
                do throws(S3Error) { try await sweep(shardID, isAll: isAll) } catch {
                    failure = failure ?? error
                }
            }
        }
        // Remove the replaced parts of uploads too.
        if isAll, failure == nil { try await reclaimAll(downTo: 0) }
        if let error = try await sweepInstances() ?? failure { throw error }
    }

    private func sweep(_ shardID: ObjectName, isAll: Bool) async throws(S3Error) {
        let isShard = try await collectGarbage(of: shardID, dueBefore: isAll ? .max : now().milliseconds)
        if !isShard { try await removeStray(shardID) }

    }

    /// Removes the object of a shard that never started serving, once no gateway can still be filling it.
    private func removeStray(_ shardID: ObjectName) async throws(S3Error) {
        guard let output = try await perform([.stat], on: shardID, unless: [Errno.noEntry], "sweeping") else { return }
        let modified = try decode("sweeping") { () throws(WireError) in try ObjectStatus(decoding: output[0]).modified }
        guard modified / 1_000_000 + S3Limits.strayAge < now().milliseconds else { return }
        let isStray = ObjectOperation.compareAttribute(name: IndexShardRange.attribute, .equal, value: .bytes(.empty))
        _ = try await perform(
            [.assertExists, isStray, .remove], on: shardID, unless: [Errno.noEntry, Errno.canceled], "sweeping")
    }
}
