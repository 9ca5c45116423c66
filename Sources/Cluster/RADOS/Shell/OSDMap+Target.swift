import CRUSH
import ClusterMap
import Wire

extension OSDMap: TargetMap {
    public func pool(_ id: PoolID) -> Pool? { pools[id].flatMap { $0.isKept ? nil : $0 } }

    public func target(of pg: PGID) -> PGTarget {
        let placement = placement(of: pg)
        let pool = pools[pg.pool]
        // A temporary primary need not be the first of the set.
        let replicas = placement.acting.filter { $0 != placement.primary && $0 != .none }
        var target = PGTarget(
            up: placement.up,
            acting: ((placement.primary.map { [$0] } ?? []) + replicas).map { osd in
                let record = osds[osd]
                return .init(osd: osd, upFrom: record?.upFrom ?? .none, incarnation: record?.incarnation ?? 0)
            },
            size: pool?.size ?? 0, minSize: pool?.minSize ?? 0,
            isQuiet: pool?.isPausedForMerge(pg.seed) ?? false)
        target.copies = placement.copies
        return target
    }

    public func isBlocklisted(_ client: UInt64) -> Bool { blocklist[client] != nil }

    public static func hash(of name: ObjectName) -> UInt32 { StringHash.rjenkins(name.bytes) }
}
