import ClusterMap
import CommandSupport
import ImageMirroring
import Logging
import RADOS
import Reports
import Tasks
import Wire

extension RunningDaemon {
    /// How long a stopping service may take. It may be waiting for a share that hangs, or for monitors that are gone.
    private static let backgroundTimeout: Duration = .seconds(5)

    /// Starts the backup or the mirror service as a process of its own.
    package static func service(
        _ service: ServiceReport.Service, name: String, monitors: [Endpoint], key: KeySource
    ) async throws(CommandError) -> RunningDaemon {
        let logger = DaemonLog.logger(service.rawValue)
        let cluster = try await connect(to: monitors, key, logger, as: service.rawValue)
        // A first report checks the key: a key without permission to report also lacks permission for the service's
        // work.
        let report = ServiceReport(service, name: name).encoded
        do throws(CommandError) {
            let command = ServiceReport.words.joined(separator: " ")
            try await ClusterConnection(cluster: cluster).silent.send(command, [:], input: report)
        } catch {
            await cluster.shutdown()
            throw error
        }
        return startBackgroundTask(ready: "\(service.rawValue) \(name)") {
            await service.run(on: cluster, name: name, logger)
        }
    }

    /// A daemon that consists of a task, which is cancelled to stop it.
    static func startBackgroundTask(ready: String?, _ body: @escaping @Sendable () async -> Void) -> RunningDaemon {
        let task = Task { await body() }
        return RunningDaemon(
            ready: ready, failed: { nil },
            stop: {
                task.cancel()
                _ = try? await withTimeout(backgroundTimeout, then: .abandon) { await task.value }
            })
    }
}

extension ServiceReport.Service {
    /// Does the service's work until the task is cancelled, and then ends the connection.
    func run(on cluster: Cluster, name: String, _ logger: Logger) async {
        await DaemonReporter.withReporting(cluster, kind: rawValue, name: name) {
            switch self {
            case .backup: await FurtherServices.runBackups(on: cluster, name: name, logger)
            case .mds: preconditionFailure("a metadata server needs an address")
            case .mirror: await MirrorService(cluster, name: name) { logger.notice("\($0)") }.run()
            }
        }
        await cluster.shutdown()
    }
}
