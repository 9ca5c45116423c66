import ClusterMap
import CommandSupport
import DashboardServer
import Glibc
import MonitorCommands
import MonitorModel
import RADOS
import Reports
import SecureTransport
import Tasks

/// Reads the dashboard's settings from the monitors, and checks which of their hosts serve it.
struct DashboardAdministration {
    let administration: Administration
    /// The monitors' addresses.
    let hosts: [String]

    func status() async throws -> DashboardStatus { try await administration.report("dashboard get") }

    func users() async throws -> [DashboardUserReport] { try await administration.report("dashboard user ls") }

    /// The addresses and names by which browsers may reach the monitors' hosts.
    func serverNames() async throws -> [String] {
        let all: [HostReport] = try await administration.report("host ls")
        let isLocal = hosts.contains { Endpoint(host: $0, port: 0).isLoopback }
        let local = isLocal ? ["localhost", HostName.current] : ["localhost"]
        return hosts + all.filter { !$0.monitors.isEmpty }.map(\.host) + local
    }

    /// Returns when the hosts serve. If none does, a dashboard that has worked returns to its former port.
    func enable(_ settings: DashboardSettings, replacing former: DashboardSettings?) async throws -> DashboardReport {
        var fallback = settings
        if let former { (fallback.port, fallback.listensEverywhere) = (former.port, former.listensEverywhere) }
        let canReturn = fallback == settings ? false : try await report().answers
        let result = try await apply(settings)
        if result.answers { return result }
        if canReturn { _ = try await apply(fallback) }
        throw CommandError(
            errno: EHOSTUNREACH,
            "no monitor answers at port \(settings.port), "
                + (canReturn ? "so the dashboard keeps its address" : "although the dashboard is enabled")
                + ": see the monitors' logs and the firewall, or give another --port")
    }

    private func apply(_ settings: DashboardSettings) async throws -> DashboardReport {
        try await administration.send("dashboard enable", [:], input: settings.json())
        return try await report(waiting: true)
    }

    /// With `waiting`, the hosts get some time to apply the settings.
    func report(waiting: Bool = false) async throws -> DashboardReport {
        let status = try await status()
        var report = DashboardReport(enabled: status.isEnabled, users: try await users().count)
        guard let settings = status.settings, let certificate = Certificate(pem: settings.certificate.chain) else {
            return report
        }
        (report.certificate, report.trustedProxies) = (.init(certificate), settings.trustedProxies)
        let poller = Poller(every: .milliseconds(100), timeout: .seconds(waiting ? 15 : 0))
        report.servers = await hosts.concurrentMap(width: 16) { host in
            let endpoint = Endpoint(host: host, port: settings.port)
            var answers = await TLSProbe.finds(certificate, at: endpoint)
            while answers != status.isEnabled, await poller.next() {
                answers = await TLSProbe.finds(certificate, at: endpoint)
            }
            return DashboardReport.Server(
                endpoint, listensEverywhere: settings.listensEverywhere, answers: answers, certificate)
        }
        return report
    }
}

extension ClientOptions {
    func withDashboard(_ body: (DashboardAdministration) async throws -> Void) async throws {
        try await withCluster { connection in
            let quorum: QuorumReport = try await connection.silent.report("mon dump")
            let announced = (quorum.mons + quorum.candidates).compactMap { Endpoint($0.addr) }.filter {
                !$0.isEverywhere
            }
            let hosts = Set(try (announced.isEmpty ? cluster.monitors : announced).map(\.host)).sorted()
            try await body(DashboardAdministration(administration: connection.silent, hosts: hosts))
        }
    }
}
