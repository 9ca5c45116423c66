import ClusterMap
import CommandSupport
import Glibc
import Logging
import MetadataServer
import RADOS

extension FurtherServices {
    /// Starts a standby. Returns a function that serves until the task is cancelled, or the server has to start anew.
    static func startMetadataServer(
        _ configuration: MetadataServerConfiguration, monitors: [Endpoint], key: KeySource, _ logger: Logger
    ) async throws(CommandError) -> @Sendable () async -> Void {
        let cluster = try await RunningDaemon.connect(to: monitors, key, logger, as: "mds")
        do {
            let given = configuration.listen.flatMap { ["0.0.0.0", "::"].contains($0.host) ? nil : $0 }
            guard let host = given?.host ?? monitors.lazy.compactMap(LocalAddress.sourceAddress).first
            else {
                throw CommandError(errno: EADDRNOTAVAIL, "this host has no address towards the monitors: give --listen")
            }
            // No firewall needs to know the port on a loopback address.
            let anyPort: ClosedRange<UInt16> = Endpoint(host: host, port: 0).isLoopback ? 0...0 : configuration.ports
            let port = configuration.listen?.port ?? 0
            let server = try await MetadataService.start(
                name: configuration.name, on: cluster, host: host,
                ports: port == 0 ? anyPort : port...port, cacheBytes: configuration.cacheMiB << 20, logger: logger)
            return {
                let reporter = DaemonReporter(cluster, kind: "mds", name: configuration.name) {
                    .init(wait: await server.oldestWait())
                }
                await server.run()
                await reporter.end()
                await cluster.shutdown()
            }
        } catch {
            await cluster.shutdown()
            throw CommandError(error)
        }
    }
}
