import ClusterMap
import Protocol
import Wire

/// The watches of this client. A primary learns a watcher's session from the last renewal. So a new primary, or one
/// whose session was restarted, does not know the watcher's session, and cannot deliver events.
extension Objecter {
    struct TrackedWatch {
        var pool: Int
        /// The hash of the watched object.
        var hash: UInt32
        /// The target of the object's PG at the last check; nil when the pool is gone.
        var target: PGTarget?
        /// The pool's PG count at the last check: after a split or merge, the primary of the new PG does not know the
        /// watch.
        var pgs: UInt32?
    }

    /// From now on, `Environment.watchForgotten` reports when the watch with `cookie` should be renewed at once.
    public func follow(cookie: UInt64, on name: ObjectName, in slot: PoolSlot) {
        let hash = Map.hash(of: name)
        trackedWatches[cookie] = TrackedWatch(
            pool: slot.index, hash: hash, target: target(ofHash: hash, in: slot.index),
            pgs: pools[slot.index].pool?.groupCount)
    }

    /// Stops tracking a watch that has ended.
    public func unfollow(cookie: UInt64) { trackedWatches[cookie] = nil }

    /// Handles a newer map. Most maps do not move the watched objects, and cost the watchers nothing.
    func requestWatchRenewals(sawAll: Bool) {
        var forgotten: [UInt64] = []
        for (cookie, watch) in trackedWatches {
            let target = target(ofHash: watch.hash, in: watch.pool)
            let pgs = pools[watch.pool].pool?.groupCount
            guard target != watch.target || pgs != watch.pgs || !sawAll else { continue }
            trackedWatches[cookie]?.target = target
            trackedWatches[cookie]?.pgs = pgs
            forgotten.append(cookie)
        }
        for cookie in forgotten.sorted() { loop.watchForgotten(cookie: cookie) }
    }

    /// The session with an OSD was restarted.
    func requestWatchRenewals(of osd: OSDID) {
        let forgotten = trackedWatches.filter { $0.value.target?.primary == osd }.keys
        for cookie in forgotten.sorted() { loop.watchForgotten(cookie: cookie) }
    }

    private func target(ofHash hash: UInt32, in pool: Int) -> PGTarget? {
        guard let pgs = pools[pool].pool?.groupCount else { return nil }
        let seed = Int(Pool.stableModulo(hash, pgs))
        refreshTarget(pool, seed)
        return pools[pool].pgs[seed].target
    }
}
