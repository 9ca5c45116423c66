import CRUSH
import Wire

extension OSDMap {
    /// Which OSDs hold a placement group under one map.
    public struct Placement: Hashable, Sendable {
        /// The up set: what CRUSH chose, with the map's exceptions, without OSDs that are down. In a pool that cannot
        /// shift (`Pool.canShift`), `OSDID.none` stands in for an OSD that is down.
        public var up: [OSDID]
        /// The primary of the up set: its first OSD, unless primary affinity or a hole selects another.
        public var upPrimary: OSDID?
        /// The acting set: the OSDs that serve the PG. It equals `up` unless the map has a `pg_temp` entry for the PG.
        public var acting: [OSDID]
        /// The OSD that orders the PG's operations: the first of the acting set, except with a temporary primary,
        /// and in pools that cannot shift.
        public var primary: OSDID?
        /// In an erasure-coded pool, the OSDs that replicate metadata and recent writes. The shards are on `up`.
        package var copies: Copies?

        /// The OSDs that should have copies, and those that serve. Both begin with their primary, and have no holes.
        package struct Copies: Hashable, Sendable {
            package var up: [OSDID]
            package var acting: [OSDID]

            package init(up: [OSDID], acting: [OSDID]) { (self.up, self.acting) = (up, acting) }
        }

        /// A placement in which the first OSD of each set is its primary.
        public init(up: [OSDID], acting: [OSDID]) {
            self.init(
                up: up, upPrimary: up.first { $0 != .none }, acting: acting, primary: acting.first { $0 != .none })
        }

        public init(up: [OSDID], upPrimary: OSDID?, acting: [OSDID], primary: OSDID?) {
            self.up = up
            self.upPrimary = upPrimary
            self.acting = acting
            self.primary = primary
        }
    }

    /// Memory for the placement of one PG, reused for the next one. Nothing is allocated once it has grown to the
    /// size of the pools.
    public struct PlacementBuffer: Sendable {
        /// What CRUSH chose, without OSDs that do not exist.
        public internal(set) var raw: [OSDID] = []
        /// As `Placement.up`.
        public internal(set) var up: [OSDID] = []
        /// As `Placement.upPrimary`; `OSDID.none` if there is none.
        public internal(set) var upPrimary = OSDID.none
        /// As `Placement.acting`.
        public internal(set) var acting: [OSDID] = []
        /// As `Placement.primary`; `OSDID.none` if there is none.
        public internal(set) var primary = OSDID.none
        var chosen: [ItemID] = []
        /// As `Placement.copies`.
        var copies: Placement.Copies?
        /// The OSDs whose reweight CRUSH has used.
        var consultedOSDs: [ItemID] = []

        /// An empty buffer.
        public init() {}

        /// A copy of the placement, independent of the buffer.
        public var placement: Placement {
            var placement = Placement(
                up: up, upPrimary: upPrimary == .none ? nil : upPrimary, acting: acting,
                primary: primary == .none ? nil : primary)
            placement.copies = copies
            return placement
        }

        mutating func clear() {
            consultedOSDs.removeAll(keepingCapacity: true)
            raw.removeAll(keepingCapacity: true)
            up.removeAll(keepingCapacity: true)
            acting.removeAll(keepingCapacity: true)
            (upPrimary, primary, copies) = (.none, .none, nil)
        }
    }
}

extension OSDMap {
    /// The OSDs of a PG. Empty when the pool or the PG does not exist, or its rule chooses none.
    public func placement(of pg: PGID) -> Placement {
        var buffer = PlacementBuffer()
        if let pool = pools[pg.pool] { place(pg.seed, in: pool, into: &buffer) }
        return buffer.placement
    }

    /// The OSDs of every PG of a pool, by seed. This is cheaper than one PG at a time.
    public func placements(of pool: Pool) -> [Placement] {
        var buffer = PlacementBuffer()
        return (0..<pool.groupCount).map { seed in
            place(seed, in: pool, into: &buffer)
            return buffer.placement
        }
    }

