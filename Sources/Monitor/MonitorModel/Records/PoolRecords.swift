import ClusterMap
import Wire

/// Settings of pools that only monitors use. Their records are `pool/` + the pool ID + `/` + a name.
extension MonitorRecords {
    package static let shardsPerDomainOption = "shards_per_domain"

    /// How many shards of a PG the pool's rule puts into one failure domain. It is 1 for a pool that got its rule below
    /// level 11, because another number would move its shards.
    package func shardsPerDomain(of pool: Pool) -> Int {
        option(Self.shardsPerDomainOption, of: pool.id).flatMap { Int($0) } ?? 1
    }

    private static func prefix(_ pool: PoolID) -> String { "pool/\(pool.rawValue)/" }

    package static func key(of name: String, of pool: PoolID) -> Bytes { Bytes(prefix(pool) + name) }

    /// A value that was given to a pool; nil for none.
    package func option(_ name: String, of pool: PoolID) -> String? {
        self[Self.key(of: name, of: pool)].map { String($0) }
    }

    /// All values of a pool whose names have this prefix, with the prefix removed.
    package func options(of pool: PoolID, under start: String = "") -> [(name: String, value: String)] {
        withPrefix(Bytes(Self.prefix(pool) + start)).map { (String($0.key), String($0.value)) }
    }
}

extension MapDraft {
    /// Removes the values of a pool that was deleted.
    package mutating func forgetOptions(of pool: PoolID) {
        for (name, _) in records.options(of: pool) { setRecord(MonitorRecords.key(of: name, of: pool), to: nil) }
    }
}
