import CRUSH
import Wire

extension OSDMap {
    /// Throws unless these upmap items of a PG take effect, one after another, and follow the rule of its pool. The
    /// error names the first problem.
    public func check(_ items: [UpmapItem], of pg: PGID, in pool: Pool) throws(BalanceError) {
        guard !pool.isToBeMerged(pg.seed) else {
            throw BalanceError(
                "PG \(pg) is to be merged: it must stay on the OSDs of the PGs that it is merged with")
        }
        let shape = try RuleShape(of: pool, in: crush)
        var set = setBeforeUpmapItems(of: pg, in: pool)
        for item in items {
            func refuse(_ why: String) -> BalanceError {
                BalanceError("\(item.to) cannot replace \(item.from) in PG \(pg): \(why)")
            }
            let formatted = "[" + set.map { $0 == .none ? "NONE" : "\($0.rawValue)" }.joined(separator: ",") + "]"
            guard let position = set.firstIndex(of: item.from) else {
                throw refuse("\(item.from) is not in \(formatted)")
            }
            guard !set.contains(item.to) else { throw refuse("it is in \(formatted) already") }
            guard !osds.isOut(item.to) else { throw refuse("it is out") }
            guard shape.position(of: item.to) != nil else {
                throw refuse("the rule of pool '\(pool.name)' does not choose it")
            }
            set[position] = item.to
        }
        // Check this at the end, since one upmap item may make room for another.
        for item in items where set.contains(item.to) {
            var bare = set
            if let position = bare.firstIndex(of: item.to) { bare[position] = item.from }
            guard shape.allows(bare, replacing: item.from, by: item.to) || shape.isValidPlacement(set) else {
                throw BalanceError(
                    "\(item.to) cannot replace \(item.from) in PG \(pg): its failure domain has a copy of "
                        + "the PG already")
            }
        }
    }

    /// Returns the upmap items that take effect on `base` and follow the rule, and the resulting set. One item may make
    /// room for another. If all of them together break the rule, each is checked after those before it.
    func effectiveItems(_ items: [UpmapItem], on base: [OSDID], _ shape: RuleShape) -> (
        items: [UpmapItem], set: [OSDID]
    ) {
        func apply(_ allows: ([OSDID], UpmapItem) -> Bool) -> (items: [UpmapItem], set: [OSDID]) {
            var set = base
            let kept = items.filter { item in
                guard !osds.isOut(item.to), !set.contains(item.to), let position = set.firstIndex(of: item.from),
                    allows(set, item)
                else { return false }
                set[position] = item.to
                return true
            }
            return (kept, set)
        }
        let all = apply { _, _ in true }
        if all.items.isEmpty || shape.isValidPlacement(all.set) { return all }
        return apply { shape.allows($0, replacing: $1.from, by: $1.to) }
    }

    /// The set that CRUSH, or the PG's upmap, chooses.
    private func setBeforeUpmapItems(of pg: PGID, in pool: Pool) -> [OSDID] {
        var bare = self
        bare.exceptions = PGExceptions()
        var buffer = PlacementBuffer()
        bare.place(pg.seed, in: pool, into: &buffer)
        if let list = exceptions.upmaps[pg], !list.contains(where: { $0 != .none && osds.isOut($0) }) { return list }
        return buffer.raw
    }

    /// The changes that remove upmaps which no longer take effect or no longer follow the rule, after OSDs went out or
    /// were removed, or the hierarchy changed. The other items of a PG stay.
    public var staleUpmaps: PGExceptions {
        var changes = PGExceptions()
        var shapes: [PoolID: RuleShape] = [:]
        for pg in Set(exceptions.upmaps.keys).union(exceptions.upmapItems.keys) {
            guard let pool = pools[pg.pool], pg.seed < pool.groupCount, !pool.isToBeMerged(pg.seed) else {
                if exceptions.upmaps[pg] != nil { changes.upmaps[pg] = [] }
                if exceptions.upmapItems[pg] != nil { changes.upmapItems[pg] = [] }
                continue
            }
            if shapes[pool.id] == nil { shapes[pool.id] = try? RuleShape(of: pool, in: crush) }
            // If PGs cannot be checked against a rule, their upmaps are left to the administrator.
            guard let shape = shapes[pool.id] else { continue }
            if let list = exceptions.upmaps[pg],
                list.contains(where: { $0 != .none && (osds.isOut($0) || shape.position(of: $0) == nil) })
            {
                changes.upmaps[pg] = []
            }
            guard let items = exceptions.upmapItems[pg] else { continue }
            let kept = effectiveItems(items, on: setBeforeUpmapItems(of: pg, in: pool), shape).items
            if kept != items { changes.upmapItems[pg] = kept }
        }
        return changes
    }
}
