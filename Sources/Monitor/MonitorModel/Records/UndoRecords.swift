import ClusterMap
import Protocol
import Wire

/// The records of `nacre undo`.
extension MonitorRecords {
    package static let keptSpaceKey = Bytes("undo/space")
    package static let givenUpKey = Bytes("undo/given-up")
    package static func keptPoolKey(_ pool: PoolID) -> Bytes { Bytes("undo/pool/\(pool.rawValue)") }
    /// The prefix of the records that a pool's deletion has removed.
    package static func savedPrefix(_ pool: PoolID) -> Bytes { Bytes("undo/saved/\(pool.rawValue)/") }

    /// For how many seconds removed things are kept; nil if they are not.
    package var undoPeriod: UInt64? { value(.undoPeriod).flatMap(DaemonOption.seconds).flatMap { $0 > 0 ? $0 : nil } }

    /// The kept pools of a map, the oldest first.
    package func keptPools(in map: OSDMap) -> [UndoStatus.KeptPool] {
        map.pools.values.filter(\.isKept).map { pool in
            self[Self.keptPoolKey(pool.id)].flatMap { try? UndoStatus.KeptPool(json: $0) }
                ?? .init(poolId: pool.id.rawValue, name: Name("pool-\(pool.id.rawValue)"), deleted: nil, expires: nil)
        }.sorted { ($0.deleted ?? .max, $0.poolId) < ($1.deleted ?? .max, $1.poolId) }
    }

    /// The space of kept images and snapshots, in the pools for which a gateway has measured it.
    package var keptSpace: [UndoStatus.Space] {
        self[Self.keptSpaceKey].flatMap { try? [UndoStatus.Space](json: $0) } ?? []
    }
}

extension PoolContents {
    /// The part that counts towards the pool's quota.
    package func withoutKept(in pool: Pool, _ records: MonitorRecords) -> PoolContents {
        guard let kept = records.keptSpace.first(where: { $0.poolId == pool.id.rawValue }) else { return self }
        var rest = self
        rest.bytes -= min(bytes, kept.bytes)
        rest.objects -= min(objects, kept.objects)
        return rest
    }
}
