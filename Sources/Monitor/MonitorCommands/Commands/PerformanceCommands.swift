import ClusterMap
import Glibc
import Protocol
import Wire

/// `osd perf` and `osd backlog`: how fast each OSD is, and what it has yet to do.
enum PerformanceCommands {
    struct Show: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd perf", "Show how long writes take on the disk of each OSD.",
            discussion: "The two columns are equal, because writes are committed and applied in one step.")

        func reply(_ view: ClusterView) -> PerformanceReport {
            let infos = view.map.osdsInOrder.compactMap { id, record -> PerformanceReport.OSD? in
                guard record.isUp, let reported = view.watch.reports[id]?.statistics.performance else { return nil }
                let latency = reported.commitMilliseconds
                return .init(
                    id: id.rawValue,
                    perfStats: .init(
                        commitLatencyMs: latency, applyLatencyMs: latency, commitLatencyNs: UInt64(latency) * 1_000_000,
                        applyLatencyNs: UInt64(latency) * 1_000_000))
            }
            return PerformanceReport(osdstats: .init(osdPerfInfos: infos))
        }
    }

    struct Backlogs: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd backlog", "Show the background work that each OSD has left, and when it will end.",
            discussion: "The end follows from the last five minutes. A job that is late gets more of the OSD's time.")

        func reply(_ view: ClusterView) -> BacklogReport {
            BacklogReport(
                backlogs: view.watch.reports.sorted { $0.key < $1.key }.flatMap { osd, report in
                    report.statistics.backlogs.map { BacklogReport.Row($0, of: osd) }
                })
        }
    }

    /// Each OSD's report on the images that Ceph's clients use, unchanged. Gateways send their names, and only one of
    /// them gets the reports to export to Prometheus, so that nothing is counted twice.
    struct ImageUse: QueryHandler {
        var gateway: String?

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard gateway == nil || view.watch.awaited.isEmpty else {
                throw CommandFailure(EAGAIN, "some OSDs have not reported yet")
            }
            let isAnswered = gateway == nil || gateway == view.gateways.cephClientTracker
            let reports = isAnswered ? view.watch.reports.values.map(\.statistics.images).filter { !$0.isEmpty } : []
            return CommandResult(output: .encoding { $0.writeArray(reports) { $0.writeBytes($1) } })
        }
    }
}
