import ClusterMap
import CommandSupport
import DashboardServer
import MonitorCommands
import MonitorModel
import RADOS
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

    /// With `waiting`, the hosts get some time to apply the settings.
    func report(waiting: Bool = false) async throws -> DashboardReport {
        let status = try await status()
        var report = DashboardReport(enabled: status.isEnabled, users: try await users().count)
        guard let settings = status.settings, let certificate = Certificate(pem: settings.certificate.chain) else {
            return report
        }
        report.certificate = DashboardReport.CertificateSummary(certificate)
        let poller = Poller(every: .milliseconds(100), timeout: .seconds(waiting ? 15 : 0))
        report.servers = await hosts.concurrentMap(width: 16) { host in
            let endpoint = Endpoint(host: host, port: settings.port)
            var answers = await TLSProbe.finds(certificate, at: endpoint)
            while answers != status.isEnabled, await poller.next() {
                answers = await TLSProbe.finds(certificate, at: endpoint)
            }
            return DashboardReport.Server(endpoint, listensEverywhere: settings.listensEverywhere, answers: answers)
        }
        return report
    }
}

extension ClientOptions {
    func withDashboard(_ body: (DashboardAdministration) async throws -> Void) async throws {
        try await withCluster { connection in
            let announced = try await connection.map().monitors.map(\.endpoint).filter { !$0.isEverywhere }
            let hosts = Set(try (announced.isEmpty ? cluster.monitors : announced).map(\.host)).sorted()
            try await body(DashboardAdministration(administration: connection.silent, hosts: hosts))
        }
    }
}
