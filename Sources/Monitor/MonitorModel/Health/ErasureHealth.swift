import CRUSH
import ClusterMap
import ClusterState
import Protocol
import Wire

/// The checks of erasure-coded pools.
extension ClusterView {
    /// Reports PGs that cannot encode data. They replicate all new writes, which takes more space.
    func checkBlockedEncoding(_ add: AddCheck) {
        var lines: [String] = []
        for pool in map.poolsInOrder {
            guard let needed = pool.erasure.map({ $0.dataShards + 1 }) else { continue }
            for state in states(of: pool) where state.isServing {
                let shardHolders = state.pg.placement.shardHolders
                let full = shardHolders.first { watch.reports[$0]?.statistics.isFull == true }
                let name = "pg \(state.id) of pool '\(pool.name)'"
                if let full {
                    lines.append(
                        "\(name) takes \(pool.compression.isOn ? "only overwrites" : "no writes"): \(full) is full")
                } else if shardHolders.count < needed {
                    let overlay = TextFormat.bytes(state.statistics?.counts.replicatedBytes ?? 0)
                    let reason =
                        missingOSDsReason(of: state, in: pool)
                        ?? "\(shardHolders.count) of its OSDs are up, and it needs \(needed)"
                    lines.append("\(name) has \(overlay) not encoded: \(reason)")
                }
            }
        }
        add("PG_FOLDS_STOPPED", .warning, "\(lines.count) erasure-coded pgs cannot encode new data", lines.count, lines)
    }

    /// Reports pools that inherited their failure domain before the cluster began to spread copies over hosts.
    func checkShardDomains(_ add: AddCheck) {
        guard map.crush.failureDomain(of: RuleID(0)) != nil, !map.crush.isOverOSDs(RuleID(0)) else { return }
        let pools = map.poolsInOrder.filter { pool in
            guard let profile = pool.erasure?.profile, map.allowsShardsOnSameHost(pool) else { return false }
            return records.erasureProfile(profile.text)?.given[ErasureProfile.domainKey] == nil
        }
        add(
            "POOL_SHARDS_SHARE_HOST", .warning,
            "\(pools.count) erasure-coded pool(s) may keep several shards of an object on one host", pools.count,
            pools.map {
                "pool '\($0.name)' has a rule over OSDs or disks, and needs \($0.size) hosts for one over hosts"
            }, for: pools.map { ["POOL": $0.name.text, "PROFILE": $0.erasure?.profile.text ?? ""] })
    }
}
