import ClusterMap
import PlacementGroup
import Wire

/// The interval histories of PGs that an OSD does not host. If one of them is assigned to it, the OSD has to know
/// which other OSDs to ask.
struct UnhostedPGs {
    /// Indexed by pool and seed. An entry is not updated while its PG is hosted.
    private var histories: [PoolID: [IntervalHistory]] = [:]

    subscript(id: PGID) -> IntervalHistory? {
        get { histories[id.pool].flatMap { id.seed < $0.count ? $0[Int(id.seed)] : nil } }
        set {
            guard let newValue else { return }
            histories[id.pool]?[Int(id.seed)] = newValue
        }
    }

    /// Adds a new PG, the next of its pool.
    mutating func append(_ id: PGID, _ history: IntervalHistory) {
        precondition(histories[id.pool]?.count ?? 0 == Int(id.seed), "group \(id) is not the next of its pool")
        histories[id.pool, default: []].append(history)
    }

    /// Forgets the PGs of a pool whose seed is `count` or higher.
    mutating func removePGs(_ pool: PoolID, from count: UInt32) {
        let known = histories[pool]?.count ?? 0
        histories[pool]?.removeLast(max(0, known - Int(count)))
        if count == 0 { histories[pool] = nil }
    }

    /// Advances the interval history of a PG to an epoch that may have changed its placement. The PG may be new.
    mutating func advanceHistory(
        _ id: PGID, _ pool: Pool, _ placement: OSDMap.Placement, _ map: OSDMap, after before: OSDMap?
    ) {
        let (seed, upThru) = (Int(id.seed), map.upThru(of: placement.primary))
        guard let before, seed < histories[id.pool]?.count ?? 0 else {
            return append(id, IntervalHistory(group: id, pool: pool, placement: placement, upThru: upThru))
        }
        // Epochs that did not move the PG were not recorded in its history.
        let primary = histories[id.pool]?[seed].current.primary
        histories[id.pool]?[seed].extend(upThru: before.upThru(of: primary))
        _ = histories[id.pool]?[seed].advance(
            to: map.epoch, of: id, pool: pool, placement: placement, upThru: upThru)
    }

    /// The disk of an OSD is permanently gone.
    mutating func forgetLostOSD(_ osd: OSDID) {
        for pool in histories.keys {
            for seed in histories[pool, default: []].indices { histories[pool]?[seed].forgetWitness(osd) }
        }
    }

    /// An OSD has come back with an older copy of its disk.
    mutating func markRolledBack(_ osd: OSDID) {
        for pool in histories.keys {
            for seed in histories[pool, default: []].indices { histories[pool]?[seed].markRolledBack(osd) }
        }
    }

    /// Records that the history of these epochs is lost. Any of `osds` may have been a member during them.
    mutating func recordLostEpochs(_ epochs: ClosedRange<Epoch>, among osds: [OSDID]) {
        for pool in histories.keys {
            for seed in histories[pool, default: []].indices { histories[pool]?[seed].lose(epochs, among: osds) }
        }
    }
}

extension OSDMap {
    /// An OSD's `up_thru`; `.none` if `osd` is nil.
    func upThru(of osd: OSDID?) -> Epoch { osd.flatMap { osds[$0]?.upThru } ?? .none }
}
