import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Applies lifecycle rules, and scans all index shards for garbage that is due. One gateway sweeps on behalf of all.
extension S3Store {
    /// Sweeps periodically until the task is cancelled.
    package func runSweeps(among jobs: PeriodicJobs) async {
        var job = SweepJob(self)
        await jobs.run("sweep", every: .seconds(1)) { try await job.step() }
    }

    /// Removes all garbage that is due, and the orphans of crashed gateways. `isAll` includes data that downloads may
    /// still be reading. `isForced` applies lifecycle rules even if that was done today.
    public func sweep(isAll: Bool = false, isForced: Bool = true) async throws(S3Error) {
        var (failure, usage): (S3Error?, [BucketUsage]) = (nil, [])
        for name in try await catalog.bucketNames() {
            do throws(S3Error) {
                guard let bucket = try await catalog.findBucket(name) else { continue }
                health.setInvalidRules(try await userDirectory.faults(of: bucket.settings), of: name)
                try await applyLifecycle(to: bucket, isForced: isForced)
                _ = try await resharder.mergeShards(of: bucket)
                if !isForced { usage.append(try await usageScanner.usage(of: bucket).summary) }
            } catch {
                if error.code != .noSuchBucket { failure = failure ?? error }
            }
        }
        if !isForced { sweepSchedule.record(usage) }
        // Removals by lifecycle rules have queued their content.
        if isForced { await collector.finish() }
        for prefix in ["bucket.", "leaf."] {
            for shardID in try await index.listObjects(prefix) {
                // An error in one shard must not stop the sweep of the others.
                do throws(S3Error) { try await sweep(shardID, isAll: isAll) } catch {
                    failure = failure ?? error
                }
            }
        }
        // Remove the replaced parts of uploads too.
        if isAll, failure == nil { try await reclaimer.reclaimAll(downTo: 0) }
        if let error = try await contentTracker.recoverDeadInstances() ?? failure { throw error }
    }

    private func sweep(_ shardID: ObjectName, isAll: Bool) async throws(S3Error) {
        let isShard = try await collector.collectGarbage(
            of: shardID, dueBefore: isAll ? .max : clock.now().milliseconds)
        if !isShard { try await removeAbandonedShard(shardID) }
    }

    /// Removes the object of a shard that never started serving, once no gateway can still be filling it.
    private func removeAbandonedShard(_ shardID: ObjectName) async throws(S3Error) {
        guard let output = try await index.perform([.stat], on: shardID, unless: [Errno.noEntry], "sweeping") else {
            return
        }
        let modified = try decode("sweeping") { () throws(WireError) in try ObjectStatus(decoding: output[0]).modified }
        guard modified / 1_000_000 + S3Limits.strayAge < clock.now().milliseconds else { return }
        let isStray = ObjectOperation.compareAttribute(name: IndexShardRange.attribute, .equal, value: .bytes(.empty))
        _ = try await index.perform(
            [.assertExists, isStray, .remove], on: shardID, unless: [Errno.noEntry, Errno.canceled], "sweeping")
    }
}
