import CRUSH
import Wire

/// The constraints that a rule puts on the OSDs of a PG. They show whether an OSD can be replaced, without running
/// CRUSH.
///
/// A rule has one or more parts, each with take, choose steps and emit. Each choose step above the OSDs is a level. A
/// level limits the number of domains that a PG uses, and the number of its OSDs in each domain.
struct RuleShape {
    /// A choose step above the OSDs.
    struct Level {
        /// The maximum number of domains that a PG's OSDs may be in, within one domain of the level above.
        var domains: Int
        /// The maximum number of a PG's OSDs in one domain.
        var capacity: Int
    }

    /// A domain of a level, or the whole part.
    struct Domain {
        var bucket: ItemID
        /// The domain of the level above; -1 if there is none.
        var parent: Int
        var level: Int
    }

    /// One part of the rule, from take to emit.
    struct Part {
        /// How many OSDs of a PG the part chooses.
        var copies: Int
        var levels: [Level] = []
        var take: ItemID
        var domains: [Domain] = []
        /// The OSDs that the part can choose.
        var osds: [OSDID] = []
    }

    /// The position of an OSD in the rule.
    struct Position {
        /// The part that can choose the OSD; -1 when none can.
        var part = -1
        /// The index of the OSD's lowest domain in the part; -1 when there is no level.
        var domain = -1
        var weight: UInt32 = 0
    }

    private(set) var parts: [Part] = []
    /// Indexed by OSD ID.
    private var positions: [Position] = []

    /// The shape of a pool's rule. Throws, with the reason, when upmap items cannot be checked against the rule.
    init(of pool: Pool, in crush: CRUSHMap) throws(BalanceError) {
        guard let rule = crush.rule(RuleID(pool.rule)), pool.ruleFits(in: crush) else {
            throw BalanceError("pool '\(pool.name)': its rule \(pool.rule) does not exist or is not for such a pool")
        }
        var open: (take: ItemID, steps: [(count: Int, type: TypeID, leaf: Bool)])?
        var left = Int(pool.size)
        for step in rule.steps {
            if case .take(let item) = step {
                open = (item, [])
            } else if let choice = Self.parseChooseStep(step) {
                open?.steps.append((choice.count > 0 ? choice.count : choice.count + left, choice.type, choice.leaf))
            } else if case .emit = step {
                guard let (take, steps) = open, left > 0 else { continue }
                try addPart(take, steps, left: &left, pool, crush)
                open = nil
            }
        }
        guard parts.contains(where: { !$0.osds.isEmpty }) else {
            throw BalanceError("pool '\(pool.name)': its rule '\(rule.name)' chooses no OSDs")
        }
    }

    private static func parseChooseStep(_ step: Rule.Step) -> (count: Int, type: TypeID, leaf: Bool)? {
        switch step {
        case .chooseFirstN(let count, let type), .chooseIndep(let count, let type): (Int(count), type, false)
        case .chooseLeafFirstN(let count, let type), .chooseLeafIndep(let count, let type): (Int(count), type, true)
        case .take, .emit, .setChooseTries, .setChooseLeafTries, .setChooseLocalTries, .setChooseLocalFallbackTries,
            .setChooseLeafVaryR, .setChooseLeafStable:
            nil
        }
    }

    private mutating func addPart(
        _ take: ItemID, _ steps: [(count: Int, type: TypeID, leaf: Bool)], left: inout Int, _ pool: Pool,
        _ crush: CRUSHMap
    ) throws(BalanceError) {
        let all = steps.reduce(1) { $0 * max($1.count, 0) }
        guard let last = steps.last, last.leaf || last.type == .osd, all > 0 else { return }
        var part = Part(copies: min(all, left), take: take)
        left -= part.copies
        var below = all
        var types: [TypeID] = []
        for step in steps where step.type != .osd {
            below /= step.count
            part.levels.append(Level(domains: step.count, capacity: below))
            types.append(step.type)
        }
        guard let root = crush.bucket(take) else { return }
        var seen: Set<ItemID> = []
        do throws(DuplicatePath) {
            try collectDomains(root, level: 0, parent: -1, types, crush, &part, &seen)
        } catch {
            let name = crush.name(of: error.item) ?? "\(error.item)"
            throw BalanceError(
                "pool '\(pool.name)': its rule can reach '\(name)' in two ways, so its PGs cannot be balanced")
        }
        parts.append(part)
    }

    /// The rule reaches a bucket or an OSD by two paths.
    private struct DuplicatePath: Error { var item: ItemID }

