import ClusterMap
import DequeModule
import PlacementGroup
import Protocol
import Storage
import Wire

/// The OSD-wide state for erasure-coded pools.
struct OSDShardState {
    /// Messages from this OSD's shard holder to PGs that it leads.
    var localReplies: Deque<PGMessage> = []
    /// The number of folds in progress.
    var folds = 0
    /// Deleted pools whose shards may still be in the store.
    var deletedPools: [PoolID] = []
    /// PGs that may have stray shards on this OSD.
    var strayPGs: Set<PGID> = []
}

/// Hosts the `ShardHolder`, and reports stray shards.
extension OSDCore: ShardHolderHost {
    public func range(of pg: PGID, in interval: Epoch) -> ObjectRange? {
        let current = hosted[pg]?.intervals.current ?? unhosted[pg]?.current
        guard let current, current.first == interval, !current.shardHolders.isEmpty else { return nil }
        return ObjectRange(pool: pg.pool, seed: pg.seed, bits: Int(current.bits))
    }

    public func send(_ message: PGMessage, toPrimary osd: OSDID) {
        guard osd != id else { return shards.localReplies.append(message) }
        if let session = sessions.sessionForReplies(to: osd) ?? session(to: osd) { send(.group(message), to: session) }
    }

    public func beginFold(_ urgency: FoldUrgency) -> Bool {
        guard urgency == .awaited || shards.folds < ShardLimits.folds / (urgency == .idle ? 2 : 1) else { return false }
        shards.folds += 1
        return true
    }

    public func endFold() { shards.folds -= 1 }

    /// Passes a request to the shard holder. False for any other message.
    @inline(__always)
    func deliverToShardHolder(_ message: PGMessage, from osd: OSDID) -> Bool {
        guard case .shards(.request(let number, let request)) = message.body else { return false }
        shardHolder.received(request, number: number, in: message.group, interval: message.interval, from: osd)
        return true
    }

    func shardHolderCommitted() {
        shardHolder.committed()
        if !shards.deletedPools.isEmpty { removeShardsOfDeletedPools() }
    }

    func deliverLocalReplies() {
        while let message = shards.localReplies.popFirst() { hosted[message.group]?.received(message, from: id) }
    }

    // MARK: Strays

    /// A PG has moved. If the map gives this OSD none of its shards, the OSD checks for stray ones.
    func checkForStrayShards(_ shardHolders: [OSDID], of pg: PGID) {
        if shardHolders.contains(id) { shards.strayPGs.remove(pg) } else { shards.strayPGs.insert(pg) }
    }

    /// Reports stray shards to the primaries of their PGs. A primary orders their removal when that is safe. Call this
    /// every second.
    func announceStrayShards() {
        guard isUpInMap, let map else { return }
        for (pool, pgs) in Dictionary(grouping: shards.strayPGs, by: \.pool).sorted(by: { $0.key < $1.key }) {
            let present = map.pools[pool].map { pool in pgs.filter { hasShards(of: $0, in: pool) } } ?? []
            shards.strayPGs.subtract(Set(pgs).subtracting(present))
            for pg in present.sorted() {
                guard let current = intervals(of: pg)?.current, let primary = current.primary, primary != id,
                    let session = session(to: primary)
                else { continue }
                send(.group(PGMessage(group: pg, interval: current.first, body: .shards(.stray))), to: session)
            }
        }
    }

    private func hasShards(of pg: PGID, in pool: Pool) -> Bool {
        pg.seed < pool.groupCount
            && !objects(in: ObjectRange(of: pg, in: pool).shards, after: nil, limit: 1).isEmpty
    }

    /// True while shards of a deleted pool may be left, for tests.
    package var isRemovingShards: Bool { !shards.deletedPools.isEmpty }

    /// Removes the next batch of a deleted pool's shards, once the previous batch is gone.
    func removeShardsOfDeletedPools() {
        while isServing, !shardHolder.isCommitting, let pool = shards.deletedPools.last {
            let left = objects(
                in: ObjectRange(pool: pool, seed: 0, bits: 0).shards, after: nil, limit: PGLimits.removals)
            guard left.isEmpty else { return shardHolder.remove(left.compactMap(ShardID.init(stored:))) }
            shards.deletedPools.removeLast()
        }
    }
}
