import CRUSH
import Wire

/// Computes upmap items that give every OSD its share of the PGs of every pool, and of all pools together, to within
/// one copy of the ideal. It moves as little as possible.
///
/// The ideal of an OSD follows from its weight and reweight among the OSDs that the pool's rule can choose. No failure
/// domain gets more than the rule lets it hold. If the rule allows it, a copy moves directly from an OSD that has too
/// many to one that has too few; otherwise along the shortest path through other OSDs. Every step follows the rule. The
/// same map always gives the same plan.
public struct Balancer {
    private var pools: [PoolBalance] = []
    /// Each OSD's surplus of copies over all pools, indexed by OSD ID.
    private var total: [Double]
    private let limit: Int
    private var steps = 0
    /// How many more attempts to place a copy are allowed, so that the search does not delay a monitor.
    private var stepsLeft = 30_000_000
    private var plan = BalancePlan()

    /// A plan for these pools, or for all.
    ///
    /// - Parameters:
    ///   - map: the map as it is.
    ///   - ids: the pools to balance; those that do not exist are left out.
    ///   - limit: the most steps to take. The plan ends there, and is valid up to that point.
    public static func plan(for map: OSDMap, pools ids: [PoolID]? = nil, limit: Int = .max) -> BalancePlan {
        var balancer = Balancer(map, ids, limit: limit)
        balancer.run()
        return balancer.finishPlan(map)
    }

    /// The ideal number of copies of each OSD over all pools. An OSD that is down keeps what it has.
    public static func idealCopyCounts(of map: OSDMap) -> [OSDID: Double] {
        var ideals: [OSDID: Double] = [:]
        for pool in map.poolsInOrder {
            guard let balance = try? PoolBalance(pool, in: map) else { continue }
            for (osd, _) in map.osds {
                let index = Int(osd.rawValue)
                let share =
                    balance.isParticipating[index] ? balance.ideals[index] : Double(balance.holders[index].count)
                ideals[osd, default: 0] += share
            }
        }
        return ideals
    }

    private init(_ map: OSDMap, _ ids: [PoolID]?, limit: Int) {
        self.limit = limit
        total = Array(repeating: 0, count: map.osds.reweights.count)
        for pool in map.poolsInOrder where ids?.contains(pool.id) ?? true {
            do throws(BalanceError) {
                let balance = try PoolBalance(pool, in: map)
                for osd in total.indices { total[osd] += balance.surplus[osd] }
                plan.before[pool.id] = BalancePlan.Spread(balance.surplus)
                plan.leastMoves += Self.minimumMoveCount(balance.surplus)
                plan.bindings += balance.bindings
                pools.append(balance)
            } catch {
                plan.skipped[pool.id] = error
            }
        }
        plan.totalBefore = BalancePlan.Spread(total)
    }

    private static func minimumMoveCount(_ surplus: [Double]) -> Int {
        let slack = BalancePlan.Spread.slack
        var give = 0
        var get = 0
        for value in surplus {
            if value > 1 + slack { give += Int((value - 1 - slack).rounded(.up)) }
            if value < -1 - slack { get += Int((-1 - slack - value).rounded(.up)) }
        }
        return max(give, get)
    }

    // MARK: Rounds

    private mutating func run() {
        for pool in pools.indices { equalizeLoad(.pool(pool)) }
        if pools.count > 1 { equalizeLoad(.all) }
    }

    /// What is being balanced.
    private enum Scope {
        case pool(Int)
        case all
    }

    private func surplusByOSD(_ scope: Scope) -> [Double] {
        switch scope {
        case .pool(let pool): pools[pool].surplus
        case .all: total
        }
    }

    private func participatingOSDs(_ scope: Scope) -> [Int] {
        total.indices.filter { osd in
            switch scope {
            case .pool(let pool):
                pools[pool].isParticipating[osd] && pools[pool].shape.position(of: OSDID(Int32(osd))) != nil
            case .all: pools.contains { $0.isParticipating[osd] }
            }
        }
    }

