import CRUSH
import ClusterMap
import Glibc
import Wire

/// Keeps deleted pools for `nacre undo`, brings them back, and deletes them for good.
enum KeptPools {
    /// Takes a pool's name away. `forget` removes the records that would make services work on it. They are saved.
    static func keep(
        _ pool: Pool, for seconds: UInt64, _ draft: inout MapDraft, _ view: ClusterView,
        forget: (inout MapDraft) -> Void
    ) {
        let before = draft.records
        forget(&draft)
        for record in before.all where draft.records[record.key] == nil {
            draft.setRecord(Bytes(MonitorRecords.savedPrefix(pool.id).array + record.key.array), to: record.value)
        }
        let kept = UndoStatus.KeptPool(
            poolId: pool.id.rawValue, name: pool.name, deleted: view.wallSeconds,
            expires: view.clocks.upperBound + seconds)
        draft.setRecord(MonitorRecords.keptPoolKey(pool.id), to: kept.json())
        var pool = pool
        pool.name = pool.keptName
        draft.set(pool)
    }

    static func restore(_ kept: UndoStatus.KeptPool, _ draft: inout MapDraft) throws(CommandFailure) {
        guard draft.map.pool(named: kept.name) == nil else {
            throw CommandFailure(EEXIST, "another pool has the name '\(kept.name)' now: rename that one first")
        }
        guard var pool = draft.map.pools[PoolID(kept.poolId)] else { return }
        pool.name = kept.name
        draft.set(pool)
        for (key, value) in draft.records.withPrefix(MonitorRecords.savedPrefix(pool.id))
        where draft.records[key] == nil {
            draft.setRecord(key, to: value)
        }
        for schedule in draft.records.backupSchedules
        where schedule.poolId == kept.poolId && draft.records.backupTarget(schedule.target) == nil {
            draft.setRecord(MonitorRecords.backupScheduleKey(schedule.id), to: nil)
        }
        removeRecords(of: pool.id, &draft)
        for other in draft.records.keptPools(in: draft.map) {
            draft.setRecord(holdKey(other.poolId, by: kept.poolId), to: .empty)
        }
    }

    /// The images of a pool that has come back may need any other kept pool. So none is freed until the command has
    /// read them, and has brought back what they need.
    static func releaseHolds(by holder: Int64, _ draft: inout MapDraft) {
        for other in draft.records.keptPools(in: draft.map)
        where draft.records[holdKey(other.poolId, by: holder)] != nil {
            draft.setRecord(holdKey(other.poolId, by: holder), to: nil)
        }
    }

    static func holdsOthers(_ holder: Int64, _ draft: MapDraft) -> Bool {
        draft.records.keptPools(in: draft.map).contains { draft.records[holdKey($0.poolId, by: holder)] != nil }
    }

    /// A pool whose images may need the kept one.
    static func holder(of kept: UndoStatus.KeptPool, _ map: OSDMap, _ records: MonitorRecords) -> Pool? {
        map.namedPools.first { records[holdKey(kept.poolId, by: $0.id.rawValue)] != nil }
    }

    private static func holdPrefix(_ kept: Int64) -> String { "undo/held/\(kept)/" }
    private static func holdKey(_ kept: Int64, by holder: Int64) -> Bytes { Bytes(holdPrefix(kept) + "\(holder)") }

    static func free(_ kept: UndoStatus.KeptPool, _ draft: inout MapDraft) {
        let id = PoolID(kept.poolId)
        removeRecords(of: id, &draft)
        draft.forgetOptions(of: id)
        draft.remove(id)
    }

    private static func removeRecords(of pool: PoolID, _ draft: inout MapDraft) {
        for prefix in [MonitorRecords.savedPrefix(pool), Bytes(holdPrefix(pool.rawValue))] {
            for (key, _) in draft.records.withPrefix(prefix) {
                draft.setRecord(Bytes(prefix.array + key.array), to: nil)
            }
        }
        draft.setRecord(MonitorRecords.keptPoolKey(pool), to: nil)
    }

