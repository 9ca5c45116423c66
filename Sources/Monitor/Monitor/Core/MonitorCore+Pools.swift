import ClusterMap
import Protocol
import Wire

extension MonitorCore {
    /// Finds pools that have reached their quota, or have space again. Must be called with every tick.
    ///
    /// The data pools of file systems count as at their quota while an OSD is full. Only then do clients give ENOSPC.
    func watchQuotas() {
        for pool in map.poolsInOrder {
            let lacksSpace = pool.hasFileData && view.hasFullOSD
            guard pool.quota != nil || lacksSpace else { continue }
            let (quota, contents) = (pool.quota ?? PoolQuota(), view.contents(of: pool).withoutKept(in: pool, records))
            let isReached = lacksSpace || quota.isReached(by: contents)
            // While some PGs have not reported, it is not certain that there is space.
            guard isReached != quota.isReached, isReached || contents.isWhole else { continue }
            submitChange(.quota(pool.id, isReached: isReached))
        }
    }

    func prepareQuota(_ id: PoolID, isReached: Bool, _ draft: inout MapDraft) {
        guard var pool = draft.map.pools[id], pool.quota != nil || pool.hasFileData else { return }
        var quota = pool.quota ?? PoolQuota()
        guard quota.isReached != isReached else { return }
        quota.isReached = isReached
        pool.quota = quota == PoolQuota() ? nil : quota
        draft.set(pool)
        process.logNotice(
            "pool '\(pool.name)' \(isReached ? "is full" : "has room again") in epoch \(draft.epoch)")
    }

    /// Removes the pool's snapshots that all its PGs report as trimmed. PGs report them until the map has removed
    /// them.
    func removeTrimmedSnapshots(_ id: PoolID) {
        guard let pool = map.pools[id], let trimming = pool.snapshots?.trimming, !trimming.isEmpty else { return }
        var everywhere = trimming
        for pg in pool.groups {
            guard let placement = pgs[pg], let primary = placement.placement.primary,
                let report = watch.reports[primary], report.statistics.epoch >= placement.since,
                let reported = report.pgs[pg]
            else { return }
            everywhere = everywhere.intersection(reported.trimmed)
            if everywhere.isEmpty { return }
        }
        submitChange(.trimmed(id, everywhere))
    }

    func prepareTrimmedSnaps(_ id: PoolID, _ snaps: SnapIntervals, _ draft: inout MapDraft) {
        guard var pool = draft.map.pools[id], let before = pool.snapshots else { return }
        pool.snapshots?.trimmed(snaps)
        if pool.snapshots != before { draft.set(pool) }
    }
}
