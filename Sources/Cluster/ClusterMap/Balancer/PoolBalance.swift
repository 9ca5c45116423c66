import CRUSH
import Wire

/// A pool while it is being balanced: where the copies of its PGs are, and how many each OSD should have.
///
/// The pool is treated as if every OSD that is in were up, since an OSD that is down for a while keeps its place. An
/// OSD that is down neither gives nor gets copies.
struct PoolBalance {
    let pool: Pool
    let shape: RuleShape
    /// What CRUSH chooses for each PG.
    private(set) var raw: [[OSDID]] = []
    /// The upmap items of each PG.
    private(set) var items: [[UpmapItem]] = []
    /// The OSDs of each PG with these upmap items applied.
    private(set) var current: [[OSDID]] = []
    /// Where each PG was at the beginning.
    private(set) var start: [[OSDID]] = []
    /// The PGs of which each OSD holds a copy, indexed by OSD ID.
    private(set) var holders: [[UInt32]]
    /// How many copies more than its ideal each OSD has; 0 for those that do not take part.
    private(set) var surplus: [Double]
    /// The ideal number of copies of each OSD.
    private(set) var ideals: [Double]
    /// Whether the OSD can give and get copies of this pool.
    private(set) var isParticipating: [Bool]
    /// Domains that cannot hold as much as their weight requires.
    private(set) var bindings: [BalancePlan.LimitingConstraint] = []

    init(_ pool: Pool, in map: OSDMap) throws(BalanceError) {
        if let lowering = pool.lowering {
            throw BalanceError("its pg_num is changing to \(lowering.target): balance it afterwards")
        }
        self.pool = pool
        shape = try RuleShape(of: pool, in: map.crush)
        let count = map.osds.reweights.count
        holders = Array(repeating: [], count: count)
        surplus = Array(repeating: 0, count: count)
        ideals = Array(repeating: 0, count: count)
        isParticipating = Array(repeating: false, count: count)
        for (osd, record) in map.osds { isParticipating[Int(osd.rawValue)] = record.isUp && record.isIn }
        computePlacements(map)
        for part in shape.parts.indices { computeIdeals(part, map) }
        for osd in surplus.indices where isParticipating[osd] {
            surplus[osd] = Double(holders[osd].count) - ideals[osd]
        }
    }

    private mutating func computePlacements(_ map: OSDMap) {
        var bare = map
        bare.exceptions = PGExceptions()
        var buffer = OSDMap.PlacementBuffer()
        for seed in 0..<pool.groupCount {
            let pg = PGID(pool: pool.id, seed: seed)
            bare.place(seed, in: pool, into: &buffer)
            var base = buffer.raw
            if let list = map.exceptions.upmaps[pg], !list.contains(where: { $0 != .none && map.osds.isOut($0) }) {
                base = list
            }
            // Keeps only the items that take effect. The others are not part of the balance, and the next change
            // removes them.
            let (kept, set) = map.effectiveItems(map.exceptions.upmapItems[pg] ?? [], on: base, shape)
            raw.append(base)
            items.append(Self.collapsingChains(kept))
            current.append(set)
            start.append(map.placementIfAllUp(base, pg))
            for osd in set where osd != .none { holders[Int(osd.rawValue)].append(seed) }
        }
    }

    /// Collapses `a->b` and `b->c` into `a->c`.
    private static func collapsingChains(_ items: [UpmapItem]) -> [UpmapItem] {
        var joined: [UpmapItem] = []
        for item in items {
            if let index = joined.firstIndex(where: { $0.to == item.from }) {
                joined[index].to = item.to
            } else {
                joined.append(item)
            }
        }
        return joined.filter { $0.from != $0.to }
    }

    // MARK: Ideals

