import ClusterMap
import ClusterState
import Protocol
import Wire

/// Tracks how long each pool's PGs have been paused for a merge, and when an aborted merge may be retried. Nothing here
/// is persisted.
struct MergeTracker {
    private var pausedSince: [PoolID: UInt64] = [:]
    private var mayBegin: [PoolID: UInt64] = [:]

    /// For how many milliseconds PGs of the pool have been paused, as far as this leader knows; nil when none is.
    mutating func pauseDuration(_ pool: Pool, now: UInt64) -> UInt64? {
        guard pool.lowering?.pending != nil else {
            pausedSince[pool.id] = nil
            return nil
        }
        let since = pausedSince[pool.id] ?? now
        pausedSince[pool.id] = since
        return now - since
    }

    func mayBegin(_ pool: PoolID, now: UInt64) -> Bool { now >= mayBegin[pool] ?? 0 }

    mutating func postpone(_ pool: PoolID, until end: UInt64) { mayBegin[pool] = end }

    /// Forgets a pool that was removed.
    mutating func forget(_ pool: PoolID) {
        pausedSince[pool] = nil
        mayBegin[pool] = nil
    }
}

/// Reduces the number of PGs in a pool, a few at a time. The source and target PGs are paused, and are merged once all
/// of them have reported their version. Clients wait in the meantime, so the merge is aborted and retried later if the
/// PGs are not ready soon.
extension MonitorCore {
    /// Advances the merges of all pools that should have fewer PGs.
    func continueMerging() {
        let now = process.nowMilliseconds
        for pool in map.poolsInOrder {
            guard let quiet = merges.pauseDuration(pool, now: now) else {
                if merges.mayBegin(pool.id, now: now), nextPGCount(of: pool) != nil {
                    submitChange(.pausedForMerge(pool.id))
                }
                continue
            }
            if pausedPGVersions(of: pool) != nil {
                submitChange(.merge(pool.id))
            } else if quiet >= times.mergeGrace {
                submitChange(.abortMerge(pool.id))
            }
        }
    }

    /// The number of PGs after the next step. Nil when there is nothing to do, or when some PGs are not ready: each
    /// must be clean, and on the same OSDs as its merge target.
    private func nextPGCount(of pool: Pool) -> UInt32? {
        guard let lowering = pool.lowering, lowering.pending == nil else { return nil }
        let count = pool.groupCount
        let next = max(lowering.target, (count + 1) / 2, count - min(count, MonitorBounds.mergesAtATime))
        let table = pgs.pgs[pool.id] ?? []
        for seed in 0..<count where Pool.isMerged(seed, from: count, to: next) {
            guard Int(seed) < table.count, isColocatedWithTarget(seed, next, table),
                let primary = table[Int(seed)].placement.primary, let report = watch.reports[primary],
                report.statistics.epoch >= table[Int(seed)].since,
                // Scrub errors do not prevent a merge.
                report.pgs[PGID(pool: pool.id, seed: seed)]?.state.isSuperset(of: .activeClean) == true
            else { return nil }
        }
        return next
    }

    /// True if the PG is on the same OSDs as its merge target. The primaries may differ.
    private func isColocatedWithTarget(_ seed: UInt32, _ count: UInt32, _ table: [PGTable.PG]) -> Bool {
        let (one, other) = (table[Int(seed)].placement, table[Int(Pool.stableModulo(seed, count))].placement)
        // Shards do not move in a merge, so each position must have the same shard holder.
        guard one.copies == nil || one.up == other.up else { return false }
        return Set(one.actingCopies) == Set(other.actingCopies) && Set(one.up) == Set(other.up)
    }

    /// The versions of the pool's paused PGs, once all of them have stopped on all their members.
    private func pausedPGVersions(of pool: Pool) -> [UInt32: Version]? {
        guard let pending = pool.lowering?.pending else { return nil }
        let table = pgs.pgs[pool.id] ?? []
        var versions: [UInt32: Version] = [:]
        for seed in 0..<pool.groupCount where pool.isPausedForMerge(seed) {
            guard Int(seed) < table.count, isColocatedWithTarget(seed, pending, table),
                let primary = table[Int(seed)].placement.primary,
                let reported = watch.reports[primary]?.pgs[PGID(pool: pool.id, seed: seed)],
                // The report must be from the interval in which the PG was paused, or from a later one in which it
                // still is.
                reported.interval >= table[Int(seed)].since,
                reported.state.isSuperset(of: [.active, .clean, .premerge])
            else { return nil }
            versions[seed] = reported.lastUpdate
        }
        return versions
    }

    func prepareMergePause(_ id: PoolID, _ draft: inout MapDraft) {
        // PGs that move in this epoch would not be ready.
        guard draft.increment.isEmpty, var pool = draft.map.pools[id], let next = nextPGCount(of: pool) else {
            return
        }
        pool.lowering?.pending = next
        draft.set(pool)
    }

    func prepareMergeAbort(_ id: PoolID, _ draft: inout MapDraft) {
        guard var pool = draft.map.pools[id], pool.lowering?.pending != nil else { return }
        pool.lowering?.pending = nil
        draft.set(pool)
        merges.postpone(id, until: process.nowMilliseconds + times.mergePause)
        process.logNotice(
            "PGs of pool '\(pool.name)' are not ready to be merged: they serve again in epoch \(draft.epoch)")
    }

    /// Merges the paused PGs of a pool. False when it must wait for the next epoch, because the versions are known
    /// only for the stored map.
    func prepareMerge(_ id: PoolID, _ draft: inout MapDraft) -> Bool {
        guard draft.increment.isEmpty else { return false }
        guard var pool = draft.map.pools[id], let next = pool.lowering?.pending,
            let versions = pausedPGVersions(of: pool)
        else {
            return true
        }
        var exceptions = PGExceptions()
        for seed in next..<pool.groupCount {
            let pg = PGID(pool: id, seed: seed)
            if draft.map.exceptions.temporary[pg] != nil { exceptions.temporary[pg] = [] }
            if draft.map.exceptions.temporaryPrimaries[pg] != nil {
                exceptions.temporaryPrimaries[pg] = OSDID.none
            }
        }
        if !exceptions.isEmpty { draft.set(exceptions) }
        process.logNotice(
            "pool '\(pool.name)' goes from \(pool.groupCount) to \(next) PGs in epoch \(draft.epoch)")
        pool.merge = Pool.Merge(epoch: draft.epoch, versions: versions)
        pool.groupCount = next
        pool.placementGroupCount = min(pool.placementGroupCount, next)
        pool.lowering?.pending = nil
        if pool.lowering?.target == next { pool.lowering = nil }
        draft.set(pool)
        return true
    }
}
