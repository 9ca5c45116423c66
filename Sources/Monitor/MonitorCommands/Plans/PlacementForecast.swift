import ClusterMap
import ClusterState
import Protocol
import Wire

/// What a change of the map does to the copies of PGs, in clauses.
struct PlacementForecast {
    private let before: MapDraft
    private let after: MapDraft
    private let view: ClusterView

    init(from before: MapDraft, to after: MapDraft, _ view: ClusterView) {
        (self.before, self.after, self.view) = (before, after, view)
    }

    /// The PGs that have too few running OSDs afterwards.
    var stops: [String] {
        let isAnyDown = after.settled.contains { before.map.isUp($0) && !after.map.isUp($0) }
        func stopped(_ pool: Pool, in map: OSDMap) -> Int {
            map.placements(of: pool).count {
                $0.actingCopies.count < pool.minCopies
                    || pool.erasure != nil && $0.shardHolders.count < Int(pool.minSize)
            }
        }
        return before.map.namedPools.compactMap { old in
            guard let new = after.map.pools[old.id], isAnyDown || new.minSize > old.minSize else { return nil }
            let count = stopped(new, in: after.map) - stopped(old, in: before.map)
            return count > 0 ? "\(count) PGs of pool '\(old.name)' do not serve until more OSDs are up" : nil
        }
    }

    /// This maps all PGs several times, so it is only for a plan that somebody reads.
    var notes: [String] { redundancy + neededData + movement }

    private var redundancy: [String] {
        after.map.namedPools.compactMap { pool in
            let old = before.map.pools[pool.id]
            guard pool.erasure == nil, pool.minSize == 1, pool.size != old?.size || old?.minSize != 1 else {
                return nil
            }
            return pool.size == 1
                ? "pool '\(pool.name)' has a single copy, so one failed disk loses data"
                : "pool '\(pool.name)' has min_size 1: it accepts writes while only one copy works, and loses them "
                    + "if that disk fails too"
        }
    }

    private var neededData: [String] {
        var osds = before.map.osdsInOrder.filter { after.map.osds[$0.id]?.lostAt != $0.record.lostAt }.map(\.id)
        if before.records.removal == nil, let host = after.records.removal?.host {
            osds += HostTable(view)[host]?.osds ?? []
        }
        let used = Set(osds.filter { before.map.osds[$0]?.upFrom != Epoch.none })
        guard !used.isEmpty, (try? OSDSafety.checkRemoval(of: used, view)) == nil else { return [] }
        return ["some PGs are not complete on other OSDs, so acknowledged writes may be lost"]
    }

    private var movement: [String] {
        let reweighted = before.map.osdsInOrder.filter { after.map.osds[$0.id]?.reweight != $0.record.reweight }
        let leaving = reweighted.filter { $0.record.isIn && after.map.osds[$0.id]?.isIn != true }.map(\.id)
        func isReshaped(_ pool: Pool) -> Bool {
            before.map.pools[pool.id].map { ($0.size, $0.rule) != (pool.size, pool.rule) } ?? true
        }
        let movesAll = !reweighted.isEmpty || before.map.crush != after.map.crush
        let pools = after.map.namedPools.filter { movesAll || isReshaped($0) }
        guard !pools.isEmpty else { return [] }
        let future = after.map.withRepairedPlacement(after: before.map, after.records, pools: pools)
        var clauses: [String] = pools.compactMap { pool in
            guard let places = future.fewestOSDs(of: pool), places < Int(pool.size) else { return nil }
            let former = before.map.pools[pool.id].flatMap(before.map.fewestOSDs) ?? 0
            guard isReshaped(pool) || !leaving.isEmpty || places < former else { return nil }
            let effect =
                before.map.pools[pool.id] != nil
                ? "so not all its data can move"
                : places < Int(pool.minSize) ? "so it does not serve" : "so it stays degraded"
            return "too few hosts or OSDs remain for pool '\(pool.name)': there are places for \(places) of its "
                + "\(pool.size) \(pool.partsName), \(effect) until others are added"
        }
        if clauses.isEmpty, !leaving.isEmpty {
            let reports = leaving.compactMap { view.watch.reports[$0]?.statistics }
            let (capacity, used) = (reports.reduce(0) { $0 &+ $1.capacity }, reports.reduce(0) { $0 &+ $1.used })
            if capacity > 0 {
                clauses.append(
                    "the cluster loses \(TextFormat.bytes(capacity)) of its capacity, and up to "
                        + "\(TextFormat.bytes(used)) move to other OSDs")
            }
        }
        if let (osd, share) = view.overfilledOSD(in: future) {
            clauses.append(
                "there is not enough space for the data that moves: \(osd) would be \(Int(share * 100)) % full")
        }
        return clauses
    }
}
