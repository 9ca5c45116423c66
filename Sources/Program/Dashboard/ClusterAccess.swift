import Authentication
import ClusterMap
import CommandSupport
import Glibc
import Logging
import MonitorCommands
import MonitorModel
import Reports
import Viewers

/// The dashboard's connections to the cluster. Only the calls about jobs use the monitor's key, because most users may
/// not write to the log.
struct ClusterAccess: Sendable {
    private let viewers: ViewerPool
    private let state: @Sendable () async -> DashboardState?

    private static let connectionLimit = 64

    init(logger: Logger, state: @escaping @Sendable () async -> DashboardState?) {
        viewers = ViewerPool(limit: Self.connectionLimit, logger: logger)
        self.state = state
    }

    /// Throws at once if this host's monitor is in no quorum.
    func monitors() async throws(CommandError) -> [Endpoint] {
        guard let state = await state() else { throw .stopping }
        if let outage = state.outage { throw CommandError(errno: ETIMEDOUT, outage) }
        return state.monitors
    }

    func viewer(as key: Keyring.Entry) async throws(CommandError) -> Viewer {
        try await viewers.viewer(as: key, at: monitors())
    }

    /// The name of this host's monitor, and the jobs of all hosts.
    func jobs() async -> (monitor: String, records: [JobRecord]) {
        await state().map { ($0.monitorName, $0.jobs) } ?? ("", [])
    }

    /// Returns when the monitors have committed the entry. From level 12 on, they also keep the job.
    func log(_ entry: AuditEntry, of job: Job) async throws {
        let viewer = try await ownViewer()
        if try await viewer.cluster.map().supports(.clusterJobs), let monitor = await state()?.monitorName {
            return try await report(JobUpdate(job.record(at: monitor), entry: entry))
        }
        try await viewer.monitors.send(AuditEntry.words.joined(separator: " "), [:], input: entry.json())
    }

    func report(_ update: JobUpdate) async throws(CommandError) {
        try await ownViewer().monitors.send(JobUpdate.words.joined(separator: " "), [:], input: update.json())
    }

    /// The names of the monitors that the leader hears, with or without a vote.
    func presentMonitors() async throws(CommandError) -> [String] {
        let report: QuorumReport = try await ownViewer().monitors.report("mon dump")
        return (report.mons + report.candidates).filter(\.isHere).map(\.name)
    }

    private func ownViewer() async throws(CommandError) -> Viewer {
        try await viewers.viewer(as: state()?.monitorKey, at: monitors())
    }

    func close() async { await viewers.close() }
}

extension CommandError {
    static let stopping = CommandError(errno: ESHUTDOWN, "the dashboard of this host is stopping: try again later")
}
