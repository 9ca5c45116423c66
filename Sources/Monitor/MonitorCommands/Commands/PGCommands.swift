import ArgumentParser
import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Wire

/// `pg …` and `osd map`: where PGs and objects are, and their state.
enum PGCommands {
    struct Stat: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "pg stat", "Show how many PGs are in which state.", script: CephFormat(.programs, CephPGReports.stat))

        func reply(_ view: ClusterView) -> PGCounts { view.pgCounts }
    }

    struct Dump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("pg dump", "Show every PG.", script: CephFormat(.all, CephPGReports.dump))
        @Argument(help: "Only a part: pgs, pgs_brief, pools, osds or summary. Default: all.")
        var parts: [CephPGReports.Part] = []
        var caller = Caller()
        static let wire: WireFields = ["parts": .nonEmpty("what")]

        func reply(_ view: ClusterView) -> PGDump {
            PGDump(epoch: view.map.epoch.rawValue, pgStats: view.allStates.map(PGCommands.entry), pgReady: true)
        }
    }

    /// A PG in the reply to `pg dump`.
    static func entry(of state: PGState) -> PGDump.PG {
        PGDump.PG(
            pgid: state.id.description, state: state.name, version: state.lastUpdate?.description ?? "0'0",
            up: state.pg.placement.up.map(\.rawValue), acting: state.pg.placement.acting.map(\.rawValue),
            actingPrimary: state.pg.placement.primary?.rawValue ?? -1,
            waitingFor: state.waitingFor.map(\.rawValue), reason: state.reason,
            statSum: state.statistics.map(PGDump.PGData.init),
            upPrimary: state.pg.placement.upPrimary?.rawValue ?? -1,
            lastScrubStamp: state.statistics.map { Text.time($0.lastScrub) },
            lastDeepScrubStamp: state.statistics.map { Text.time($0.lastDeepScrub) })
    }

    struct MapObject: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd map", "Show where an object is, or would be.")
        @Argument(help: "The pool's name.") var pool: Name
        @Argument(help: "The object's name.") var object: String
        @Argument(help: "Its namespace.") var namespace: String?
        static let wire: WireFields = ["namespace": "nspace"]

        /// Where an object is, or would be.
        func reply(_ view: ClusterView) throws(CommandFailure) -> ObjectMapping {
            let pool = try view.map.existingPool(pool)
            var bytes = Array(object.utf8)
            let namespace = namespace ?? ""
            if !namespace.isEmpty { bytes = Array(namespace.utf8) + [ObjectName.namespaceSeparator] + bytes }
            guard let name = ObjectName(bytes) else {
                throw CommandFailure(
                    ENAMETOOLONG, "the name has \(object.utf8.count) bytes, the limit is \(ObjectName.limit)")
            }
            let hash = pool.hash(of: name)
            let pg = pool.group(ofHash: hash)
            let placement = view.map.placement(of: pg)
            return ObjectMapping(
                epoch: view.map.epoch.rawValue, pool: pool.name, poolId: pool.id.rawValue,
                objname: namespace.isEmpty ? object : "\(namespace)/\(object)",
                rawPgid: PGID(pool: pool.id, seed: hash).description, pgid: pg.description,
                up: placement.up.map(\.rawValue), upPrimary: placement.upPrimary?.rawValue ?? -1,
                acting: placement.acting.map(\.rawValue), actingPrimary: placement.primary?.rawValue ?? -1)
        }
    }
}

extension ClusterView {
    /// Numbers of pools and PGs, and the space they use.
    var pgCounts: PGCounts {
        let states = allStates
        var byState: [String: Int] = [:]
        for state in states { byState[state.name, default: 0] += 1 }
        let sorted = byState.sorted { $0.value == $1.value ? $0.key < $1.key : $0.value > $1.value }
        let reports = watch.reports.values.map(\.statistics)
        let total = reports.reduce(0) { $0 &+ $1.capacity }
        let used = reports.reduce(0) { $0 &+ $1.used }
        return PGCounts(
            numPools: map.namedPools.count, numPgs: states.count,
            pgsByState: sorted.map { PGCounts.State(stateName: $0.key, count: $0.value) },
            waiting: inactiveReasons(states), bytesUsed: used, bytesAvail: total > used ? total - used : 0,
            bytesTotal: total,
            data: DataReport(dataCounts))
    }

    /// The reasons why PGs are inactive, ordered by the first PG of each.
    private func inactiveReasons(_ states: [PGState]) -> [PGCounts.Waiting] {
        var found: [PGCounts.Waiting] = []
        var indices: [String: Int] = [:]
        for state in states {
            guard let reason = state.reason else { continue }
            if let index = indices[reason] {
                found[index].count += 1
            } else {
                indices[reason] = found.count
                found.append(PGCounts.Waiting(reason: reason, count: 1, pgid: state.id.description))
            }
        }
        return found
    }
}
