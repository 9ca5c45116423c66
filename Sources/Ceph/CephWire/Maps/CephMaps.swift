import ClusterMap
import Wire

/// The newest map for Ceph's clients. It tracks which pools have moved, so that clients resend requests only where PGs
/// have dropped them.
public struct CephMaps: Sendable {
    private var map: OSDMap?
    private var placements = PlacementIndex()
    /// Pools with a PG that moved in the newest epoch.
    private var moved: Set<PoolID> = []
    /// The newest epoch that moved a PG. Clients with this epoch or a newer one find every object.
    public private(set) var lastMove = Epoch.none
    private var cachedMessage: CephMessage?

    public init() {}

    /// The newest epoch.
    public var epoch: Epoch { map?.epoch ?? .none }

    /// Advances to a newer epoch. `increment` is the change since the previous epoch, if known.
    public mutating func follow(_ next: OSDMap, _ increment: OSDMap.Increment?) {
        guard next.epoch > epoch else { return }
        cachedMessage = nil
        let before = map
        map = next
        if let before, next.epoch == before.epoch.next, next.placesGroups(as: before) {
            moved = []
            return
        }
        let isNext = before.map { $0.epoch.next == next.epoch } ?? false
        // If epochs were skipped, any PG may have moved away and back.
        moved = isNext ? [] : Set(next.pools.keys)
        let moves = placements.moves(from: before, to: next, by: isNext ? increment : nil)
        for pool in next.poolsInOrder where moves.pools.contains(pool.id) {
            if !pool.hasSamePlacementInputs(as: before?.pools[pool.id]) { moved.insert(pool.id) }
            for pg in pool.groups { updatePlacement(pg, pool, next, after: before) }
        }
        for pg in moves.groups {
            if let pool = next.pools[pg.pool] { updatePlacement(pg, pool, next, after: before) }
        }
        if !moved.isEmpty { lastMove = next.epoch }
    }

    private mutating func updatePlacement(_ pg: PGID, _ pool: Pool, _ next: OSDMap, after before: OSDMap?) {
        var buffer = OSDMap.PlacementBuffer()
        placements.place(pg, in: pool, of: next, into: &buffer)
        if !moved.contains(pool.id), buffer.placement != before?.placement(of: pg) { moved.insert(pool.id) }
    }

    /// The map message for the newest epoch, encoded once for all clients. Nil before the first map.
    public mutating func newest() -> CephMessage? {
        if cachedMessage == nil, let map {
            let encoded = CephOSDMap(map, resending: moved).encoded
            cachedMessage = CephMonitorReply.osdMap(encoded, epoch: map.epoch, of: map.cluster)
        }
        return cachedMessage
    }
}
