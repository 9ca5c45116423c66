import Authentication
import CCrash
import ClusterMap
import Commands
import Logging
import RADOS
import Reports
import Synchronization
import Wire

/// Writes a report if this process crashes, and uploads all of this host's reports to the monitors. So if a daemon can
/// no longer start, the other daemons on its host upload its reports.
enum CrashReporter {
    typealias Key = @Sendable () async -> Keyring.Entry?

    private struct State {
        var daemon = ""
        var monitors: [Endpoint] = []
        var key: Key = { nil }
    }

    private static let state = Mutex(State())
    private static let period: Duration = .seconds(10)

    /// Call this once, before any daemon starts.
    static func install(for daemon: String) {
        updateReportHeader { $0.daemon = daemon }
        let directory = CrashDirectory.current.flatMap { $0.prepare() ? $0 : nil }
        nacre_crash_install(directory?.path ?? "")
        guard let directory else {
            return DaemonLog.logger("crash").warning("crash reports go only to this log: set NACRE_CRASH_DIR")
        }
        Task { await PeriodicJobs().run("crash reports", every: period) { try await upload(directory) } }
    }

    /// Sets the daemon name for crash reports once the OSD's id is known. Applies only to an OSD that has its own
    /// process.
    static func setDaemonName(_ osd: OSDID) { updateReportHeader { if $0.daemon == "osd" { $0.daemon = "\(osd)" } } }

    /// Sets the monitors and the key for uploading reports.
    static func setMonitors(_ monitors: [Endpoint], key: @escaping Key) {
        updateReportHeader { ($0.monitors, $0.key) = (monitors, key) }
    }

    private static func updateReportHeader(after change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            let lines =
                [
                    "daemon \(state.daemon)", "host \(HostName.current)", "release \(Release.name)",
                    "build \(String(cString: nacre_build_id()))",
                ] + state.monitors.prefix(9).map { "monitor \($0)" }
            nacre_crash_describe(lines.map { $0 + "\n" }.joined())
        }
    }

    private static func upload(_ directory: CrashDirectory) async throws {
        let (own, reports) = (state.withLock(\.self), directory.reports)
        guard !reports.isEmpty, !own.monitors.isEmpty else { return }
        let cluster = try await Cluster.connect(
            monitors: own.monitors, name: ClientName.own("crash"), key: await own.key(),
            logger: DaemonLog.logger("crash"))
        let voters = (try? await cluster.map().monitors.map(\.endpoint)) ?? []
        let addresses = Set((own.monitors + voters).map(\.description))
        for (name, text) in reports {
            // All clusters of a user share the directory, so skip the reports of other clusters.
            let monitors = CrashReport.values("monitor", in: text)
            guard monitors.isEmpty || !addresses.isDisjoint(with: monitors) else { continue }
            let command = CrashReport.postCommand.split(separator: " ").map(String.init)
            guard (try? await cluster.command(command, input: Bytes(text)))?.errno == 0 else { break }
            directory.remove(name)
        }
        await cluster.shutdown()
    }
}
