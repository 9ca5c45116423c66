import CRUSH
import ClusterMap
import Protocol
import Wire

/// The state of a PG, as far as a monitor knows it.
package struct PGState {
    package var id: PGID
    package var pg: PGTable.PG
    /// The state that the primary reports for the current acting set; nil when it has not reported.
    package var reported: PGStatistics.State?
    /// The whole report of the primary.
    package var statistics: PGStatistics?
    /// The state in Ceph's words, or `unknown`.
    package var name: String
    package var isServing: Bool
    /// True if a new leader does not know the state of the PG yet, although enough of its OSDs are up to serve it.
    package var isAwaited = false
    package var isDegraded: Bool
    /// The OSDs that the PG waits for.
    package var waitingFor: [OSDID]
    /// Why the PG is inactive; nil if it is active.
    package var reason: String?
    package var lastUpdate: Version?

    /// True for an erasure-coded PG unless every shard holder that is up is known to have its shards. Until then, any OSD may
    /// be a former shard holder whose shards are needed.
    package var mayLackShards: Bool {
        guard pg.placement.copies != nil else { return false }
        guard let reported, reported.contains(.active) else { return true }
        return !reported.isDisjoint(with: [.recovering, .recoveryUnfound, .recoveryTooFull])
            || reported.contains(.degraded) && !reported.contains(.undersized)
    }
}

/// Works out the states of PGs from the map and the reports of their primaries.
package struct PGStates {
    private let map: OSDMap
    private let pgs: PGTable
    private let watch: OSDTracker

    package init(_ map: OSDMap, _ pgs: PGTable, _ watch: OSDTracker) {
        (self.map, self.pgs, self.watch) = (map, pgs, watch)
    }

    /// The PGs of a pool in order.
    package func states(of pool: Pool) -> [PGState] { pool.groups.map { state(of: $0, in: pool) } }

    /// All PGs in order.
    package var all: [PGState] { map.poolsInOrder.flatMap { states(of: $0) } }

    /// The statistics of those PGs of a pool that have any. This is much cheaper than their states.
    package func statistics(of pool: Pool) -> [PGStatistics] {
        zip(pool.groups, pgs.pgs[pool.id] ?? []).compactMap(report)
    }

    /// The best known counts of each PG of a pool, and whether they are current and complete.
    package func counts(of pool: Pool) -> [(counts: PGStatistics.Counts, isCurrent: Bool)] {
        zip(pool.groups, pgs.pgs[pool.id] ?? []).map { id, pg in
            let reported = report(of: id, pg)?.counts
            if let reported, reported.details == nil { return (reported, true) }
            let known = watch.space.counts(of: id, bits: pg.bits) ?? reported
            return (known ?? PGStatistics.Counts(), reported?.details?.isPartial == false)
        }
    }

    /// The PGs of a pool that may have data, and that no primary has counted for this leader yet.
    package func unreported(in pool: Pool) -> [PGID] {
        guard pool.created < watch.start.epoch else { return [] }
        return zip(pool.groups, pgs.pgs[pool.id] ?? []).filter { id, pg in
            let isOfEarlierRelease = report(of: id, pg).map { $0.counts.details == nil } ?? false
            return !isOfEarlierRelease && watch.space.counts(of: id, bits: pg.bits) == nil
        }.map(\.0)
    }

    /// For each set of OSDs, the number of PGs that it serves or should hold. While one of these OSDs is down, PGs that
    /// may lack its data count too.
    package func counts(needing sets: [[OSDID]]) -> [Int] {
        var locations: [OSDID: Int] = [:]
        for (index, osds) in sets.enumerated() { for osd in osds { locations[osd] = index } }
        let broken = Set(locations.filter { !map.isUp($0.key) && map.osds[$0.key]?.upFrom != Epoch.none }.values)
        var counts = sets.map { _ in 0 }
        for pool in map.poolsInOrder {
            for (id, pg) in zip(pool.groups, pgs.pgs[pool.id] ?? []) {
                var needed = Set((pg.placement.acting + pg.placement.up).compactMap { locations[$0] })
                if !broken.isEmpty, report(of: id, pg)?.state.isActiveClean != true { needed.formUnion(broken) }
                for index in needed { counts[index] += 1 }
            }
        }
        return counts
    }

    /// The primary's report, if it is about the current acting set.
    private func report(of id: PGID, _ pg: PGTable.PG) -> PGStatistics? {
        guard let primary = pg.placement.primary, let report = watch.reports[primary],
            report.statistics.epoch >= pg.since
        else { return nil }
        return report.pgs[id]
    }

    /// Uses the primary's report if there is one. Otherwise, the state follows from the map.
    private func state(of id: PGID, in pool: Pool) -> PGState {
        guard let pg = pgs[id] else { preconditionFailure("group \(id) is not in the table") }
        var state = PGState(
            id: id, pg: pg, name: "unknown", isServing: false, isDegraded: false, waitingFor: [], reason: nil)
        let members = pg.placement.members
        let missing = pg.wanted.filter { !members.contains($0) }
        if let reported = report(of: id, pg) {
            state.reported = reported.state
            state.statistics = reported
            state.name = reported.state.text
            // An active PG with too few shards can serve only its replicated data.
            let lacksShards = pg.placement.shardHolders.count < pool.erasure?.dataShards ?? 0
            state.isServing =
                reported.state.contains(.active) && !(lacksShards && reported.state.contains(.recoveryUnfound))
            state.isDegraded = !reported.state.isDisjoint(with: [.undersized, .degraded])
            state.waitingFor = reported.waitingFor.isEmpty && !state.isServing ? missing : reported.waitingFor
            state.lastUpdate = reported.lastUpdate
        } else {
            state.waitingFor = missing
            state.isAwaited =
                !watch.followsOutage && pg.placement.actingCopies.count >= pool.minCopies
                && pg.placement.primary.map(watch.awaited.contains) ?? false
            if pg.placement.primary != nil, members.count < Int(pool.size) {
                state.name = PGStatistics.State.undersized.text
                state.isDegraded = true
            }
        }
        if !state.isServing { state.reason = inactiveReason(state, pool) }
        return state
    }

    private func inactiveReason(_ state: PGState, _ pool: Pool) -> String {
        if !state.waitingFor.isEmpty { return "waits for " + state.waitingFor.map(describe).joined(separator: ", ") }
        if state.pg.wanted.count < pool.copyCount {
            let rule = map.crush.rule(RuleID(pool.rule))?.name ?? "\(pool.rule)"
            // If there are unused OSDs, the rule cannot reach them, so new OSDs must be added where it can.
            let location = map.osds.count < Int(pool.size) ? "" : " where rule '\(rule)' can choose them"
            let other = pool.erasure == nil ? ", or lower the size of pool '\(pool.name)'" : ""
            return "has \(state.pg.wanted.count) of \(pool.size) OSDs: add OSDs\(location)\(other)"
        }
        guard let primary = state.pg.placement.primary else { return "has no OSD" }
        return state.name == "unknown" ? "waits for the report of \(primary)" : "is \(state.name) on \(primary)"
    }

    private func describe(_ osd: OSDID) -> String {
        guard let record = map.osds[osd] else { return "\(osd) (removed)" }
        if record.isUp { return "\(osd)" }
        return record.downAt == .none ? "\(osd) (never up)" : "\(osd) (down)"
    }
}
