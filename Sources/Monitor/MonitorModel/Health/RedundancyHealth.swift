import ClusterMap
import Wire

/// Finds pools in which one failed disk can lose data.
enum RedundancyHealth {
    static func check(_ map: OSDMap, _ add: AddCheck) {
        let single = map.namedPools.filter { $0.size == 1 }
        add(
            "POOL_NO_REDUNDANCY", .warning, "\(single.count) pool(s) have no replicas configured", single.count,
            single.map { "pool '\($0.name)' has no replicas configured" }, for: single.map(\.name).filling("POOL"))
        // With two copies, any other min_size would stop the pool when one OSD is down.
        let low = map.namedPools.filter { $0.erasure == nil && $0.size >= 3 && $0.minSize == 1 }
        add(
            "POOL_MIN_SIZE_ONE", .warning, "\(low.count) pool(s) accept writes with a single copy", low.count,
            low.map { "pool '\($0.name)' has \($0.size) copies, but min_size 1" }, for: low.map(\.name).filling("POOL"))
    }
}
