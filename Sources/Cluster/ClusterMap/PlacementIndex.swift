import CRUSH
import Wire

/// Finds the PGs that an epoch may have moved, so that not all PGs have to be placed again.
///
/// A PG's placement depends on the hierarchy, its pool, its exceptions, and the records of a few OSDs. An OSD matters
/// if CRUSH read its reweight or chose it, or if an exception lists it. The index maps each OSD to the PGs that depend
/// on it.
public struct PlacementIndex: Sendable {
    /// The PGs that depend on each OSD, indexed by OSD ID. May still contain PGs that no longer do.
    private var dependents: [Set<PGID>] = []

    /// No PGs.
    public init() {}

    /// Places a PG as `OSDMap.place` does, and records what that depends on.
    public mutating func place(
        _ pg: PGID, in pool: Pool, of map: OSDMap, into buffer: inout OSDMap.PlacementBuffer
    ) {
        map.place(pg.seed, in: pool, into: &buffer)
        for item in buffer.consultedOSDs { addDependency(pg, item.osd) }
        // Also record the chosen OSDs, because a rule may take an OSD without reading the OSD's reweight.
        for item in buffer.chosen { addDependency(pg, item.osd) }
        let exceptions = map.exceptions
        if !exceptions.upmaps.isEmpty { exceptions.upmaps[pg]?.forEach { addDependency(pg, $0) } }
        if !exceptions.upmapItems.isEmpty { exceptions.upmapItems[pg]?.forEach { addDependency(pg, $0.to) } }
        if !exceptions.temporary.isEmpty { exceptions.temporary[pg]?.forEach { addDependency(pg, $0) } }
    }

    private mutating func addDependency(_ pg: PGID, _ osd: OSDID?) {
        guard let osd, OSDID.valid.contains(osd.rawValue) else { return }
        let index = Int(osd.rawValue)
        if index >= dependents.count {
            dependents.append(contentsOf: repeatElement([], count: index + 1 - dependents.count))
        }
        dependents[index].insert(pg)
    }

    /// PGs that have to be placed again.
    public struct AffectedPGs: Sendable {
        /// Pools of which every PG may have moved.
        public fileprivate(set) var pools: Set<PoolID> = []
        /// PGs of the remaining pools that may have moved.
        public fileprivate(set) var groups: Set<PGID> = []
    }

    /// The PGs whose placement, or whose pool's placement settings, may differ between `before` and `after`. All PGs if
    /// it is not known what has changed.
    public mutating func moves(from before: OSDMap?, to after: OSDMap, by increment: OSDMap.Increment?) -> AffectedPGs {
        var moves = AffectedPGs()
        guard let before, let increment, increment.crush == nil else {
            dependents.removeAll(keepingCapacity: true)
            moves.pools = Set(after.pools.keys)
            return moves
        }
        for pool in increment.pools where !pool.hasSamePlacementInputs(as: before.pools[pool.id]) {
            moves.pools.insert(pool.id)
        }
        for osd in increment.changedOSDs
        where !after.osds.hasSamePlacement(osd, as: before.osds) && Int(osd.rawValue) < dependents.count {
            moves.groups.formUnion(dependents[Int(osd.rawValue)])
        }
        moves.groups.formUnion(increment.exceptions.upmaps.keys)
        moves.groups.formUnion(increment.exceptions.upmapItems.keys)
        moves.groups.formUnion(increment.exceptions.temporary.keys)
        moves.groups.formUnion(increment.exceptions.temporaryPrimaries.keys)
        // Leaves out entries of pools and PGs that no longer exist.
        moves.groups = moves.groups.filter { pg in
            !moves.pools.contains(pg.pool) && after.pools[pg.pool].map { pg.seed < $0.groupCount } ?? false
        }
        return moves
    }
}

extension OSDTable {
    /// Whether everything that placement needs of an OSD is the same in another table.
    fileprivate func hasSamePlacement(_ osd: OSDID, as other: OSDTable) -> Bool {
        traits(of: osd) == other.traits(of: osd) && reweight(of: osd) == other.reweight(of: osd)
    }

    private func reweight(of osd: OSDID) -> CRUSHWeight {
        let index = Int(osd.rawValue)
        return index < reweights.count ? reweights[index] : .zero
    }
}
