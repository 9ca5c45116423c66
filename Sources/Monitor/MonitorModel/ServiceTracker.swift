/// The recent reports of backup and mirror services. Times are milliseconds of the monitor's monotonic clock.
package struct ServiceTracker {
    private struct Instance: Hashable {
        var service: ServiceReport.Service
        var name: String
    }

    private var seen: [Instance: (report: ServiceReport, time: UInt64)] = [:]
    /// For each service that has work, the time since which this leader has waited for a report.
    private var awaitedSince: [ServiceReport.Service: UInt64] = [:]
    private var lastCheck: UInt64 = 0

    private static let reportLifetime: UInt64 = 60_000
    /// A service that has work is missing after this time without a report.
    private static let grace: UInt64 = 180_000
    private static let checkInterval: UInt64 = 5000

    package init() {}

    package mutating func record(_ report: ServiceReport, now: UInt64) {
        let instance = Instance(service: report.service, name: Text.short(report.name))
        guard !report.isLeaving else { return seen[instance] = nil }
        guard seen[instance] != nil || seen.count < MonitorBounds.services else { return }
        var report = report
        report.name = instance.name
        report.problems = Array(report.problems.prefix(ServiceReport.problemLimit))
        report.samples = Array(report.samples.prefix(ServiceReport.sampleLimit))
        seen[instance] = (report, now)
        if awaitedSince[report.service] != nil { awaitedSince[report.service] = now }
    }

    /// Drops old reports, and records which services have work.
    package mutating func tick(now: UInt64, needed: () -> [ServiceReport.Service]) {
        guard now - lastCheck >= Self.checkInterval else { return }
        lastCheck = now
        seen = seen.filter { now - $0.value.time < Self.reportLifetime }
        awaitedSince = Dictionary(uniqueKeysWithValues: needed().map { ($0, awaitedSince[$0] ?? now) })
    }

    /// The newest report of each instance, by name.
    package var reports: [ServiceReport] { seen.values.map(\.report).sorted { $0.name < $1.name } }

    /// True if a service has work, and no instance has reported for some minutes.
    package func isMissing(_ service: ServiceReport.Service, now: UInt64) -> Bool {
        awaitedSince[service].map { now - $0 >= Self.grace } ?? false
    }
}
