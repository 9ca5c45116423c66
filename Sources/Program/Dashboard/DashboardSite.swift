import CommandSupport
import DashboardServer
import Glibc
import Logging
import MonitorModel
import PageFiles
import Viewers

/// Answers the requests of the dashboard: the files of the page, and the routes of the API.
package struct DashboardSite: Sendable {
    let logins: Logins
    let cluster: ClusterAccess
    let jobs: JobRunner
    let measurements = Measurements()

    /// `directory` and `state` are those of this host's monitor.
    package init(
        logins: Logins, directory: String, logger: Logger, state: @escaping @Sendable () async -> DashboardState?
    ) {
        self.logins = logins
        cluster = ClusterAccess(logger: logger, state: state)
        jobs = JobRunner(directory: directory, cluster: cluster, logger: logger)
        Task { [jobs] in await jobs.followCluster() }
    }

    package func respond(to request: WebRequest) async -> WebResponse {
        if request.method == "GET", let file = request.path == "/" ? PageFile.dashboard : PageFile(path: request.path) {
            return WebResponse(type: file.type, body: file.body)
        }
        do {
            let route = try Route.find(request)
            switch route.handler {
            case .anonymous(let handle):
                return try await handle(self, request, Arguments(of: request, route.parameters))
            case .loggedIn(let handle):
                let session = try await logins.session(of: request)
                let arguments = try Arguments(of: request, route.parameters)
                return try await handle(Call(site: self, request: request, session: session, arguments: arguments))
            }
        } catch {
            return WebResponse(error as? WebError ?? Self.webError(CommandError(error)))
        }
    }

    package var hasQuorum: Bool { get async { (try? await cluster.monitors()) != nil } }

    /// Interrupts the running jobs, and closes the connections.
    package func stop() async {
        await jobs.stop()
        await cluster.close()
    }

    private static func webError(_ error: CommandError) -> WebError {
        let status =
            switch error.errno {
            case EACCES, EPERM: 403
            case ENOENT: 404
            case ETIMEDOUT, ESHUTDOWN: 503
            default: 409
            }
        return WebError(status, error.description)
    }
}
