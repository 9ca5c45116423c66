import CRUSH
import ClusterMap
import Glibc
import Wire

/// Checks whether the other OSDs can hold all copies without the given ones.
struct DrainCapacity {
    private let view: ClusterView
    private let remainingMap: OSDMap
    private let osds: Set<OSDID>
    private let name: String
    private let remedy: String

    /// `name` describes the OSDs in messages. `remedy` says what to do if too few failure domains remain. `crush` is the
    /// CRUSH map after the change.
    init(without osds: Set<OSDID>, called name: String, remedy: String, crush: CRUSHMap, _ view: ClusterView) {
        (self.view, self.osds, self.name, self.remedy) = (view, osds, name, remedy)
        var rest = view.map
        rest.crush = crush
        for osd in osds { rest.osds[osd]?.reweight = 0 }
        self.remainingMap = rest.withRepairedPlacement(after: view.map, view.records)
    }

    /// A down OSD is still needed until its PGs are clean. Throws if those PGs could never become clean.
    func requireDownOSDsReplaceable() throws(CommandFailure) {
        guard osds.contains(where: { !view.map.isUp($0) && view.map.osds[$0]?.upFrom != Epoch.none }) else { return }
        for pool in view.map.namedPools {
            let slots = remainingMap.placements(of: pool).map { $0.up.count { $0 != .none } }.min() ?? Int(pool.size)
            if slots < Int(pool.size) { throw tooFewDomains(slots, in: pool) }
        }
    }

    /// Gives up the kept pools for whose copies no place would remain, because the OSDs would never become empty.
    /// Returns a line for each.
    func giveUpKeptPools(_ draft: inout MapDraft) -> String {
        var lines = ""
        for kept in draft.records.keptPools(in: draft.map) {
            guard let pool = view.map.pools[PoolID(kept.poolId)],
                zip(view.states(of: pool), remainingMap.placements(of: pool)).contains(where: { state, after in
                    state.pg.placement.members.contains(where: osds.contains)
                        && after.up.count { $0 != .none } < Int(pool.size)
                })
            else { continue }
            lines += KeptPools.logLoss(of: kept.victim, because: "it does not fit without \(name)", &draft, view) + "\n"
            KeptPools.free(kept, &draft)
        }
        return lines
    }

    private func tooFewDomains(_ slots: Int, in pool: Pool) -> CommandFailure {
        CommandFailure(
            EBUSY,
            "without \(name) there are places for \(slots) of the \(pool.size) \(pool.partsName) of pool '\(pool.name)': "
                + remedy)
    }

    /// Refuses when some copies would have no OSD, or when OSDs would become too full.
    func requireEnoughCapacity() throws(CommandFailure) {
        for pool in view.map.namedPools {
            for (state, after) in zip(view.states(of: pool), remainingMap.placements(of: pool)) {
                let before = state.pg.placement.up.count { $0 != .none }, slots = after.up.count { $0 != .none }
                guard slots >= min(before, Int(pool.size)) else { throw tooFewDomains(slots, in: pool) }
            }
        }
        if let part = view.uncountedPart {
            throw CommandFailure(
                EAGAIN,
                "the space of \(part) is still being counted, so the data of \(name) may not fit: try again later")
        }
        guard let (osd, share) = view.overfilledOSD(in: remainingMap) else { return }
        throw CommandFailure(
            ENOSPC,
            "without \(name) \(osd) would be \(Int(share * 100)) % full: add OSDs, or remove images or snapshots first")
    }
}
