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
/// no longer start, the other daemons on its host upload its reports. They also report a daemon that was killed.
enum CrashReporter {
    typealias Key = @Sendable () async -> Keyring.Entry?

    private struct State {
        var daemon = ""
        var monitors: [Endpoint] = []
        var key: Key = { nil }
        var marker: RunMarker?
    }

    private static let state = Mutex(State())
    private static let period: Duration = .seconds(10)

    /// Call this once, before any daemon starts.
    static func install(for daemon: String) {
        let directory = CrashDirectory.current.flatMap { $0.prepare() ? $0 : nil }
        updateReportHeader { ($0.daemon, $0.marker) = (daemon, directory.flatMap(RunMarker.init)) }
        nacre_crash_install(directory?.path ?? "")
        guard let directory else {
            return DaemonLog.logger("crash").warning("crash reports go only to this log: set NACRE_CRASH_DIR")
        }
        Task { await PeriodicJobs().run("crash reports", every: period) { try await upload(directory) } }
    }

    /// The process exits or restarts on purpose.
    static func willExit() { state.withLock { $0.marker.take() }?.remove() }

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
            let header = lines.map { $0 + "\n" }.joined()
            nacre_crash_describe(header)
            // Without monitors, there is nobody to report to.
            if !state.monitors.isEmpty { state.marker?.describe(header: header) }
        }
    }

    /// The markers of the daemons that were killed. A daemon that has crashed has a report instead.
    private static func killedDaemons(in directory: CrashDirectory) -> [(marker: RunMarker, text: String)] {
        let markers = RunMarker.abandoned(in: directory)
        let crashed = directory.reports.flatMap { CrashReport.values("process", in: $0.text) }
        return markers.filter { marker, text in
            let isKilled = UncleanEnd(text: text).map { !crashed.contains("\($0.process)") } ?? false
            if !isKilled { marker.remove() }
            return isKilled
        }
    }

    private static func upload(_ directory: CrashDirectory) async throws {
        let own = state.withLock(\.self)
        guard !own.monitors.isEmpty else { return }
        let reports = directory.reports
        var killed = killedDaemons(in: directory)
        defer { for (marker, _) in killed { marker.release() } }
        guard !reports.isEmpty || !killed.isEmpty else { return }
        let cluster = try await Cluster.connect(
            monitors: own.monitors, name: ClientName.own("crash"), key: await own.key(),
            logger: DaemonLog.logger("crash"))
        let voters = (try? await cluster.map().monitors.map(\.endpoint)) ?? []
        let addresses = Set((own.monitors + voters).map(\.description))
        /// All clusters of a user share the directory.
        func isOfThisCluster(_ text: String) -> Bool {
            let monitors = CrashReport.values("monitor", in: text)
            return monitors.isEmpty || !addresses.isDisjoint(with: monitors)
        }
        func post(_ text: String) async -> Bool {
            let command = CrashReport.postCommand.split(separator: " ").map(String.init)
            return (try? await cluster.command(command, input: Bytes(text)))?.errno == 0
        }
        for (name, text) in reports where isOfThisCluster(text) {
            guard await post(text) else { break }
            directory.remove(name)
        }
        while let index = killed.firstIndex(where: { isOfThisCluster($0.text) }), await post(killed[index].text) {
            killed.remove(at: index).marker.remove()
        }
        await cluster.shutdown()
    }
}
