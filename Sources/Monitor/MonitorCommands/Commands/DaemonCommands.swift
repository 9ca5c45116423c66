import Wire

/// `service ls`: the gateways and services that report to the monitors.
enum DaemonCommands {
    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "service ls", "Show the running gateways and services, their oldest requests and their jobs.")

        func reply(_ view: ClusterView) -> CephReport {
            let reports = view.daemonReports
            let table = TextFormat.table(
                [("KIND", .left), ("NAME", .left), ("WAITS", .right), ("JOBS", .left)],
                reports.map { report in
                    // Each mirrored pool has several jobs.
                    let visible = report.jobs.enumerated().filter { $0 < 4 || $1.failure != nil }.map(\.element)
                    let more = visible.count < report.jobs.count ? " and \(report.jobs.count - visible.count) more" : ""
                    let jobs = visible.map { job in
                        job.name + (job.failure != nil ? " (fails)" : (job.runningSeconds ?? 0) > 0 ? " (runs)" : "")
                    }
                    return [
                        report.kind, report.name, report.wait.map { "\($0.seconds) s" } ?? "-",
                        jobs.joined(separator: ", ") + more,
                    ]
                })
            return CephReport(reports.map { JSONText($0) }, text: table)
        }
    }
}

extension ClusterView {
    /// The names of the running services, by kind. NBD gateways have their own counts.
    var runningServices: [String: [String]] {
        Dictionary(grouping: daemonReports.filter { $0.kind != "nbd" }, by: \.kind).mapValues { $0.map(\.name) }
    }
}
