import ClusterMap
import Dashboard
import DashboardServer
import Glibc
import Logging
import Monitor
import MonitorModel
import NIOCore
import PageFiles
import RADOS
import SecureTransport
import Tasks

extension FurtherServices {
    /// Serves the dashboard whenever it is enabled, until the task is cancelled.
    static func runDashboard(beside monitor: MonitorDaemon, at endpoint: Endpoint, directory: String) async {
        var service: DashboardService?
        repeat {
            if let settings = await monitor.dashboardState()?.settings {
                service = service ?? DashboardService(beside: monitor, host: endpoint.host, directory: directory)
                await service?.apply(settings)
            } else {
                await service.take()?.stop()
            }
        } while await Poller(every: .seconds(1)).next()
        await service?.stop()
    }
}

/// The enabled dashboard of one monitor. Its sessions and jobs survive a change of the port or the certificate. It reads
/// that monitor's own state, so people can also log in without a quorum.
private struct DashboardService {
    private let host: String
    private let logger = DaemonLog.logger("dashboard")
    private let site: DashboardSite
    private var server: WebServer?
    private var applied: DashboardSettings?
    private var lastProblem: String?

    init(beside monitor: MonitorDaemon, host: String, directory: String) {
        self.host = host
        let logins = Logins(logger: logger) { name in
            await monitor.dashboardState()?.login(name).map { Account(passwordHash: $0.user.passwordHash, key: $0.key) }
        } tokens: { secret in
            // A script may use a new token before this monitor has it.
            let poller = Poller(every: .milliseconds(100), timeout: .seconds(3))
            repeat {
                let now = UInt64(clamping: time(nil))
                if let (token, key) = await monitor.dashboardState()?.token(withHash: secret.hash, now: now) {
                    return Session(
                        user: "token:\(token.name)", key: key, token: secret.text,
                        secondsLeft: token.expires.map { Int(clamping: $0 - now) })
                }
            } while await poller.next()
            return nil
        }
        site = DashboardSite(logins: logins, directory: directory, logger: logger) { await monitor.dashboardState() }
    }

    /// A failure is logged once, and the next call tries again.
    mutating func apply(_ settings: DashboardSettings) async {
        guard settings != applied else { return }
        let endpoint = Endpoint(host: settings.listensEverywhere ? "::" : host, port: settings.port)
        if server?.endpoint != endpoint { await server.take()?.stop() }
        do {
            let configuration = try configuration(settings)
            if let server {
                server.use(configuration)
            } else {
                server = try await WebServer(at: endpoint, configuration)
            }
            logger.notice("the dashboard is at https://\(endpoint)")
            (applied, lastProblem) = (settings, nil)
        } catch {
            let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            let problem = "cannot serve the dashboard at \(endpoint): \(reason)"
            if problem != lastProblem { logger.warning("\(problem)") }
            (applied, lastProblem) = (nil, problem)
        }
    }

    func stop() async {
        await server?.stop()
        await site.stop()
    }

    private func configuration(_ settings: DashboardSettings) throws -> WebServer.Configuration {
        let stored = settings.certificate, proxies = (settings.trustedProxies ?? []).compactMap { IPNetwork($0) }
        let certificate = Certificate(pem: stored.chain), machine = HostName.current.lowercased()
        let names = ["localhost", host.lowercased(), machine, String(machine.prefix { $0 != "." })]
        let requestGuard = RequestGuard { names.contains($0) || certificate?.covers($0) == true }
        return WebServer.Configuration(
            encryption: try .server(chain: stored.chain, privateKey: stored.privateKey),
            responder: WebResponder(
                requestGuard, securityPolicy: PageFile.securityPolicy, proxies: proxies,
                isHealthy: { [site] in await site.hasQuorum }, site: { [site] in await site.respond(to: $0) }))
    }
}
