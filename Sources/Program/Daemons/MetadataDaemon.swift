import ClusterMap
import CommandSupport
import Logging
import Tasks

/// The name, address and cache of a metadata server.
package struct MetadataServerConfiguration: Sendable {
    package static let standardCacheMiB = 256

    package var name: String
    /// The listen address; nil selects the local address that reaches the monitors. Port 0 selects the first free port
    /// in `ports`.
    package var listen: Endpoint?
    package var ports: ClosedRange<UInt16> = 6800...7568
    package var cacheMiB = standardCacheMiB

    package init(name: String) { self.name = name }
}

extension RunningDaemon {
    /// Starts a metadata server as a process of its own. A server that was replaced connects again, as a standby.
    package static func startMetadataServer(
        _ configuration: MetadataServerConfiguration, monitors: [Endpoint], key: KeySource
    ) async throws(CommandError) -> RunningDaemon {
        let logger = DaemonLog.logger("mds")
        let first = try await FurtherServices.startMetadataServer(configuration, monitors: monitors, key: key, logger)
        return startBackgroundTask(ready: "mds \(configuration.name)") {
            await first()
            while await Poller(every: .seconds(1)).next() {
                do throws(CommandError) {
                    try await FurtherServices.startMetadataServer(configuration, monitors: monitors, key: key, logger)()
                } catch {
                    if !Task.isCancelled { logger.warning("the metadata server waits: \(error.description)") }
                }
            }
        }
    }
}
