import ClusterMap
import DequeModule
import PlacementGroup
import Protocol
import Storage
import Wire

/// What an OSD does for erasure-coded pools besides hosting PGs.
struct ShardDuties {
    /// Messages from this OSD's keeper to PGs that it leads.
    var localReplies: Deque<PGMessage> = []
    /// The number of folds in progress.
    var folds = 0
    /// Deleted pools whose shards may still be in the store.
    var deletedPools: [PoolID] = []
    /// PGs that this OSD is no keeper of, and may have shards of.
    var strayPGs: Set<PGID> = []
}

/// The services that the keeper needs from its OSD, and the shards that no primary knows of.
extension OSDCore: KeeperHost {
    public func range(of group: PGID, in interval: Epoch) -> ObjectRange? {
        let current = hosted[group]?.intervals.current ?? unhosted[group]?.current
        guard let current, current.first == interval, !current.keepers.isEmpty else { return nil }
        return ObjectRange(pool: group.pool, seed: group.seed, bits: Int(current.bits))
    }

    public func send(_ message: PGMessage, toPrimary osd: OSDID) {
        guard osd != id else { return shards.localReplies.append(message) }
        if let session = sessions.sessionForReplies(to: osd) ?? session(to: osd) { send(.group(message), to: session) }
    }

    public func beginFold(isUrgent: Bool) -> Bool {
        guard isUrgent || shards.folds < ShardLimits.folds else { return false }
        shards.folds += 1
        return true
    }

    public func endFold() { shards.folds -= 1 }

    /// Passes a request to the keeper. False for any other message.
    @inline(__always)
    func deliverToKeeper(_ message: PGMessage, from osd: OSDID) -> Bool {
        guard case .shards(.request(let number, let request)) = message.body else { return false }
        keeper.received(request, number: number, in: message.group, interval: message.interval, from: osd)
        return true
    }

    func keeperCommitted() {
        keeper.committed()
        if !shards.deletedPools.isEmpty { removeShardsOfDeletedPools() }
    }

    func deliverLocalReplies() {
        while let message = shards.localReplies.popFirst() { hosted[message.group]?.received(message, from: id) }
    }

    // MARK: Strays

    /// A PG has moved. If this OSD is no keeper of it, it looks for shards that are left.
    func noteKeepers(_ keepers: [OSDID], of group: PGID) {
        if keepers.contains(id) { shards.strayPGs.remove(group) } else { shards.strayPGs.insert(group) }
    }

    /// Call this every second: reports stray shards to their primaries, which have them dropped when that is safe.
    func announceStrayShards() {
        guard isUpInMap, let map else { return }
        for (pool, groups) in Dictionary(grouping: shards.strayPGs, by: \.pool).sorted(by: { $0.key < $1.key }) {
            let present = map.pools[pool].map { pool in groups.filter { hasShards(of: $0, in: pool) } } ?? []
            shards.strayPGs.subtract(Set(groups).subtracting(present))
            for group in present.sorted() {
                guard let current = intervals(of: group)?.current, let primary = current.primary, primary != id,
                    let session = session(to: primary)
                else { continue }
                send(.group(PGMessage(group: group, interval: current.first, body: .shards(.stray))), to: session)
            }
        }
    }

    private func hasShards(of group: PGID, in pool: Pool) -> Bool {
        group.seed < pool.groupCount
            && !objects(in: ObjectRange(of: group, in: pool).shards, after: nil, limit: 1).isEmpty
    }

    /// True while shards of a deleted pool may be left, for tests.
    package var isRemovingShards: Bool { !shards.deletedPools.isEmpty }

    /// Removes some shards of a deleted pool, once the previous ones are gone.
    func removeShardsOfDeletedPools() {
        while isServing, !keeper.isCommitting, let pool = shards.deletedPools.last {
            let left = objects(
                in: ObjectRange(pool: pool, seed: 0, bits: 0).shards, after: nil, limit: PGLimits.removals)
            guard left.isEmpty else { return keeper.remove(left.compactMap(ShardID.init(stored:))) }
            shards.deletedPools.removeLast()
        }
    }
}
