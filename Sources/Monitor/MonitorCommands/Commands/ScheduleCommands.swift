import Glibc
import Protocol
import Wire

/// The queries and reports of gateways that run schedules.
enum ScheduleCommands {
    /// The seconds by which two correct clocks may seem to differ.
    private static let clockToleranceSeconds: UInt64 = 30

    /// The monitor keeps the report in memory. Only the fact that the pool has schedules is stored.
    struct ReceiveReport: ChangeHandler {
        static let hasPlan = false
        var target = PoolReference()
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let pool = try target.existing(in: draft.map)
            guard let report = try? ScheduleReport(decoding: input.bytes) else {
                throw CommandFailure(EINVAL, "the report of schedules cannot be read")
            }
            if draft.map.supports(.poolDeletionChecks) { draft.setHasSchedules(!report.states.isEmpty, pool.id) }
            return ""
        }
    }

    /// Refuses a time of day unless a majority of the hosts agree with it, because the leader's own clock may be wrong.
    struct ConfirmTime: QueryHandler {
        var seconds: String

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let seconds = UInt64(seconds) else {
                throw CommandFailure(EINVAL, "the time is not a number of seconds")
            }
            let clocks = view.clocksOfHosts
            let others = clocks.filter { max($0, seconds) - min($0, seconds) > clockToleranceSeconds }.sorted()
            guard 2 * others.count >= clocks.count else { return "" }
            throw CommandFailure(
                ETIME,
                "this clock shows \(Text.time(seconds)), but \(others.count) of \(clocks.count) hosts have another "
                    + "time, such as \(Text.time(others[others.count / 2])): synchronize the clocks, preferably with NTP"
            )
        }
    }
}

extension ClusterView {
    /// The time of day on each host that has a monitor or an OSD that serves. Never empty.
    fileprivate var clocksOfHosts: [UInt64] {
        let clocks = HostTable(self).hosts.compactMap { host -> UInt64? in
            if let monitor = host.monitors.first(where: \.isReady) {
                return UInt64(max(0, Int64(wallSeconds) &+ monitor.clockSkew))
            }
            let reports = host.osds.filter(map.isUp).compactMap { watch.reports[$0] }
            return reports.first { $0.statistics.wallSeconds > 0 }.map {
                $0.statistics.wallSeconds &+ (nowMilliseconds - $0.lastHeard.last) / 1000
            }
        }
        return clocks.isEmpty ? [wallSeconds] : clocks
    }
}
