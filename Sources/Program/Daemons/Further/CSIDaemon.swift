import CSIController
import CSINode
import CSISupervisor
import CSIVolumes
import CSIWire
import ClusterMap
import CommandSupport
import GRPC
import Glibc
import KernelMapping
import Logging
import RADOS
import RBD
import Wire

/// Assembles the controller or the node service of the CSI driver.
package struct CSIDaemon: Sendable {
    private static let kind = "csi"

    private let name: String
    private let driver: CSIDriver
    private let socket: String
    private let monitors: [Endpoint]
    private let key: KeySource
    private let logger = DaemonLog.logger(kind)
    private let log: @Sendable (String) -> Void
    /// The first failure ends the process, which Kubernetes then starts again.
    private let failures = AsyncStream.makeStream(of: CommandError.self, bufferingPolicy: .bufferingOldest(1))

    package init(name: String, socket: String, monitors: [Endpoint], key: KeySource) throws(CommandError) {
        if let problem = CSIDriver.problem(withName: name) { throw CommandError(errno: EINVAL, problem) }
        guard RPCServer.isAvailable else {
            throw CommandError(errno: ELIBACC, "libnghttp2 is not installed: install the package libnghttp2-14")
        }
        (self.name, self.socket, self.monitors, self.key) = (name, socket, monitors, key)
        log = { [logger] in logger.notice("\($0)") }
        driver = CSIDriver(name: name, version: Release.name, log: log)
    }

    /// With an `account`, it also supervises the pods of its volumes.
    package func startController(in place: PoolSpec, account: ServiceAccount?, failoverDelay: Duration?) async throws
        -> RunningDaemon
    {
        let cluster = try await connect()
        let controller = try await VolumeController(cluster: cluster, place: place, log: log)
        return try await serve([(socket, driver.methods(controller: controller))]) {
            await DaemonReporter.withReporting(cluster, kind: Self.kind, name: HostName.current) {
                let supervision = Task {
                    guard let account else { return }
                    let supervisor = Supervisor(
                        api: KubernetesClient(driver: name) { try await account.send($0, $1, $2) },
                        volumes: ControlledVolumes(controller, in: cluster), log: log)
                    await supervisor.run(failoverDelay: failoverDelay)
                }
                do { try await controller.run() } catch { fail(error) }
                supervision.cancel()
            }
            await cluster.shutdown()
        }
    }

    /// The node serves before it has reached the cluster, because pods must be able to end during an outage. With
    /// `waits`, it starts when its predecessor has ended.
    package func startNode(_ id: String, gateways: GatewayList, registration: String?, waits: Bool) async throws
        -> RunningDaemon
    {
        if waits { try await RunningDaemon.waitUntilFree([socket] + (registration.map { [$0] } ?? []), logger) }
        let volumes = DeferredVolumes()
        let node = VolumeNode(name: id, gateways: gateways, volumes: volumes)
        var sockets = [(socket, driver.methods(node: node))]
        if let registration {
            let methods = driver.registration(of: socket) {
                fail(CommandError(errno: ECONNREFUSED, "the kubelet has refused the driver: \($0)"))
            }
            sockets.append((registration, methods))
        }
        return try await serve(sockets) {
            // An attempt to connect cannot be cancelled, and a stop need not wait for it.
            Task { do { volumes.connect(to: ClusterVolumes(try await connect())) } catch { fail(error) } }
            await node.run()
        }
    }

    /// Waits for the monitors without a timeout. After an exit, Kubernetes would wait minutes before the next start.
    private func connect() async throws(CommandError) -> Cluster {
        try await RunningDaemon.connect(to: monitors, key, logger, as: Self.kind, timeout: nil)
    }

    private func fail(_ error: any Error) { failures.continuation.yield(CommandError(error)) }

    /// Listens on the sockets in order, and then starts `work`, which is cancelled after the last call.
    private func serve(
        _ sockets: [(path: String, methods: RPCMethods)], work: @escaping @Sendable () async -> Void
    ) async throws -> RunningDaemon {
        var listeners: [CSIListener] = []
        do {
            for (path, methods) in sockets { listeners.append(try await CSIListener(methods, at: path)) }
        } catch {
            for listener in listeners { await listener.stop() }
            throw error
        }
        let background = RunningDaemon.startBackgroundTask(ready: nil, work)
        return RunningDaemon(
            ready: "\(Self.kind) \(socket)", failed: { await failures.stream.first { _ in true } },
            stop: { [listeners] in
                for listener in listeners.reversed() { await listener.stop() }
                await background.stop()
            })
    }
}
