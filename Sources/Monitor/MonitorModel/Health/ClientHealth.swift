import ClusterMap
import ClusterState
import Protocol
import Wire

/// Health checks for the requests and jobs of gateways and services.
extension ClusterView {
    /// Longer than the failover of an OSD. With the delays of measuring and reporting, health warns within 40 s.
    static let slowRequestSeconds: UInt64 = 25
    /// A job that has failed for less than this is retried without a warning.
    private static let failingJobSeconds: UInt64 = 120

    package var daemonReports: [DaemonReport] { daemons.reports(now: nowMilliseconds) }

    func checkDaemons(_ add: AddCheck) {
        let reports = daemonReports
        let waits = reports.compactMap { report in report.wait.map { (report, $0) } }
            .filter { $0.1.seconds >= Self.slowRequestSeconds }.sorted { $0.1.seconds > $1.1.seconds }
        add(
            "CLIENT_REQUESTS_WAIT", .warning,
            "requests of \(waits.count) gateway(s) or service(s) wait, the oldest for \(waits.first?.1.seconds ?? 0) s",
            waits.count,
            waits.prefix(MonitorBounds.healthDetails).map {
                "\($0.kind) \($0.name): a request has waited for \($1.seconds) s: \(cause(of: $1))"
            })
        let failing = reports.filter { !$0.failures.isEmpty }
        add(
            "CLIENT_REQUESTS_FAIL", .warning, "requests of \(failing.count) gateway(s) or service(s) fail",
            failing.count, failing.map { "\($0.kind) \($0.name): \($0.failures.joined(separator: "; "))" })
        let jobs = reports.flatMap { report in
            report.jobs.filter { $0.failingSeconds ?? 0 >= Self.failingJobSeconds }.map {
                "\(report.kind) \(report.name): the job '\($0.name)' has failed for \($0.failingSeconds ?? 0) s: "
                    + ($0.failure ?? "")
            }
        }
        add("JOB_FAILING", .warning, "\(jobs.count) background job(s) keep failing", jobs.count, jobs)
        let paths = reports.flatMap { report in
            (report.competingPaths ?? []).map { "\($0), through gateway \(report.name)" }
        }
        add(
            "NVME_HOST_SHARED", .warning, "\(paths.count) NVMe path(s) compete with another machine", paths.count, paths
        )
        let rollbacks = Set(reports.flatMap { $0.interruptedRollbacks ?? [] }).sorted()
        add(
            "ROLLBACK_INTERRUPTED", .warning, "\(rollbacks.count) image(s) are half rolled back", rollbacks.count,
            rollbacks)
        let faults = reports.flatMap { report in (report.faults ?? []).map { "\(report.kind) \(report.name): \($0)" } }
        add("S3_GATEWAY_FAULT", .warning, "S3 gateways have \(faults.count) fault(s)", faults.count, faults)
        let rules = Set(reports.flatMap { $0.invalidRules ?? [] }).sorted()
        add("S3_INVALID_RULE", .warning, "\(rules.count) bucket(s) have an invalid rule", rules.count, rules)
    }

    /// What a request waits for, as far as the daemon and the OSDs have reported it.
    package func cause(of wait: DaemonReport.Wait) -> String {
        reportedCause(of: wait)
            ?? "\(wait.osd.map { described(OSDID($0)) } ?? "its OSD") has not answered for pg \(wait.pgid ?? ""), and "
            + "reports no cause: check the link, also with large packets, and the load of its host"
    }

    private func described(_ osd: OSDID) -> String { "\(osd)" + (map.osds[osd]?.endpoint.map { " at \($0)" } ?? "") }

    /// Nil if the OSD is up and knows of no problem.
    func reportedCause(of wait: DaemonReport.Wait) -> String? {
        if let reason = wait.reason { return reason }
        let name = "pg \(wait.pgid ?? "")"
        let state = map.poolsInOrder.first { wait.pgid?.hasPrefix("\($0.id).") == true }
            .flatMap { states(of: $0).first { $0.id.description == wait.pgid } }
        if map.flags.words.contains(where: { $0.hasPrefix("pause") }) {
            return "the OSDs are paused: run `nacre osd unpause`"
        }
        guard let osd = wait.osd.map({ OSDID($0) }), map.isUp(osd) else {
            return "\(name) \(state?.reason ?? "has no primary"): start the OSDs that are down"
        }
        if let error = wait.connectionError {
            return "it cannot reach \(described(osd)) (\(error)): check the link, and this port in the firewalls"
        }
        return state.flatMap { cause(in: $0, at: osd) }
    }

    private func cause(in state: PGState, at osd: OSDID) -> String? {
        let name = "pg \(state.id)", members = state.pg.placement.members
        for member in members {
            if let problem = records.diskProblem(of: member) { return "\(name) needs \(member), and \(problem)" }
        }
        let write = watch.reports[osd]?.statistics.performance?.slowWrites.first { $0.group == state.id }
        if let others = write?.waitingFor, !others.isEmpty {
            return "a write to \(name) waits for "
                + others.map { "\($0) (\(records.disk(of: $0)))" }.joined(separator: ", ")
        }
        guard state.isServing else { return "\(name) \(state.reason ?? "is \(state.name)")" }
        if state.reported?.contains(.recoveryUnfound) == true {
            return "\(name) has unfound objects: see `nacre pg list-unfound \(state.id)`"
        }
        if let full = members.first(where: { watch.reports[$0]?.statistics.isFull == true }) {
            return "\(name) needs \(full), which is full"
        }
        return nil
    }
}
