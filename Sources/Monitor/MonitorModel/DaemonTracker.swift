/// The recent reports of gateways and services. Times are milliseconds of the monitor's monotonic clock.
package struct DaemonTracker {
    private var seen: [[String]: (report: DaemonReport, time: UInt64)] = [:]

    private static let reportLifetime: UInt64 = 30_000
    /// The limit of each list in a report.
    private static let listLimit = 16

    package init() {}

    package mutating func record(_ report: DaemonReport, now: UInt64) {
        func line(_ text: String) -> String { Text.clean(String(text.prefix(MonitorBounds.line / 4))) }
        var kept = DaemonReport(kind: Text.short(report.kind), name: Text.short(report.name))
        let key = [kept.kind, kept.name]
        guard report.isLeaving != true else { return seen[key] = nil }
        if seen[key] == nil { seen = seen.filter { now - $0.value.time < Self.reportLifetime } }
        guard seen[key] != nil || seen.count < MonitorBounds.gateways else { return }
        kept.wait = report.wait.map { wait in
            var wait = wait
            (wait.pgid, wait.connectionError) = (wait.pgid.map(line), wait.connectionError.map(line))
            wait.reason = wait.reason.map(line)
            return wait
        }
        kept.waitingImages = report.waitingImages?.prefix(DaemonReport.waitingImageLimit).map(line)
        kept.failures = report.failures.prefix(Self.listLimit).map(line)
        kept.jobs = report.jobs.prefix(Self.listLimit).map { job in
            var job = job
            (job.name, job.failure) = (Text.short(job.name), job.failure.map(line))
            return job
        }
        func wholeLine(_ text: String) -> String { Text.clean(String(text.prefix(MonitorBounds.line))) }
        kept.faults = report.faults?.prefix(Self.listLimit).map(wholeLine)
        kept.invalidRules = report.invalidRules?.prefix(Self.listLimit).map(wholeLine)
        kept.competingPaths = report.competingPaths?.prefix(Self.listLimit).map(wholeLine)
        kept.interruptedRollbacks = report.interruptedRollbacks?.prefix(Self.listLimit).map(wholeLine)
        kept.paths = report.paths?.prefix(DaemonReport.Path.limit).map {
            .init(uuid: Text.short($0.uuid), host: line($0.host), image: line($0.image), state: Text.short($0.state))
        }
        seen[key] = (kept, now)
    }

    /// The newest report of each running daemon, by kind and name.
    package func reports(now: UInt64) -> [DaemonReport] {
        seen.values.filter { now - $0.time < Self.reportLifetime }.map(\.report)
            .sorted { ($0.kind, $0.name) < ($1.kind, $1.name) }
    }
}
