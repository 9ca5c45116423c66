import ClusterMap
import ObjectStore
import Reports
import Storage
import Wire

/// Compares the figures of `df` with the stores. The offline check then compares the stores' counts with their keys.
extension SimulatedCluster {
    /// Call this at rest.
    func compareCounts() -> [String] {
        var problems: [String] = []
        // Folds, trimming and scrubs may change a count until the next report.
        for _ in 0..<10 {
            problems = countProblems()
            if problems.isEmpty { break }
            run(milliseconds: 1000)
        }
        return problems
    }

    private func countProblems() -> [String] {
        guard let map = administrator.map, map.supports(.spaceCounts), let pool = map.pools[Self.pool] else {
            return []
        }
        let stores = osds.compactMap { $0?.store }
        guard stores.allSatisfy({ $0.spaceByPool != nil }) else { return [] }
        var (problems, sum) = ([String](), SpaceCount())
        for pg in pool.groups {
            let placement = map.placement(of: pg),
                range = ObjectRange(pool: pool.id, seed: pg.seed, bits: pool.bits(ofGroup: pg.seed))
            let counts = (placement.copies?.acting ?? placement.acting).compactMap {
                osds[Int($0.rawValue)]?.store.space(in: range)
            }
            if Set(counts.map { [$0.objects, $0.data, $0.coded, $0.omap] }).count > 1 {
                problems.append("the copies of \(pg) count differently: \(counts)")
            }
            sum.add(counts.first ?? SpaceCount())
        }
        let used = stores.flatMap { [$0.spaceByPool?[pool.id], $0.spaceByPool?[pool.id.shardPool]] }.reduce(0) {
            $0 + ($1?.allocated ?? 0)
        }
        guard let reply = send("df", [:]), let report = try? SpaceReport(json: reply.output),
            let stats = report.pools.first(where: { $0.id == pool.id.rawValue })?.stats
        else { return problems + ["df has no answer"] }
        let (shown, real) = (
            [stats.objects, stats.stored, stats.bytesUsed], [sum.objects, sum.data, used].map { UInt64($0) }
        )
        return problems
            + (shown == real ? [] : ["df shows \(shown) as objects, stored and used, but the stores have \(real)"])
    }
}
