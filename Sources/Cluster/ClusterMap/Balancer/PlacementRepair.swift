import CRUSH
import Wire

/// Gives the PGs of one pool as many different OSDs as their rule allows.
///
/// CRUSH gives up after a number of tries, so uneven weights leave holes. Some rules also return an OSD twice, or one that
/// is out. And when an OSD is out, CRUSH may move the shards of other OSDs, for no gain. Clients of Ceph compute the same
/// results, so only an upmap can correct them.
struct PlacementRepair {
    private let map: OSDMap
    private let earlier: OSDMap
    private let pool: Pool
    private let shardsPerDomain: Int
    /// Nil if the rule cannot be analysed. Then no hole is filled.
    private let shape: RuleShape?
    /// For an erasure-coded pool, both maps as if no OSD were out; nil if none is.
    private var withAllIn: (map: OSDMap, earlier: OSDMap)?
    /// PGs with the same CRUSH input must get the same OSDs, because splits and merges rely on that.
    private var setsByInput: [UInt32: [OSDID]] = [:]
    private var buffer = OSDMap.PlacementBuffer()

    init(_ pool: Pool, shardsPerDomain: Int, in map: OSDMap, after earlier: OSDMap) {
        (self.map, self.earlier, self.pool, self.shardsPerDomain) = (map, earlier, pool, shardsPerDomain)
        shape = try? RuleShape(of: pool, in: map.crush)
        guard !pool.canShift, shape != nil, map.osds.values.contains(where: { !$0.isIn }) else { return }
        withAllIn = (map.markingAllIn(), earlier.markingAllIn())
    }

    /// The upmap that a PG needs; empty for none. Call this in the order of the seeds.
    mutating func computeUpmap(of seed: UInt32) -> [OSDID] {
        map.place(seed, in: pool, into: &buffer)
        let (raw, input) = (buffer.raw, pool.placementInput(ofGroup: seed))
        // A rule with two steps leaves out a domain that CRUSH has not found, so later positions shift.
        let isShifted = !pool.canShift && raw.count < Int(pool.size)
        var chosen = interleavedByDomain(isShifted ? paddedToPoolSize(raw) : raw)
        if isShifted { chosen = realigned(chosen, with: previousPlacement(seed)) }
        withAllIn?.map.place(seed, in: pool, into: &buffer)
        let avoidsOutOSD = withAllIn != nil && buffer.raw != raw
        if avoidsOutOSD { chosen = keepingHolders(of: seed, ideal: buffer.raw, filledFrom: chosen) }
        let isSound =
            !avoidsOutOSD && chosen.count == Int(pool.size)
            && chosen.indices.allSatisfy { keepsPosition($0, of: chosen, former: []) }
        let set =
            isSound ? chosen : setsByInput[input] ?? repaired(chosen, input: input, former: previousPlacement(seed))
        if !isSound { setsByInput[input] = set }
        return set == raw || set.allSatisfy { $0 == .none } ? [] : set
    }

    /// Puts the first shard of each failure domain first. The first positions also have the replicated data, which must
    /// not depend on one domain.
    private func interleavedByDomain(_ set: [OSDID]) -> [OSDID] {
        guard shardsPerDomain > 1 else { return set }
        return set.indices.sorted { ($0 % shardsPerDomain, $0) < ($1 % shardsPerDomain, $1) }.map { set[$0] }
    }

    private func paddedToPoolSize(_ set: [OSDID]) -> [OSDID] {
        set + repeatElement(.none, count: max(0, Int(pool.size) - set.count))
    }

    /// Moves only the shards whose OSD is out, and those that would also move if all OSDs were in, such as to a new OSD.
    private mutating func keepingHolders(of seed: UInt32, ideal raw: [OSDID], filledFrom chosen: [OSDID]) -> [OSDID] {
        let former = paddedToPoolSize(previousPlacement(seed))
        var set = paddedToPoolSize([]), idealBefore = set
        if let before = earlier.pools[pool.id] {
            withAllIn?.earlier.place(seed, in: before, into: &buffer)
            idealBefore = interleavedByDomain(paddedToPoolSize(buffer.raw))
        }
        // With an OSD too few, the positions of a rule with two steps may have shifted.
        let ideal = raw.count == set.count ? interleavedByDomain(raw) : set
        func fill(_ candidates: (Int) -> [OSDID]) {
            for index in set.indices where set[index] == .none {
                set[index] = candidates(index).first { canPlace($0, at: index, in: set) } ?? .none
            }
        }
        fill { ideal[$0] != idealBefore[$0] || ideal[$0] == former[$0] ? [ideal[$0]] : [] }
        fill { map.osds[former[$0]]?.reweight ?? 0 >= earlier.osds[former[$0]]?.reweight ?? 0 ? [former[$0]] : [] }
        fill { chosen.dropFirst($0).prefix(1) + chosen }
        return set
    }

