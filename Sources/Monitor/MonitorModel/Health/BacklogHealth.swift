import Protocol

/// Background work that an OSD does not keep up with.
enum BacklogHealth {
    static func check(_ view: ClusterView, _ add: AddCheck) {
        let lines = view.watch.reports.sorted { $0.key < $1.key }.flatMap { osd, report in
            report.statistics.backlogs.filter(\.keepsGrowing).map { "\(osd): \($0.job) has \($0.amountText) left" }
        }
        add(
            "BACKLOG_GROWING", .warning, "\(lines.count) backlogs have grown for \(Backlog.growthHours) hours",
            lines.count, lines)
    }
}

extension Backlog {
    fileprivate var amountText: String { job == .rewriting ? TextFormat.bytes(amount) : "\(amount) \(job.unit)" }
}
