import ClusterMap
import Protocol
import Wire

/// Only the fact that a pool has schedules is stored. The leader learns their progress from the reports of gateways.
extension MonitorRecords {
    static func schedulesKey(_ pool: PoolID) -> Bytes { Bytes("schedules/\(pool.rawValue)") }
}

extension MapDraft {
    package mutating func setHasSchedules(_ hasAny: Bool, _ pool: PoolID) {
        let key = MonitorRecords.schedulesKey(pool)
        if (records[key] != nil) != hasAny { setRecord(key, to: hasAny ? Bytes("1") : nil) }
    }
}

extension ClusterView {
    /// Seconds after which a scheduled run is late. Gateways check once a minute, and take over from each other after
    /// two.
    private static let scheduleGrace: UInt64 = 600

    /// The schedules of all pools, as they were reported last.
    package var scheduleStates: [ScheduleReport.State] { map.namedPools.flatMap { schedules[$0.id]?.states ?? [] } }

    func checkSchedules(_ add: AddCheck) {
        func label(_ state: ScheduleReport.State) -> String {
            (state.kind == .purge ? "the purge of the trash of " : "the snapshots of ") + Text.short(state.name)
        }
        let states = scheduleStates
        let failed = states.filter { !$0.problem.isEmpty }.map { "\(label($0)): \(Text.clean($0.problem))" }
        add("SNAP_SCHEDULE_FAILED", .warning, "\(failed.count) schedule(s) failed", failed.count, failed)
        let limit = wallSeconds - min(wallSeconds, Self.scheduleGrace)
        var late = states.filter { $0.problem.isEmpty && $0.due < limit }.map {
            "\(label($0)): due at \(Text.time($0.due))"
        }
        for pool in map.namedPools where leaderSince < limit && schedules[pool.id] == nil {
            if records[MonitorRecords.schedulesKey(pool.id)] != nil {
                late.append("no gateway runs the schedules of pool '\(pool.name)'")
            }
        }
        add("SNAP_SCHEDULE_LATE", .warning, "\(late.count) schedule(s) late", late.count, late)
    }
}
