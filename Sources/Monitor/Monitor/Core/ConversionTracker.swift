import ClusterMap
import Protocol
import Wire

/// Chooses the host whose OSDs convert their stores to the newest format. One host converts at a time, so that a fault
/// of the conversion cannot reach all copies of a PG.
struct ConversionTracker {
    /// An OSD that is up, and whose store is not converted.
    struct Candidate {
        var osd: OSDID
        var host: String
        var hasStarted: Bool
    }

    private var host: String?
    private var lastCheck: UInt64?

    /// Returns true at most once a second.
    mutating func isDue(now: UInt64) -> Bool {
        guard lastCheck.map({ now - $0 >= 1000 }) ?? true else { return false }
        lastCheck = now
        return true
    }

    /// The candidates of the host that converts now. A host stays chosen until it has no candidates left.
    mutating func chooseOSDsToConvert(among candidates: [Candidate]) -> [OSDID] {
        if !candidates.contains(where: { $0.host == host }) {
            host = (candidates.first(where: \.hasStarted) ?? candidates.first)?.host
        }
        return candidates.filter { $0.host == host }.map(\.osd)
    }
}

extension MonitorCore {
    /// Lets the OSDs of one host convert their stores for a few more seconds, if all their PGs are clean.
    func advanceStoreConversion() {
        guard map.supports(.storeFormat6), conversion.isDue(now: process.nowMilliseconds) else { return }
        let candidates = map.osdsInOrder.compactMap { id, record -> ConversionTracker.Candidate? in
            guard record.isUp, let state = watch.reports[id]?.statistics.conversion, state != .done else { return nil }
            return .init(osd: id, host: record.machine ?? "\(id)", hasStarted: state != .notBegun)
        }
        let selected = Set(conversion.chooseOSDsToConvert(among: candidates))
        guard let first = selected.first else { return }
        let machine = map.osds[first]?.machine
        let host = selected.union(map.osdsInOrder.filter { machine != nil && $0.record.machine == machine }.map(\.id))
        let areClean = view.allStates.allSatisfy { state in
            host.isDisjoint(with: state.pg.wanted + state.pg.placement.members)
                || state.reported?.isSuperset(of: .activeClean) == true
        }
        guard areClean else { return }
        for id in sessions.subscribers where sessions[id]?.peer.osd.map(selected.contains) == true {
            process.send(.convertStore, to: id)
        }
    }
}
