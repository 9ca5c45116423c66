import ClusterMap
import Wire

/// Cluster-wide flags that suspend work, and pools that have reached their quota.
extension OSDCore {
    /// True while clients' requests must wait before they reach a PG.
    var isPaused: Bool { !flags.isDisjoint(with: .pause) }

    public func isAtQuota(_ pool: PoolID) -> Bool { !poolsAtQuota.isEmpty && poolsAtQuota.contains(pool) }

    public func hasReserve(_ pool: PoolID) -> Bool { poolsWithReserve.contains(pool) }

    /// Applies the flags and quotas of the map.
    func applyMapFlags(_ next: OSDMap) {
        flags = next.flags
        poolsAtQuota = Set(next.pools.values.lazy.filter { $0.quota?.isReached == true }.map(\.id))
        let ofMetadata = next.pools.values.lazy.filter {
            FileSystemPool($0.name, application: $0.application)?.role == .metadata
        }
        poolsWithReserve = Set(ofMetadata.map(\.id))
    }
}
