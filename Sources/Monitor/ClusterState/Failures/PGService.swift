import ClusterMap
import Protocol
import Wire

/// Estimates which PGs could serve with some OSDs down and some links broken.
struct PGService {
    typealias BrokenLinks = [OSDID: Set<OSDID>]

    private struct PG {
        var members: [OSDID]
        var minMembers: Int
        /// The OSDs that have the newest writes, or know where they are. The PG needs `minSources` of them.
        var sources: [OSDID]
        var minSources: Int
        /// The members that may have served while an awaited OSD was down. That OSD must hear one of them.
        var witnesses: [OSDID] = []

        func canServe(with osds: [OSDID]) -> Bool {
            osds.count >= minMembers && sources.count(where: osds.contains) >= minSources
                && (witnesses.isEmpty || witnesses.contains(where: osds.contains))
        }
    }

    private var pgs: [PG] = []

    /// Covers the PGs of these OSDs. `booting` counts as up.
    init(of osds: Set<OSDID>, booting: OSDID? = nil, _ map: OSDMap, _ table: PGTable, _ watch: OSDTracker) {
        for state in PGStates(map, table, watch).all {
            var members = state.pg.placement.members
            let isAwaited = state.lacksNewestWrites && booting.map(state.waitingFor.contains) == true
            if let booting, isAwaited || state.pg.wanted.contains(booting) { members.append(booting) }
            guard members.contains(where: osds.contains), let pool = map.pools[state.id.pool] else { continue }
            var sources = watch.completeMembers(of: state, among: state.pg.placement.members)
            let needed = pool.erasure?.dataShards ?? 1
            // A PG that has not peered says nothing about its members.
            if !state.isServing, sources.count > needed, let stale = map.mostOutdated(of: sources) {
                sources.removeAll { $0 == stale }
            }
            if isAwaited { sources = state.waitingFor }
            let present = state.pg.placement.members
            // Without any member, the OSD that went down last has the newest writes.
            if present.isEmpty, let last = state.pg.wanted.max(by: map.wentDownEarlier) {
                sources = state.pg.wanted.filter { !map.wentDownEarlier($0, than: last) }
            }
            pgs.append(
                PG(
                    members: members, minMembers: Int(pool.minSize), sources: sources,
                    minSources: isAwaited || present.isEmpty ? 1 : min(needed, sources.count),
                    witnesses: isAwaited && present.count >= pool.minSize ? present : []))
        }
    }

    /// Members talk only to their primary. With `bridging`, a PG therefore serves across a broken link if one of its
    /// members has no such link.
    func unserved(without osds: Set<OSDID>, _ broken: BrokenLinks, bridging: Bool = false) -> Int {
        pgs.count { pg in
            let rest = pg.members.filter { !osds.contains($0) }
            guard pg.canServe(with: rest) else { return true }
            return rest.contains { broken[$0]?.isDisjoint(with: rest) == false }
                && !(bridging && rest.contains { broken[$0]?.isSubset(of: osds) ?? true })
        }
    }

    /// True if these OSDs include the last source of a PG that could serve with it.
    func takesLastCopy(_ osds: Set<OSDID>, _ broken: BrokenLinks) -> Bool {
        pgs.contains { pg in
            pg.sources.count { !osds.contains($0) } < pg.minSources
                && pg.sources.contains { source in
                    pg.canServe(with: pg.members.filter { broken[source]?.contains($0) != true })
                }
        }
    }
}

extension OSDMap {
    fileprivate func wentDownEarlier(_ one: OSDID, than other: OSDID) -> Bool {
        osds[one]?.downAt ?? .none < osds[other]?.downAt ?? .none
    }

    /// The OSD that booted last, unless another one was already down when that one went down.
    fileprivate func mostOutdated(of members: [OSDID]) -> OSDID? {
        let records = members.compactMap { id in osds[id].map { (id: id, down: $0.downAt, up: $0.upFrom) } }
        guard let last = records.max(by: { $0.up < $1.up }) else { return nil }
        return (records.filter { $0.down < last.down && last.down < $0.up }.min { $0.down < $1.down } ?? last).id
    }
}

extension OSDTracker {
    /// Those members of a PG that have all its objects, as far as its primary has reported.
    package func completeMembers(of state: PGState, among members: [OSDID]) -> [OSDID] {
        guard state.reported?.contains(.recovering) == true, let primary = state.pg.placement.primary,
            let recovering = reports[primary]?.statistics.recoveringMembers
        else { return members }
        return members.filter { !recovering.contains($0) }
    }
}

extension PGState {
    /// True if the newest writes may be only on OSDs that are down.
    package var lacksNewestWrites: Bool {
        pg.placement.primary == nil || reported?.isDisjoint(with: [.down, .incomplete, .recoveryUnfound]) == false
    }
}