    /// True if every PG that has enough OSDs to serve would still have enough without these OSDs. It does not matter
    /// whether the map shows them down yet. OSDs that were removed, or are out, are not needed.
    public func canSpare(_ osds: Set<OSDID>) -> Bool {
        var whole = self
        for osd in osds { whole.osds[osd]?.isUp = true }
        return pools.values.allSatisfy { pool in
            func retainsCopies(_ needed: Int, of set: [OSDID]) -> Bool {
                let members = set.filter { $0 != .none }
                return members.count < needed || members.count(where: { !osds.contains($0) }) >= needed
            }
            let copies = pool.erasure?.minCopies(minSize: pool.minSize) ?? Int(pool.minSize)
            return whole.placements(of: pool).allSatisfy { placement in
                // Some OSDs of the up set may not have a complete copy yet.
                retainsCopies(Int(pool.minSize), of: placement.up)
                    && retainsCopies(copies, of: placement.copies?.up ?? [])
                    && retainsCopies(copies, of: placement.copies?.acting ?? placement.acting)
            }
        }
    }

    /// Puts the OSDs of the PG with this seed into `buffer`; empty sets when the pool has no such PG. The result
    /// is the same as that of `osdmaptool --test-map-pgs-dump-all` for the same map.
    ///
    /// The steps are:
    ///
    /// - CRUSH chooses, and OSDs that do not exist are left out (the raw set).
    /// - Upmaps replace OSDs, and those that are down are left out (the up set).
    /// - Primary affinity chooses the primary.
    /// - A temporary set or primary replaces these in the acting set.
    ///
    /// If a pool cannot shift, an OSD that is left out leaves a hole.
    ///
    /// - Parameter allUp: whether to place the PG as if every OSD were up.
    public func place(_ seed: UInt32, in pool: Pool, allUp: Bool = false, into buffer: inout PlacementBuffer) {
        buffer.clear()
        guard seed < pool.groupCount else { return }
        let pg = PGID(pool: pool.id, seed: seed)
        let input = pool.placementInput(ofGroup: seed)
        computeRawSet(input, pool, into: &buffer)
        // The up set is built in place, from a copy of the raw one.
        buffer.up.append(contentsOf: buffer.raw)
        if !exceptions.upmaps.isEmpty || !exceptions.upmapItems.isEmpty { applyUpmaps(pg, to: &buffer.up) }
        let filled = pool.erasure.map { Array(buffer.up.lazy.filter { $0 != .none }.prefix($0.copies)) }
        filterOSDs(pool, &buffer.up) { $0.isUp || allUp && $0.exists }
        buffer.upPrimary = buffer.up.first { $0 != .none } ?? .none
        if osds.reducedAffinityCount > 0 { applyAffinity(input, pool, &buffer) }
        applyTemporaryMapping(pg, pool, allUp, &buffer)
        if let filled { buffer.copies = copies(of: pg, among: filled, in: buffer) }
    }

    /// An erasure-coded PG keeps its replicated data on the first filled positions, so an OSD restart moves nothing. If
    /// the primary has a later position, it replaces the last of these OSDs.
    private func copies(of pg: PGID, among filled: [OSDID], in buffer: PlacementBuffer) -> Placement.Copies {
        func ordered(by primary: OSDID, _ osds: [OSDID]) -> [OSDID] {
            ([primary] + osds.filter { $0 != primary }).filter { $0 != .none }
        }
        let chosen = filled.contains(buffer.upPrimary) ? filled : filled.dropLast()
        let up = ordered(by: buffer.upPrimary, chosen.filter(buffer.up.contains))
        let isTemporary = exceptions.temporary[pg] != nil
        return Placement.Copies(up: up, acting: isTemporary ? ordered(by: buffer.primary, buffer.acting) : up)
    }