    /// Moves copies until every OSD is within one copy of the ideal, or nothing more can be moved.
    private mutating func equalizeLoad(_ scope: Scope) {
        let members = participatingOSDs(scope)
        let one = 1 + BalancePlan.Spread.slack
        while steps < limit, stepsLeft > 0 {
            let load = surplusByOSD(scope)
            let high = members.filter { load[$0] > one }.sorted { isLessLoaded($1, $0, load) }
            let low = members.filter { load[$0] < -one }.sorted { isLessLoaded($0, $1, load) }
            if high.isEmpty, low.isEmpty { return }
            let receivers = members.filter { load[$0] <= BalancePlan.Spread.slack }.sorted {
                isLessLoaded($0, $1, load)
            }
            let donors = members.filter { load[$0] >= -BalancePlan.Spread.slack }.sorted { isLessLoaded($1, $0, load) }
            let hasMoved =
                high.isEmpty
                ? exchangeCopies(low, with: donors, isGiving: false, scope)
                : exchangeCopies(high, with: receivers, isGiving: true, scope)
            if hasMoved { continue }
            let isRelieved =
                high.contains { moveAlongShortestPath(from: [$0], to: receivers, scope) }
                || low.contains { moveAlongShortestPath(from: donors, to: [$0], scope) }
            if !isRelieved { return }
        }
        // The search budget is spent. Another run is worthwhile only if this one has made progress.
        plan.isCut = steps > 0
    }

    /// Orders by load, then by the load of all pools, then by OSD ID.
    private func isLessLoaded(_ left: Int, _ right: Int, _ load: [Double]) -> Bool {
        if load[left] != load[right] { return load[left] < load[right] }
        return total[left] == total[right] ? left < right : total[left] < total[right]
    }

    /// Each OSD in `wanting` gives or gets one copy. Its partner is the first of `partners` that the rule allows and
    /// that has not taken part in this round.
    private mutating func exchangeCopies(
        _ wanting: [Int], with partners: [Int], isGiving: Bool, _ scope: Scope
    ) -> Bool {
        var served = Set<Int>()
        for one in wanting where steps < limit && stepsLeft > 0 {
            for other in partners where !served.contains(other) {
                let (source, target) = isGiving ? (one, other) : (other, one)
                guard let (pool, seed) = bestCopyToMove(from: source, to: target, scope) else { continue }
                moveCopy(pool, seed, source, target)
                served.insert(other)
                break
            }
        }
        return !served.isEmpty
    }

    /// The best copy to move from one OSD to another; nil when the rule allows none.
    private mutating func bestCopyToMove(from source: Int, to target: Int, _ scope: Scope) -> (pool: Int, seed: UInt32)?
    {
        guard source != target else { return nil }
        let (from, to) = (OSDID(Int32(source)), OSDID(Int32(target)))
        var best: (pool: Int, seed: UInt32)?
        var bestPreference = -1
        for pool in poolIndices(scope) where mayMove(pool, source, target, scope) {
            for seed in pools[pool].holders[source] {
                stepsLeft -= 1
                let preference = pools[pool].moveScore(seed, from: from, to: to)
                guard preference > bestPreference, pools[pool].canMoveCopy(seed, from: from, to: to) else { continue }
                best = (pool, seed)
                bestPreference = preference
                if preference >= 2 { return best }
            }
        }
        return best
    }

    private func poolIndices(_ scope: Scope) -> Range<Int> {
        switch scope {
        case .pool(let pool): pool..<pool + 1
        case .all: pools.indices
        }
    }

    /// Balancing all pools together must not undo the balance of one pool.
    private func mayMove(_ pool: Int, _ source: Int, _ target: Int, _ scope: Scope) -> Bool {
        guard pools[pool].isParticipating[source], pools[pool].isParticipating[target] else { return false }
        guard case .all = scope else { return true }
        let slack = BalancePlan.Spread.slack
        return pools[pool].surplus[source] >= -slack && pools[pool].surplus[target] <= slack
    }

    private mutating func moveCopy(_ pool: Int, _ seed: UInt32, _ source: Int, _ target: Int) {
        pools[pool].moveCopy(seed, from: OSDID(Int32(source)), to: OSDID(Int32(target)))
        total[source] -= 1
        total[target] += 1
        steps += 1
    }

    // MARK: Paths

