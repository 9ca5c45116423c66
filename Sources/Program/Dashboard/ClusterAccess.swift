import Authentication
import ClusterMap
import CommandSupport
import Glibc
import Logging
import MonitorCommands
import MonitorModel
import Reports
import Tasks
import Viewers
import Wire

/// The dashboard's connections to the cluster. Only the calls about jobs and users' own accounts use the
/// monitor's key, because most users may not send them.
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

    func tokens(of user: String) async -> [DashboardToken] {
        await state()?.tokens(of: user, now: UInt64(clamping: time(nil))) ?? []
    }

    /// Sends a command about the user's own account, and logs who has asked for it. Returns when this host's monitor
    /// has learned the change, because it checks the next request.
    func changeAccount(
        _ command: String, _ arguments: [String: String], input: Bytes = .empty, for call: Call,
        until isDone: (DashboardState) -> Bool
    ) async throws(CommandError) {
        let monitors = try await ownViewer().monitors
        try await monitors.send(command, arguments, input: input)
        let entry = AuditEntry(
            user: call.session.user, entity: call.session.key.name.text, address: call.request.peer,
            command: "\(command) \(arguments["name"] ?? "")", outcome: "finished")
        // The change is made, and the monitors have logged it under their own name.
        try? await monitors.send(AuditEntry.words.joined(separator: " "), [:], input: entry.json())
        let poller = Poller(every: .milliseconds(20), timeout: .seconds(5))
        while await state().map(isDone) == false, await poller.next() {}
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