    /// The raw set. A rule for another kind or size of pool chooses nothing, as in Ceph 16.
    private func computeRawSet(_ input: UInt32, _ pool: Pool, into buffer: inout PlacementBuffer) {
        guard pool.ruleFits(in: crush) else { return }
        crush.map(
            rule: RuleID(pool.rule), input: input, count: Int(pool.size), weights: osds.reweights,
            pool: pool.id.rawValue, tries: nil, asked: &buffer.consultedOSDs, into: &buffer.chosen)
        for item in buffer.chosen { buffer.raw.append(item.osd ?? .none) }
        filterOSDs(pool, &buffer.raw) { $0.exists }
    }

    /// Removes the OSDs that `keep` refuses, or replaces them by holes.
    @inline(__always)
    private func filterOSDs(_ pool: Pool, _ set: inout [OSDID], _ keep: (OSDTable.Traits) -> Bool) {
        if pool.canShift {
            var kept = 0
            for index in set.indices where keep(osds.traits(of: set[index])) {
                set[kept] = set[index]
                kept += 1
            }
            set.removeLast(set.count - kept)
        } else {
            for index in set.indices where !keep(osds.traits(of: set[index])) { set[index] = .none }
        }
    }

    /// An upmap with an OSD that is out is ignored as a whole, and so are the PG's items, as in Ceph 16. An item is
    /// ignored when its target is out or already in the set, or when its source is not in the set. Items apply in
    /// sequence, so two OSDs cannot be exchanged.
    func applyUpmaps(_ pg: PGID, to set: inout [OSDID]) {
        if let osds = exceptions.upmaps[pg] {
            if osds.contains(where: { $0 != .none && self.osds.isOut($0) }) { return }
            set.removeAll(keepingCapacity: true)
            set.append(contentsOf: osds)
        }
        guard let items = exceptions.upmapItems[pg] else { return }
        for item in items where item.to == .none || !osds.isOut(item.to) {
            guard !set.contains(item.to), let position = set.firstIndex(of: item.from) else { continue }
            set[position] = item.to
        }
    }

    /// The primary is the first OSD that accepts this PG. An OSD accepts a fraction of PGs equal to its primary
    /// affinity, selected by a hash. If no OSD accepts, the first is primary.
    private func applyAffinity(_ input: UInt32, _ pool: Pool, _ buffer: inout PlacementBuffer) {
        var leader = -1
        for (index, osd) in buffer.up.enumerated() where osd != .none {
            let affinity = osds.traits(of: osd).primaryAffinity
            let passes =
                affinity < OSDRecord.fullAffinity
                && CRUSHHash.hash(input, UInt32(bitPattern: osd.rawValue)) >> 16 >= affinity
            if !passes {
                leader = index
                break
            }
            if leader < 0 { leader = index }
        }
        guard leader >= 0 else { return }
        let osd = buffer.up[leader]
        buffer.upPrimary = osd
        guard pool.canShift, leader > 0 else { return }
        for index in stride(from: leader, to: 0, by: -1) { buffer.up[index] = buffer.up[index - 1] }
        buffer.up[0] = osd
    }

    /// A temporary set is ignored if none of its OSDs is up. In a pool that can shift, OSDs that are down are left out
    /// of it.
    private func applyTemporaryMapping(_ pg: PGID, _ pool: Pool, _ allUp: Bool, _ buffer: inout PlacementBuffer) {
        if !exceptions.temporary.isEmpty, let temporary = exceptions.temporary[pg] {
            buffer.acting.append(contentsOf: temporary)
            filterOSDs(pool, &buffer.acting) { $0.isUp || allUp && $0.exists }
            buffer.primary = buffer.acting.first { $0 != .none } ?? .none
        }
        if !exceptions.temporaryPrimaries.isEmpty, let primary = exceptions.temporaryPrimaries[pg] {
            buffer.primary = primary
        }
        guard buffer.acting.isEmpty else { return }
        buffer.acting.append(contentsOf: buffer.up)
        if buffer.primary == .none { buffer.primary = buffer.upPrimary }
    }
}
