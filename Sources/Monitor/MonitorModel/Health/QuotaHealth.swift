import ClusterMap

/// The checks of pools' quotas.
struct QuotaHealth {
    private let view: ClusterView

    init(_ view: ClusterView) { self.view = view }

    /// The pools that have reached their own quota.
    var fullPools: [Pool] { view.map.namedPools.filter { $0.quota?.isReached == true && !lacksSpace($0) } }

    /// A full OSD marks the data pools of file systems as full, because their clients wait only for that mark.
    private func lacksSpace(_ pool: Pool) -> Bool {
        guard let quota = pool.quota, quota.isReached, pool.hasFileData else { return false }
        return quota.bytes == 0 && quota.objects == 0
            || view.hasFullOSD && !quota.isReached(by: view.contents(of: pool))
    }

    /// The limit that the pool is closest to, as `set-quota` calls it, and the share of it that is used.
    func closestLimit(of pool: Pool) -> (name: String, share: Double)? {
        guard let quota = pool.quota else { return nil }
        let contents = view.contents(of: pool).withoutKept(in: pool, view.records)
        return [("max_bytes", contents.bytes, quota.bytes), ("max_objects", contents.objects, quota.objects)]
            .filter { $0.2 > 0 }.map { (name: $0.0, share: Double($0.1) / Double($0.2)) }.max { $0.share < $1.share }
    }

    func check(_ add: AddCheck) {
        let full = view.map.namedPools.filter { $0.quota?.isReached == true }
        add(
            "POOL_FULL", .warning, "\(full.count) pool(s) full", full.count,
            full.map { "pool '\($0.name)' is full (\(lacksSpace($0) ? "no space" : "running out of quota"))" },
            advice: full.allSatisfy(lacksSpace) ? HealthAdvice.byCheck["OSD_FULL"] : nil)
        let near = view.map.namedPools.filter { $0.quota?.isReached == false }.compactMap { pool in
            closestLimit(of: pool).flatMap { $0.share >= FullRatio.nearQuota ? (pool: pool.name, limit: $0) : nil }
        }
        add(
            "POOL_NEAR_FULL", .warning, "\(near.count) pool(s) near their quota", near.count,
            near.map { "pool '\($0.pool)' has \(Int(min($0.limit.share, 1) * 100)) % of its quota" },
            for: near.map { ["POOL": $0.pool.text, "LIMIT": $0.limit.name] })
    }
}
