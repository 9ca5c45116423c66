import Protocol

/// The samples that backup and mirror services report.
extension ClusterMetric {
    static let ofServices: [ClusterMetric] = ServiceReport.Metric.allCases.map { metric in
        ClusterMetric(metric.rawValue, metric.isCounter ? .counter : .gauge, metric.help) { metrics, text in
            // Each instance has its own counters. If several instances report the same gauge, the smallest value is the
            // most recent.
            var values: [[String]: UInt64] = [:]
            for report in metrics.view.services.reports {
                for sample in report.samples where sample.metric == metric {
                    let labels = [sample.image ?? "", sample.target ?? "", metric.isCounter ? report.name : ""]
                    values[labels] = min(sample.value, values[labels] ?? .max)
                }
            }
            for (labels, value) in values.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
                let named = zip(["image", "target", "instance_name"], labels).map { (name: $0, value: $1) }
                text.add(named.filter { !$0.value.isEmpty }, value)
            }
        }
    }
}

extension ServiceReport.Metric {
    fileprivate var isCounter: Bool { rawValue.hasSuffix("_total") }

    fileprivate var help: String {
        switch self {
        case .backupAge: "The age of an image's newest backup"
        case .backupSent: "Bytes that a backup service has sent"
        case .backupFailures: "Backups that have failed in a backup service"
        case .mirrorLag: "How far the copy of an image is behind"
        case .mirrorReceived: "Bytes that a mirror service has received"
        }
    }
}
