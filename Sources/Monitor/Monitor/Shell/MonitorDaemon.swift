import Authentication
import ClusterMap
import Glibc
import KeyValueStore
import Logging
import Messenger
import NIOCore
import NIOPosix
import Protocol
import Wire

/// The configuration of a monitor.
package struct MonitorConfiguration: Sendable {
    /// The data directory, which is created if it does not exist.
    package var directory: String
    /// The monitor's name.
    package var name: String
    /// The address to listen on. Port 0 lets the system choose.
    package var listen: Endpoint
    /// The address to advertise, if it differs from `listen`.
    package var announced: Endpoint?
    /// The failure domain of a new cluster, see `NewCluster`. An existing cluster keeps its own.
    package var failureDomain: NewCluster.FailureDomain?
    /// If the directory is an older copy: the newest epoch that OSDs know and that is permanently lost. The maps
    /// continue after it.
    package var lostEpoch: Epoch?
    /// The addresses of other monitors, for one that joins their cluster.
    package var join: [Endpoint] = []
    /// The first map of the cluster to join, with which an empty directory begins.
    package var firstMap: OSDMap?
    /// The key with which the monitor authenticates to the others until they have sent it all keys.
    package var key: Keyring.Entry?
    package var times: MonitorTimes
    package var logger: Logger
    /// Returns why a pool must not be deleted. It runs as a client of these monitors with this key; see
    /// `PoolInspector`.
    package var inspectPool: (@Sendable (Name, [Endpoint], Keyring.Entry?) async -> CommandFailure?)?
    /// Sends a request, and returns the reason if it has failed. It must return when its task is cancelled.
    package var callWebhook: (@Sendable (WebhookRequest) async -> WebhookFailure?)?

    /// The configuration of a monitor in `directory`, named `a` by default.
    package init(
        directory: String, name: String = "a", listen: Endpoint,
        failureDomain: NewCluster.FailureDomain? = nil, times: MonitorTimes = MonitorTimes(),
        logger: Logger = Logger(label: "mon")
    ) {
        self.directory = directory
        self.name = name
        self.listen = listen
        self.failureDomain = failureDomain
        self.times = times
        self.logger = logger
    }
}

/// A monitor daemon with its directory, event loop and sessions. It is started once and stopped once.
package final class MonitorDaemon: Sendable {
    private let configuration: MonitorConfiguration
    private let group: MultiThreadedEventLoopGroup
    private let running: NIOLoopBoundBox<Running?>
    private let failure: EventLoopPromise<MonitorError?>

    /// The resources of a running monitor, including the directory's lock.
    private struct Running {
        let directory: MonitorDirectory
        let shell: MonitorShell
    }

    /// Information about a monitor that serves.
    package struct ServingInfo: Hashable, Sendable {
        /// The address where the monitor listens.
        package var endpoint: Endpoint
        package var cluster: UniqueID
    }

    /// A monitor that is not started yet.
    package init(_ configuration: MonitorConfiguration) {
        self.configuration = configuration
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        running = NIOLoopBoundBox.makeEmptyBox(valueType: Running.self, eventLoop: loop)
        // Not on the monitor's own loop, which may be gone when a caller still waits for the result.
        failure = MultiThreadedEventLoopGroup.singleton.next().makePromise()
    }

    /// The name of the monitor whose maps are in a directory that no monitor uses now; nil if it cannot be determined.
    package static func name(in directory: String) -> String? {
        try? MapLog.readMonitorName { try RocksDBStore.value($0, inClosed: directory + "/maps") }
    }

    /// Creates the directory of a rebuilt monitor, without starting it.
    package static func create(_ rebuild: MonitorRebuild, in directory: String) throws(MonitorError) {
        let locked = try MonitorDirectory(directory)
        defer { withExtendedLifetime(locked) {} }
        try locked.createLog(rebuild)
    }

    /// Opens the directory, creating a cluster in one that is empty, and serves. Throws `MonitorError` when the
    /// directory is in use or not a monitor's, when the stored maps are damaged, and when it cannot listen.
    package func start() async throws -> ServingInfo {
        let configuration = configuration
        let running = running
        let failure = failure
        let loop = group.next()
        do {
            return try await loop.flatSubmit { () -> EventLoopFuture<ServingInfo> in
                do {
                    let directory = try MonitorDirectory(configuration.directory)
                    var random = SystemRandomNumberGenerator()
                    let found = try directory.openLog(
                        name: configuration.name, lost: configuration.lostEpoch, joins: configuration.firstMap != nil
                    ) {
                        configuration.firstMap
                            ?? NewCluster(
                                cluster: UniqueID(using: &random), failureDomain: configuration.failureDomain
                            ).firstMap
                    }
                    let shell = MonitorShell(loop: loop, found: found, configuration: configuration) {
                        failure.succeed($0)
                    }
                    let cluster = found.log.cluster
                    running.value = Running(directory: directory, shell: shell)
                    return shell.start().map { ServingInfo(endpoint: $0, cluster: cluster) }
                } catch {
                    return loop.makeFailedFuture(error)
                }
            }.get()
        } catch let error as MonitorError {
            await stop()
            throw error
        } catch let error as MapLogError {
            await stop()
            throw MonitorError(errno: EIO, error.description)
        } catch {
            await stop()
            throw MonitorError(errno: EADDRINUSE, "\(error)")
        }
    }

    /// The metrics of the cluster in the text format of Prometheus, while this monitor leads. None otherwise, so that
    /// nothing is counted twice.
    package func metrics() async -> Bytes {
        let running = running
        return (try? await group.next().submit { running.value?.shell.metrics }.get()) ?? .empty
    }

    /// A setting for the whole cluster; nil before the monitor serves.
    package func setting(_ option: DaemonOption) async -> String? {
        let running = running
        return (try? await group.next().submit { running.value?.shell.setting(option) }.get()) ?? nil
    }

    /// A key with which this process can be a client of its cluster; nil if there is none.
    package func clientKey() async -> Keyring.Entry? {
        let running = running
        return (try? await group.next().submit { running.value?.shell.clientKey }.get()) ?? nil
    }

    /// Nil before the monitor serves.
    package func dashboardState() async -> DashboardState? {
        let running = running
        return (try? await group.next().submit { running.value?.shell.dashboardState }.get()) ?? nil
    }

    /// Waits until the monitor cannot continue, and returns the reason; nil when it was stopped.
    package func ended() async -> MonitorError? {
        do { return try await failure.futureResult.get() } catch {
            preconditionFailure("the end of a monitor failed: \(error)")
        }
    }

    /// Ends all sessions and releases the directory.
    package func stop() async {
        let running = running
        let loop = group.next()
        let stopped = loop.flatSubmit { () -> EventLoopFuture<Void> in
            running.value?.shell.stop() ?? loop.makeSucceededVoidFuture()
        }
        try? await stopped.get()
        try? await group.next().submit { running.value = nil }.get()
        failure.succeed(nil)
        try? await group.shutdownGracefully()
    }
}