    private struct Hop {
        var pool: Int
        var seed: UInt32
        var source: Int
        var target: Int
    }

    /// Moves a copy from one of `sources` to one of `targets` along the shortest path through other OSDs: each OSD on
    /// the path gives one copy and gets one. False when there is no path.
    private mutating func moveAlongShortestPath(from sources: [Int], to targets: [Int], _ scope: Scope) -> Bool {
        let goals = Set(targets)
        let members = participatingOSDs(scope)
        var unseen = Set(members).subtracting(sources)
        var hops: [Int: Hop] = [:]
        var queue = sources
        var next = 0
        while next < queue.count, stepsLeft > 0 {
            let source = queue[next]
            next += 1
            for target in members where unseen.contains(target) {
                guard let (pool, seed) = bestCopyToMove(from: source, to: target, scope) else { continue }
                unseen.remove(target)
                hops[target] = Hop(pool: pool, seed: seed, source: source, target: target)
                if goals.contains(target) {
                    if applyPath(hops, to: target) { return true }
                    continue
                }
                queue.append(target)
            }
        }
        return false
    }

    /// Follows the path that ends at `target`. Hops of the same PG may conflict; then nothing is moved.
    private mutating func applyPath(_ hops: [Int: Hop], to target: Int) -> Bool {
        var path: [Hop] = []
        var position = target
        while let hop = hops[position] {
            path.append(hop)
            position = hop.source
        }
        let before = (pools, total, steps)
        for hop in path {
            let (from, to) = (OSDID(Int32(hop.source)), OSDID(Int32(hop.target)))
            guard pools[hop.pool].holders[hop.source].contains(hop.seed),
                pools[hop.pool].canMoveCopy(hop.seed, from: from, to: to)
            else {
                (pools, total, steps) = before
                return false
            }
            moveCopy(hop.pool, hop.seed, hop.source, hop.target)
        }
        return true
    }

    // MARK: Result

    private consuming func finishPlan(_ map: OSDMap) -> BalancePlan {
        for balance in pools {
            let pool = balance.pool
            plan.after[pool.id] = BalancePlan.Spread(balance.surplus)
            for seed in 0..<pool.groupCount {
                let pg = PGID(pool: pool.id, seed: seed)
                let items = balance.items[Int(seed)]
                let (before, after) = (balance.start[Int(seed)], balance.current[Int(seed)])
                let gone = before.filter { !after.contains($0) }
                let come = after.filter { !before.contains($0) }
                for (from, to) in zip(gone, come) { plan.moves.append(.init(pg: pg, from: from, to: to)) }
                if before != after, (map.exceptions.upmapItems[pg] ?? []) != items {
                    plan.changes.upmapItems[pg] = items
                }
            }
            if let after = plan.after[pool.id], !after.isWithinOne, !plan.isCut { reportImbalance(balance, map) }
        }
        plan.totalAfter = BalancePlan.Spread(total)
        return plan
    }

    /// Reports, by failure domain, the OSDs that remain more than one copy from their ideal.
    private mutating func reportImbalance(_ balance: PoolBalance, _ map: OSDMap) {
        var named = Set<String>()
        for (osd, surplus) in balance.surplus.enumerated() where abs(surplus) > 1 + BalancePlan.Spread.slack {
            let id = OSDID(Int32(osd))
            guard let position = balance.shape.position(of: id) else { continue }
            let bucket = position.domain < 0 ? nil : balance.shape.parts[position.part].domains[position.domain].bucket
            let name = bucket.flatMap { map.crush.bucket($0)?.name } ?? id.description
            guard named.insert(name).inserted else { continue }
            let amount = surplus > 0 ? "more" : "less"
            plan.bindings.append(
                .init(
                    pool: balance.pool.id, domain: name,
                    reason:
                        "pool '\(balance.pool.name)': \(id) in '\(name)' keeps \(rounded(abs(surplus))) copies \(amount) "
                        + "than its weight asks for, since "
                        + (stepsLeft > 0 ? "the rule lets none of its PGs move" : "no solution was found in time"))
            )
        }
    }

    private func rounded(_ value: Double) -> String {
        let tenths = Int((value * 10).rounded())
        return "\(tenths / 10).\(tenths % 10)"
    }
}
