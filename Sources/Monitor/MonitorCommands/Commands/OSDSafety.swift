import ArgumentParser
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// Checks before an OSD is stopped, destroyed or given up.
enum OSDSafety {
    struct OkToStop: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "osd ok-to-stop", "Check whether all data stays available if OSDs are stopped.",
            script: CephFormat(.programsAndCeph, okToStopForScripts))
        @OptionGroup var osds: OSDSelector
        @Option(help: ArgumentHelp("For scripts written for Ceph: no further OSDs are suggested.", visibility: .hidden))
        var max: NumberArgument<Int>?
        static let wire: WireFields = ["max": .unsent]

        /// Checks whether these OSDs can be stopped together. They cannot if a PG would become inactive, or would be left
        /// with incomplete copies.
        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osds = try existingOSDs(osds, view)
            for pool in view.map.namedPools {
                for state in affectedPGs(by: osds, in: pool, view) {
                    if let refusal = refusal(toStop: osds, state, in: pool) { throw refusal }
                }
            }
            return "\(formatNames(osds)) can be stopped"
        }
    }

    /// The PGs of a pool that may need these OSDs.
    static func affectedPGs(by osds: Set<OSDID>, in pool: Pool, _ view: ClusterView) -> [PGState] {
        let isAnyUp = osds.contains(where: view.map.isUp)
        return view.states(of: pool).filter {
            $0.pg.placement.members.contains(where: osds.contains) || isAnyUp && $0.mayLackShards
        }
    }

    /// Why a PG cannot do without these OSDs now; nil if it can.
    static func refusal(toStop osds: Set<OSDID>, _ state: PGState, in pool: Pool) -> CommandFailure? {
        guard let reported = state.reported else {
            return CommandFailure(EAGAIN, "pg \(state.id) has not reported: try again")
        }
        func busy(_ reason: String) -> CommandFailure {
            CommandFailure(EBUSY, "pg \(state.id) is \(state.name)\(reason)")
        }
        let placement = state.pg.placement
        let shards = placement.shardHolders.count { !osds.contains($0) }
        guard pool.erasure == nil || shards >= Int(pool.minSize) else {
            return busy(" and would have \(shards) shards, it needs \(pool.minSize)")
        }
        let left = placement.actingCopies.count { !osds.contains($0) }
        guard left >= pool.minCopies else {
            let parts = pool.erasure == nil ? "OSDs" : "copies of its recent writes"
            return busy(" and would have \(left) \(parts), it needs \(pool.minCopies)")
        }
        guard reported.contains(.active) else { return busy(": wait until it is active") }
        guard reported.isDisjoint(with: [.recovering, .recoveryUnfound]), !state.mayLackShards else {
            return busy(": wait until nothing is missing")
        }
        // An inconsistent shard counts as lost.
        return pool.erasure != nil && reported.contains(.inconsistent)
            ? busy(": run `pg repair \(state.id)` first") : nil
    }

    struct SafeToDestroy: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "osd safe-to-destroy", "Check whether all data of OSDs is complete elsewhere.",
            script: CephFormat(.programsAndCeph, safeToDestroyForScripts))
        @OptionGroup var osds: OSDSelector
        var caller = Caller()

        /// Checks whether everything on these OSDs has complete copies elsewhere.
        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osds = try existingOSDs(osds, view)
            try requirePGReports(view)
            try checkNoDataRemains(osds, view)
            return "\(formatNames(osds)) can be destroyed"
        }
    }

    /// A new leader does not know the state of all PGs yet, but soon receives the reports.
    private static func requirePGReports(_ view: ClusterView) throws(CommandFailure) {
        guard !view.watch.awaited.isEmpty else { return }
        throw CommandFailure(
            EAGAIN,
            "the monitor has just become the leader and waits for the reports of \(formatNames(view.watch.awaited)): "
                + "try again in a few seconds")
    }

    private static func checkNoDataRemains(_ osds: Set<OSDID>, _ view: ClusterView) throws(CommandFailure) {
        for state in view.allStates {
            let placement = state.pg.placement
            if let osd = (placement.acting + placement.up).first(where: osds.contains) {
                throw CommandFailure(EBUSY, "\(osd) holds pg \(state.id): mark it out and wait until it has none")
            }
            // An OSD that is down may have a copy that no report mentions.
            guard state.reported?.isActiveClean == true else {
                throw CommandFailure(
                    EAGAIN, "pg \(state.id) is \(state.name): \(advice(state.id, without: osds, view.map))")
            }
        }
    }

    /// Advice on how to make a PG clean without these OSDs. Waiting is enough if the others have space for its copies.
    private static func advice(_ pg: PGID, without osds: Set<OSDID>, _ map: OSDMap) -> String {
        var rest = map
        for osd in osds { rest.osds[osd]?.reweight = 0 }
        let pool = map.pools[pg.pool]
        let (locations, size) = (rest.placement(of: pg).up.count { $0 != .none }, Int(pool?.size ?? 0))
        guard locations < size else {
            let inside = osds.sorted().filter { map.osds[$0]?.isIn == true }
            guard !inside.isEmpty else { return "wait until it is active+clean" }
            let numbers = inside.map { "\($0.rawValue)" }.joined(separator: " ")
            return "mark \(formatNames(Set(inside))) out with `osd out \(numbers)`, and wait until it is active+clean"
        }
        return
            "without \(formatNames(osds)) there are \(locations) OSDs for its \(size) \(pool?.partsName ?? "copies"), so add a new "
            + "OSD first, and wait until it is active+clean"
    }

    /// Refuses to remove OSDs that PGs may still need. Once they are out of the map, PGs continue without their
    /// data.
    static func checkRemoval(of osds: Set<OSDID>, _ view: ClusterView) throws(CommandFailure) {
        try requirePGReports(view)
        do throws(CommandFailure) {
            try checkNoDataRemains(osds, view)
        } catch {
            throw CommandFailure(
                error.errno,
                "\(error.message); or give up every write that only \(formatNames(osds)) may have, with --yes-i-really-mean-it"
            )
        }
    }

    struct Lost: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd lost", "Declare that OSDs will never come back, and give up the data that only they have.")
        @OptionGroup var osds: OSDSelector
        @Flag(help: "Confirm that they will never come back.") var yesIReallyMeanIt = false

        /// `osd lost`: gives up the data that exists only on down OSDs, so that PGs continue without it.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM, "lost gives up every write that only this OSD has: add --yes-i-really-mean-it")
            }
            var done: [String] = []
            for id in try osds.ids() {
                if draft.settled.contains(id) { throw .later }
                var record = try draft.map.existing(id)
                guard !record.isUp else {
                    throw CommandFailure(EBUSY, "\(id) is up: its data is not lost")
                }
                record.lostAt = draft.epoch
                draft.set(id, record)
                // Any copy of the OSD's disk is now acceptable, however old.
                draft.forgetJournal(of: id)
                done.append("marked \(id) lost in epoch \(draft.epoch)")
            }
            return CommandResult(done.joined(separator: ", "))
        }
    }

    private static func existingOSDs(_ selector: OSDSelector, _ view: ClusterView) throws(CommandFailure) -> Set<OSDID>
    {
        let osds = try selector.ids()
        for id in osds { _ = try view.map.existing(id) }
        return Set(osds)
    }

    private static func formatNames(_ osds: Set<OSDID>) -> String {
        osds.sorted().map(\.description).joined(separator: ", ")
    }
}
