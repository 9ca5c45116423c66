import Authentication
import ClusterMap
import CommandSupport
import Glibc
import Logging
import MonitorModel
import Reports
import Viewers

/// The dashboard's connections to the cluster. Only `log` uses the monitor's key, because most users may not write to
/// the log.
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

    /// Returns when the monitors have committed the entry.
    func log(_ entry: AuditEntry) async throws(CommandError) {
        let viewer = try await viewers.viewer(as: state()?.monitorKey, at: monitors())
        try await viewer.monitors.send(AuditEntry.words.joined(separator: " "), [:], input: entry.json())
    }

    func close() async { await viewers.close() }
}

extension CommandError {
    static let stopping = CommandError(errno: ESHUTDOWN, "the dashboard of this host is stopping: try again later")
}