    /// Computes the ideals for one part of the rule. Its copies on participating OSDs are distributed to these OSDs by
    /// weight and reweight, and no domain gets more than it can hold. A copy on any other OSD still counts in the
    /// domains above that OSD.
    private mutating func computeIdeals(_ number: Int, _ map: OSDMap) {
        let part = shape.parts[number]
        var weights: [Double] = Array(repeating: 0, count: part.domains.count)
        var below: [[OSDID]] = Array(repeating: [], count: part.domains.count)
        var top: [OSDID] = []
        var copies = 0.0
        var kept = [Int](repeating: 0, count: part.domains.count)
        for osd in part.osds where isParticipating.indices.contains(Int(osd.rawValue)) {
            guard let position = shape.position(of: osd) else { continue }
            let held = holders[Int(osd.rawValue)].count
            guard isParticipating[Int(osd.rawValue)] else {
                var domain = position.domain
                while domain >= 0 {
                    kept[domain] += held
                    domain = part.domains[domain].parent
                }
                continue
            }
            copies += Double(held)
            if position.domain < 0 { top.append(osd) } else { below[position.domain].append(osd) }
            var domain = position.domain
            while domain >= 0 {
                weights[domain] += weight(osd, map)
                domain = part.domains[domain].parent
            }
        }
        var shares: [Double] = Array(repeating: 0, count: part.domains.count)
        for level in part.levels.indices {
            let limit = part.levels[level].capacity * Int(pool.groupCount)
            let parents = level == 0 ? [-1] : part.domains.indices.filter { part.domains[$0].level == level - 1 }
            for parent in parents {
                let children = part.domains.indices.filter {
                    part.domains[$0].level == level && part.domains[$0].parent == parent
                }
                let amount = parent < 0 ? copies : shares[parent]
                let limits = children.map { Double(max(0, limit - kept[$0])) }
                let dealt = Self.distribute(amount, children.map { weights[$0] }, limits)
                for (child, share) in zip(children, dealt.shares) { shares[child] = share }
                for index in dealt.bound {
                    let bucket = part.domains[children[index]].bucket
                    let (wants, capacity) = (dealt.wants[index], part.levels[level].capacity)
                    recordConstraint(
                        bucket, wants: wants, holds: limit, kept: kept[children[index]], capacity: capacity, map)
                }
            }
        }
        distribute(copies, to: top, map)
        for domain in part.domains.indices { distribute(shares[domain], to: below[domain], map) }
    }

    private mutating func distribute(_ amount: Double, to osds: [OSDID], _ map: OSDMap) {
        guard !osds.isEmpty else { return }
        let limits = osds.map { _ in Double(pool.groupCount) }
        let dealt = Self.distribute(amount, osds.map { weight($0, map) }, limits)
        for (osd, share) in zip(osds, dealt.shares) { ideals[Int(osd.rawValue)] = share }
        for index in dealt.bound {
            let (item, wants) = (ItemID(osds[index]), dealt.wants[index])
            recordConstraint(item, wants: wants, holds: Int(pool.groupCount), kept: 0, capacity: 1, map)
        }
    }

    private func weight(_ osd: OSDID, _ map: OSDMap) -> Double {
        Double(shape.position(of: osd)?.weight ?? 0) * Double(map.osds.reweights[Int(osd.rawValue)].rawValue) / 65536
    }

    private mutating func recordConstraint(
        _ item: ItemID, wants: Double, holds: Int, kept: Int, capacity: Int, _ map: OSDMap
    ) {
        guard wants > Double(holds - kept) + 1 else { return }
        let bucket = map.crush.bucket(item)
        let type = bucket.flatMap { map.crush.types[$0.type] } ?? "osd"
        let name = bucket?.name ?? item.osd?.description ?? "\(item)"
        bindings.append(
            BalancePlan.LimitingConstraint(
                pool: pool.id, domain: name,
                reason: "pool '\(pool.name)': the weight of \(type) '\(name)' asks for \(Int(wants.rounded())) "
                    + "copies, but a PG may have \(capacity) of its \(pool.size) there, which makes \(holds)"
                    + (kept == 0 ? "" : ", \(kept) of them on OSDs that are down")))
    }

