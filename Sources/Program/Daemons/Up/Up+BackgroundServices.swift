import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import MonitorCommands
import Protocol
import RADOS
import Reports
import Tasks

/// The metadata server, and the backup and mirror services of a host. Each service starts, and gets its key, only when
/// the cluster has work for it. So nothing is stored for a service before the cluster reaches the format level that the
/// service requires.
extension Up {
    /// The time between two requests for work, and between two attempts to start.
    private static let servicePeriod: Duration = .seconds(2)

    /// Waits for work, and then runs the service until the task is cancelled. `gateway` is a connection that this
    /// process has anyway.
    func run(_ service: ServiceReport.Service, _ clusterContext: ClusterContext, askingThrough gateway: Cluster? = nil)
        async
    {
        let logger = DaemonLog.logger(service.rawValue), name = Self.entity(of: service)
        // A disabled metadata server idles instead of exiting, because it would be restarted.
        while service == .mds, !hasMetadataServer {
            guard await Poller(every: .seconds(3600)).next() else { return }
        }
        var (isNeeded, isRefused) = (false, false)
        repeat {
            do throws(CommandError) {
                if !isNeeded, let gateway {
                    guard (try? await Self.waitUntilNeeded(service, gateway)) != nil else { continue }
                } else if !isNeeded {
                    let keys = [Membership.key(in: directory), Membership.key(of: name, in: directory)]
                    let key = (isRefused ? keys.reversed() : keys).first { $0.entry != nil } ?? clusterContext.key
                    try await ClusterConnection.with(monitors: monitors(clusterContext), key: key) {
                        connection throws(CommandError) in try await Self.waitUntilNeeded(service, connection.cluster)
                    }
                }
                isNeeded = true
                var current = clusterContext
                current.monitors = monitors(clusterContext)
                let key = try await getOrCreateKey(of: name, service.capabilities, current, isRefused: isRefused)
                if service == .mds {
                    try await FurtherServices.startMetadataServer(
                        metadataServerConfiguration(current), monitors: current.monitors, key: key, logger)()
                    continue
                }
                let cluster = try await RunningDaemon.connect(to: current.monitors, key, logger, as: service.rawValue)
                return await service.run(on: cluster, name: Self.machine, logger)
            } catch {
                guard FurtherServices.areBuilt || error.errno != ENOTSUP else {
                    return logger.error("\(error.description)")
                }
                isRefused = error.errno == EACCES && !isRefused
                if !Task.isCancelled { logger.warning("the \(service.rawValue) service waits: \(error.description)") }
            }
        } while await Poller(every: Self.servicePeriod).next()
    }

    /// Starts the jobs that keep the host's files up to date. They are cancelled before the connection closes. Stopping
    /// does not wait for them, because their requests block without a quorum.
    func startMaintenanceJobs(through cluster: Cluster, _ clusterContext: ClusterContext) -> RunningDaemon {
        let tasks = [
            Task { await trackMonitorAddresses(of: cluster) },
            Task { await trackKeyChanges(of: cluster, clusterContext) },
        ]
        return RunningDaemon(ready: nil, failed: { nil }, stop: { for task in tasks { task.cancel() } })
    }

    /// The metadata server's configuration. The server uses the address and the port range of this host's OSDs.
    private func metadataServerConfiguration(_ clusterContext: ClusterContext) throws(CommandError)
        -> MetadataServerConfiguration
    {
        var configuration = MetadataServerConfiguration(name: Self.machine)
        configuration.listen = Endpoint(host: clusterContext.host, port: 0)
        if let ports = try Membership(in: directory)?.ports { configuration.ports = try HostAddresses.ports(ports) }
        return configuration
    }

    /// The current monitor addresses. They may have changed while the service was waiting to start.
    private func monitors(_ clusterContext: ClusterContext) -> [Endpoint] {
        let known = clusterContext.isOfSeveral ? (try? Membership(in: directory))?.monitors ?? [] : []
        return known + clusterContext.monitors.filter { !known.contains($0) }
    }

    private static func waitUntilNeeded(_ service: ServiceReport.Service, _ cluster: Cluster) async throws(CommandError)
    {
        let command = ServiceReport.neededCommand.split(separator: " ").map(String.init)
        while true {
            // Without a quorum the answer takes long. A cancelled task does not wait for it, so the host stops at once.
            let (replies, sink) = AsyncThrowingStream.makeStream(of: CommandReply.self)
            Task {
                do { sink.yield(try await cluster.command(command)) } catch { sink.finish(throwing: error) }
            }
            let response: CommandReply?
            do { response = try await replies.first { _ in true } } catch { throw CommandError(error) }
            guard let reply = response else { throw .interrupted }
            // Monitors of earlier releases refuse the command.
            if (try? [String](json: reply.output))?.contains(service.rawValue) == true { return }
            try await Poller(every: servicePeriod).wait()
        }
    }
}