    /// Gives each OSD its former position.
    private func realigned(_ chosen: [OSDID], with former: [OSDID]) -> [OSDID] {
        var set = paddedToPoolSize(former.prefix(chosen.count).map { chosen.contains($0) ? $0 : .none })
        for (index, osd) in chosen.enumerated() where !set.contains(osd) {
            if let free = set[index] == .none ? index : set.firstIndex(of: .none) { set[free] = osd }
        }
        return set
    }

    /// Where the PG was, without the moves of the balancer.
    private mutating func previousPlacement(_ seed: UInt32) -> [OSDID] {
        if let upmap = earlier.exceptions.upmaps[PGID(pool: pool.id, seed: seed)] { return upmap }
        guard let before = earlier.pools[pool.id] else { return [] }
        earlier.place(seed, in: before, into: &buffer)
        return buffer.raw
    }

    /// Whether the OSD at `index` stays there. An OSD that appears twice keeps its former position if possible, and
    /// otherwise its first position.
    private func keepsPosition(_ index: Int, of set: [OSDID], former: [OSDID]) -> Bool {
        let osd = set[index]
        guard osd != .none, !map.osds.isOut(osd) else { return false }
        return index == zip(set, former).map { $0 == osd && $1 == osd }.firstIndex(of: true) ?? set.firstIndex(of: osd)
    }

    private func repaired(_ chosen: [OSDID], input: UInt32, former: [OSDID]) -> [OSDID] {
        var set = chosen.indices.map { keepsPosition($0, of: chosen, former: former) ? chosen[$0] : .none }
        if pool.canShift { set.removeAll { $0 == .none } }
        set = paddedToPoolSize(set)
        // Former OSDs come first, so that no other hole takes their place.
        for index in set.indices where set[index] == .none {
            let wanted = pool.canShift ? former : Array(former.dropFirst(index).prefix(1))
            set[index] = wanted.first { canPlace($0, at: index, in: set) } ?? .none
        }
        for index in set.indices where set[index] == .none {
            let free = rulePart(at: index, in: set).flatMap { shape?.parts[$0].osds }?.filter {
                canPlace($0, at: index, in: set)
            }
            set[index] = free?.max { candidateRank($0, input) < candidateRank($1, input) } ?? .none
        }
        return pool.canShift ? set.filter { $0 != .none } : set
    }

    /// The part of the rule that has to fill a position.
    private func rulePart(at index: Int, in set: [OSDID]) -> Int? {
        guard let shape else { return nil }
        guard !pool.canShift else {
            return shape.parts.indices.first { part in
                set.count { shape.position(of: $0)?.part == part } < shape.parts[part].copies
            }
        }
        return shape.parts.indices.first { index < shape.parts[...$0].reduce(0) { $0 + $1.copies } }
    }

    private func canPlace(_ osd: OSDID, at index: Int, in set: [OSDID]) -> Bool {
        guard let shape, let position = shape.position(of: osd), position.part == rulePart(at: index, in: set) else {
            return false
        }
        return map.osds[osd]?.isIn == true && !set.contains(osd) && shape.hasRoom(for: position, in: set)
    }

    /// OSDs that are up come first. Among them, heavier ones are chosen more often.
    private func candidateRank(_ osd: OSDID, _ input: UInt32) -> (Int, UInt64) {
        let draw = UInt64(CRUSHHash.hash(input, UInt32(bitPattern: osd.rawValue)) >> 16) + 1
        let weight =
            UInt64(shape?.position(of: osd)?.weight ?? 0) * UInt64(map.osds.reweights[Int(osd.rawValue)].rawValue)
        return (map.isUp(osd) ? 1 : 0, draw * (weight >> 16))
    }
}

extension OSDMap {
    fileprivate func markingAllIn() -> OSDMap {
        var map = self
        for (osd, record) in osdsInOrder where !record.isIn { map.osds[osd]?.reweight = CRUSHWeight.one.rawValue }
        return map
    }

    /// The changes to upmaps that this map needs: those that repair the placements of `pools`, and the removal of items
    /// that have become stale.
    ///
    /// - Parameter shardsPerDomain: how many shards of a pool's PG the rule puts into one failure domain.
    package func upmapChanges(of pools: [Pool], after earlier: OSDMap, shardsPerDomain: (Pool) -> Int) -> PGExceptions {
        var changes = PGExceptions()
        for pool in pools {
            var mender = PlacementRepair(pool, shardsPerDomain: shardsPerDomain(pool), in: self, after: earlier)
            for pg in pool.groups {
                let upmap = mender.computeUpmap(of: pg.seed)
                if upmap != exceptions.upmaps[pg] ?? [] { changes.upmaps[pg] = upmap }
            }
        }
        for pg in exceptions.upmaps.keys where pg.seed >= self.pools[pg.pool]?.groupCount ?? 0 {
            changes.upmaps[pg] = []
        }
        guard !exceptions.upmapItems.isEmpty else { return changes }
        var mended = self
        mended.exceptions.apply(changes)
        changes.upmapItems = mended.staleUpmaps.upmapItems
        return changes
    }
}
