import ClusterMap
import Glibc
import Protocol
import Wire

/// The output of `osd ok-to-stop` and `osd safe-to-destroy` for scripts: the affected PGs and OSDs, with Ceph's field
/// names.
extension OSDSafety {
    static func okToStopForScripts(_ view: ClusterView, _ command: OkToStop) throws(CommandFailure) -> CephReport {
        let osds = Set(try command.osds.ids())
        var (good, bad, silent) = ([String](), [String](), [String]())
        for pool in view.map.namedPools {
            for state in affectedPGs(by: osds, in: pool, view) {
                let name = state.id.description
                if state.reported == nil {
                    silent.append(name)
                } else if refusal(toStop: osds, state, in: pool) == nil {
                    good.append(name)
                } else {
                    bad.append(name)
                }
            }
        }
        func nonEmpty(_ pgs: [String]) -> [String]? { pgs.isEmpty ? nil : pgs }
        let fields: JSONFields = [
            "ok_to_stop": bad.isEmpty && silent.isEmpty, "osds": osds.sorted().map(\.rawValue),
            "num_ok_pgs": good.count,
            "num_not_ok_pgs": bad.count + silent.count, "ok_become_degraded": nonEmpty(good),
            "bad_become_inactive": nonEmpty(bad), "bad_no_pg_stats": nonEmpty(silent),
        ]
        do throws(CommandFailure) { _ = try command.answer(view) } catch {
            throw CommandFailure(
                error.errno == EAGAIN ? EBUSY : error.errno, error.message, reply: CephReport(fields))
        }
        return CephReport(fields)
    }

    /// In JSON, the result is in the lists, and an unsafe OSD is not an error.
    static func safeToDestroyForScripts(_ view: ClusterView, _ command: SafeToDestroy) throws(CommandFailure)
        -> CephReport
    {
        let osds = try command.osds.ids()
        let there = osds.filter { view.map.osds[$0] != nil }
        let held = view.heldPGs
        let active = there.filter { held[$0, default: 0] > 0 }
        // A PG that is not clean may have data on any of these OSDs.
        let isClean = view.allStates.allSatisfy { $0.reported?.isActiveClean == true }
        let stored = isClean ? [] : there.filter { !active.contains($0) }
        let safe = osds.filter { !active.contains($0) && !stored.contains($0) }
        let fields: JSONFields = [
            "safe_to_destroy": safe.map(\.rawValue), "active": active.map(\.rawValue), "missing_stats": [Int](),
            "stored_pgs": stored.map(\.rawValue),
        ]
        if command.caller.isForProgram { return CephReport(fields) }
        let names = osds.map { "\($0.rawValue)" }.joined(separator: ",")
        if there.isEmpty {
            return CephReport(
                fields, text: "", note: "OSD(s) \(names) are safe to destroy without reducing data durability.")
        }
        let message = try command.answer(view).message
        return CephReport(fields, text: "", note: message)
    }
}