    /// Finds the domains and the OSDs below a bucket. Throws at the first item that it reaches a second time: otherwise
    /// buckets with several parents would multiply from level to level. `CRUSHLimits.depth` bounds the recursion.
    private mutating func collectDomains(
        _ bucket: Bucket, level: Int, parent: Int, _ types: [TypeID], _ crush: CRUSHMap, _ part: inout Part,
        _ seen: inout Set<ItemID>
    ) throws(DuplicatePath) {
        for item in bucket.items where item.weight > .zero {
            if let osd = item.id.osd {
                // CRUSH never reaches an OSD that lacks an ancestor at some level.
                guard level == types.count else { continue }
                let position = Position(part: parts.count, domain: parent, weight: item.weight.rawValue)
                guard setPosition(position, of: osd) else { throw DuplicatePath(item: item.id) }
                part.osds.append(osd)
            } else if let below = crush.bucket(item.id) {
                guard seen.insert(item.id).inserted else { throw DuplicatePath(item: item.id) }
                if level < types.count, below.type == types[level] {
                    part.domains.append(Domain(bucket: item.id, parent: parent, level: level))
                    try collectDomains(
                        below, level: level + 1, parent: part.domains.count - 1, types, crush, &part, &seen)
                } else {
                    try collectDomains(below, level: level, parent: parent, types, crush, &part, &seen)
                }
            }
        }
    }

    /// False if the OSD already has a position.
    private mutating func setPosition(_ position: Position, of osd: OSDID) -> Bool {
        let index = Int(osd.rawValue)
        if index >= positions.count {
            positions.append(contentsOf: repeatElement(Position(), count: index + 1 - positions.count))
        }
        guard positions[index].part < 0 else { return false }
        positions[index] = position
        return true
    }

    /// The position of the OSD; nil when the rule cannot choose it.
    @inline(__always)
    func position(of osd: OSDID) -> Position? {
        let index = Int(osd.rawValue)
        guard index >= 0, index < positions.count, positions[index].part >= 0 else { return nil }
        return positions[index]
    }

    /// True when `replacement` can replace `replaced` in `set`: the rule can choose it there, it is not in the set yet,
    /// and none of its domains exceeds its capacity.
    func allows(_ set: [OSDID], replacing replaced: OSDID, by replacement: OSDID) -> Bool {
        guard let index = position(of: replacement), let old = self.position(of: replaced), index.part == old.part
        else {
            return false
        }
        return !set.contains(replacement) && fitsDomainLimits(index, in: set, without: replaced)
    }

    /// True when `set` follows the rule as it is.
    func isValidPlacement(_ set: [OSDID]) -> Bool {
        set.allSatisfy { osd in
            osd == .none || position(of: osd).map { fitsDomainLimits($0, in: set, without: osd) } ?? false
        }
    }

    /// True if an OSD at `position` can fill a hole in `set`. If the rule spreads a PG over several domains, the PG may
    /// use more domains than the rule asks for. That is just as safe.
    func hasRoom(for position: Position, in set: [OSDID]) -> Bool {
        fitsDomainLimits(position, in: set, without: .none, maySpread: true)
    }

    /// True if every domain above `position` has capacity for one more OSD.
    private func fitsDomainLimits(
        _ position: Position, in set: [OSDID], without replaced: OSDID, maySpread: Bool = false
    ) -> Bool {
        let part = parts[position.part]
        var domain = position.domain
        var level = part.levels.count - 1
        // For each domain of the new OSD, from the lowest up: counts the OSDs in it, and the domains of its level in
        // use.
        while level >= 0 {
            let parent = part.domains[domain].parent
            var here = 1
            var isNew = true
            for osd in set where osd != replaced && osd != .none {
                if self.domain(of: osd, level: level, in: position.part) == domain {
                    here += 1
                    isNew = false
                }
            }
            guard here <= part.levels[level].capacity else { return false }
            if isNew, !maySpread || part.levels[level].domains == 1 {
                let others = usedDomainCount(below: parent, level, set, without: replaced, in: position.part)
                guard others < part.levels[level].domains else { return false }
            }
            domain = parent
            level -= 1
        }
        return true
    }

    /// How many domains of a level below `parent` the set uses.
    private func usedDomainCount(
        below parent: Int, _ level: Int, _ set: [OSDID], without replaced: OSDID, in part: Int
    ) -> Int {
        var count = 0
        for (index, osd) in set.enumerated() where osd != replaced && osd != .none {
            let its = self.domain(of: osd, level: level, in: part)
            guard its >= 0, parts[part].domains[its].parent == parent else { continue }
            let isFirst = !set[..<index].contains { other in
                other != replaced && self.domain(of: other, level: level, in: part) == its
            }
            if isFirst { count += 1 }
        }
        return count
    }

    /// The domain of a level that an OSD is in; -1 when the part cannot choose it.
    @inline(__always)
    func domain(of osd: OSDID, level: Int, in part: Int) -> Int {
        guard let index = position(of: osd), index.part == part else { return -1 }
        let part = parts[part]
        var domain = index.domain
        while domain >= 0, part.domains[domain].level > level { domain = part.domains[domain].parent }
        return domain
    }
}