    /// Distributes an amount by weight, with a limit for each receiver. Any excess over a limit goes to the other
    /// receivers.
    static func distribute(
        _ amount: Double, _ weights: [Double], _ limits: [Double]
    ) -> (shares: [Double], bound: [Int], wants: [Double]) {
        let total = weights.reduce(0, +)
        guard total > 0 else { return (weights.map { _ in 0 }, [], weights.map { _ in 0 }) }
        let wants = weights.map { amount * $0 / total }
        var shares = wants
        var bound: Set<Int> = []
        while true {
            let free = weights.indices.filter { !bound.contains($0) }
            let weight = free.reduce(0) { $0 + weights[$1] }
            let rest = amount - bound.reduce(0) { $0 + limits[$1] }
            var isDone = true
            for index in free where weight > 0 {
                shares[index] = max(0, rest) * weights[index] / weight
                if shares[index] > limits[index] {
                    bound.insert(index)
                    isDone = false
                }
            }
            for index in bound { shares[index] = limits[index] }
            if isDone { return (shares, bound.sorted(), wants) }
        }
    }

    // MARK: Moves

    /// True when the copy of a PG on `source` can go to `target`.
    func canMoveCopy(_ seed: UInt32, from source: OSDID, to target: OSDID) -> Bool {
        let pg = Int(seed)
        guard shape.allows(current[pg], replacing: source, by: target) else { return false }
        guard raw[pg].contains(target), !isCRUSHChoice(pg, source, target) else { return true }
        // The target's own copy was moved away. In an erasure-coded pool positions matter, so an exchange would move
        // both shards.
        return pool.canShift
    }

    /// True when CRUSH chose the target for the position that the source has now.
    private func isCRUSHChoice(_ pg: Int, _ source: OSDID, _ target: OSDID) -> Bool {
        items[pg].contains { $0.from == target && $0.to == source }
    }

    /// Moves the copy of a PG.
    mutating func moveCopy(_ seed: UInt32, from source: OSDID, to target: OSDID) {
        let pg = Int(seed)
        guard let position = current[pg].firstIndex(of: source) else {
            preconditionFailure("\(pool.id).\(seed) has no copy on \(source)")
        }
        current[pg][position] = target
        let index = items[pg].firstIndex { $0.to == source }
        let other = items[pg].firstIndex { $0.from == target }
        switch (index, other) {
        case (let index?, let other?) where index == other: items[pg].remove(at: index)
        case (let index?, let other?):
            items[pg][index].to = items[pg][other].to
            items[pg].remove(at: other)
        case (let index?, nil): items[pg][index].to = target
        case (nil, let other?): items[pg][other].from = source
        case (nil, nil): items[pg].append(UpmapItem(from: source, to: target))
        }
        if let index = holders[Int(source.rawValue)].firstIndex(of: seed) {
            holders[Int(source.rawValue)].swapAt(index, holders[Int(source.rawValue)].count - 1)
            holders[Int(source.rawValue)].removeLast()
        }
        holders[Int(target.rawValue)].append(seed)
        if isParticipating[Int(source.rawValue)] { surplus[Int(source.rawValue)] -= 1 }
        if isParticipating[Int(target.rawValue)] { surplus[Int(target.rawValue)] += 1 }
    }

    /// Scores the move of this copy; higher is better. Redirecting a copy that the plan already moves costs no extra
    /// move. Returning a copy to CRUSH's choice removes an upmap item.
    func moveScore(_ seed: UInt32, from source: OSDID, to target: OSDID) -> Int {
        let pg = Int(seed)
        if !start[pg].contains(source) { return start[pg].contains(target) ? 3 : 2 }
        return isCRUSHChoice(pg, source, target) ? 1 : 0
    }
}

extension OSDMap {
    /// Applies the PG's upmap items to a raw set, as if all OSDs were up.
    func placementIfAllUp(_ raw: [OSDID], _ pg: PGID) -> [OSDID] {
        var set = raw
        applyUpmaps(pg, to: &set)
        return set
    }
}