    /// Writes the line for an entry that goes before its time, and returns it.
    @discardableResult
    static func logLoss(
        of victim: UndoStatus.Victim, because reason: String, _ draft: inout MapDraft, _ view: ClusterView
    )
        -> String
    {
        let entry = Text.clean(String(victim.text.prefix(MonitorBounds.line / 8)))
        let text = "undo gives up \(entry) (id \(Text.clean(Text.short(victim.id)))), because \(reason)"
        draft.log(LogLine(seconds: view.wallSeconds, monitor: "", level: .warning, text: text), in: .cluster)
        return text
    }

    /// A kept pool blocks no command. So it is given up after a command that has taken its rule away, or needs its
    /// place in the map. Returns a line for each.
    static func giveWay(_ draft: inout MapDraft, _ view: ClusterView) -> [String] {
        var lines: [String] = []
        for kept in draft.records.keptPools(in: draft.map) {
            let fits = draft.map.pools[PoolID(kept.poolId)]?.ruleFits(in: draft.map.crush) ?? true
            guard !fits || draft.map.pools.count > MapLimits.pools else { continue }
            let reason = fits ? "the cluster has \(MapLimits.pools) pools" : "its CRUSH rule is gone"
            lines.append(logLoss(of: kept.victim, because: reason, &draft, view))
            free(kept, &draft)
        }
        return lines
    }

    /// The kept pools, the oldest first, with their sizes.
    static func list(_ draft: (map: OSDMap, records: MonitorRecords), _ view: ClusterView) -> [UndoStatus.KeptPool] {
        draft.records.keptPools(in: draft.map).map { kept in
            var kept = kept
            kept.bytes = view.map.pools[PoolID(kept.poolId)].map { view.contents(of: $0).bytes } ?? 0
            return kept
        }
    }

    /// The kept pools whose deletion would relieve a short OSD, the oldest first.
    static func victims(of shortage: SpaceShortage, _ draft: MapDraft, _ view: ClusterView) -> [UndoStatus.KeptPool] {
        list((draft.map, draft.records), view).filter { kept in
            kept.deleted != nil && kept.bytes > 0 && shortage.pools.contains { $0.poolId == kept.poolId }
                && holder(of: kept, draft.map, draft.records) == nil
        }
    }

    static func recordGivingUp(_ draft: inout MapDraft, _ view: ClusterView) {
        draft.setRecord(MonitorRecords.givenUpKey, to: Bytes("\(view.wallSeconds)"))
    }
}

/// Finds the kept pools that the monitors delete by themselves: those that have expired, and those whose space is needed.
package struct KeptPoolTracker {
    /// How long gateways get to answer a shortage, in milliseconds. Only they know whether other entries are older.
    private static let gatewayGrace: UInt64 = 120_000

    private var shortSince: UInt64?

    package init() {}

    /// Must be called with every tick. True if `apply` may have something to do.
    package mutating func isDue(_ view: ClusterView) -> Bool {
        let kept = view.records.keptPools(in: view.map)
        let isShort = !kept.isEmpty && !SpaceShortage(view, view.records).pools.isEmpty
        shortSince = isShort ? shortSince ?? view.nowMilliseconds : nil
        return isOverdue(view) || kept.contains { Self.hasExpired($0, view.map, view.records, view) }
    }

    package func apply(to draft: inout MapDraft, _ view: ClusterView) {
        for kept in draft.records.keptPools(in: draft.map) where Self.hasExpired(kept, draft.map, draft.records, view) {
            KeptPools.free(kept, &draft)
        }
        guard isOverdue(view) else { return }
        let shortage = SpaceShortage(view, draft.records)
        guard let oldest = KeptPools.victims(of: shortage, draft, view).first else { return }
        KeptPools.logLoss(of: oldest.victim, because: shortage.reason, &draft, view)
        KeptPools.free(oldest, &draft)
        KeptPools.recordGivingUp(&draft, view)
    }

    private func isOverdue(_ view: ClusterView) -> Bool {
        shortSince.map { view.nowMilliseconds - $0 >= Self.gatewayGrace } ?? false
    }

    private static func hasExpired(
        _ kept: UndoStatus.KeptPool, _ map: OSDMap, _ records: MonitorRecords, _ view: ClusterView
    ) -> Bool {
        kept.expires ?? .max <= view.clocks.lowerBound && KeptPools.holder(of: kept, map, records) == nil
    }
}
