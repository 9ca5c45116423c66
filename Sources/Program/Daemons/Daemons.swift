import BuiltInClasses
import CSupport
import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import Monitor
import NBD
import NIOCore
import NIOPosix
import OSD
import ObjectClass
import RADOS
import Wire

/// A daemon that runs in this process.
package struct RunningDaemon: Sendable {
    /// The daemon's kind and address for the startup message, such as `mon 127.0.0.1:6789`. Nil if no message is
    /// printed.
    package let ready: String?
    /// Returns the error when the daemon has failed; nil if the process can continue without it.
    package let failed: @Sendable () async -> CommandError?
    /// Makes the daemon reload its files and log the result.
    package let reload: @Sendable () async -> Void
    /// Its metrics for Prometheus.
    let metrics: MetricsSource?
    /// Stops it cleanly.
    package let stop: @Sendable () async -> Void
    /// Set for a gateway whose connections can outlive it. `stop` must follow.
    package var handOver: HandOver?
    /// A line that counts its work so far; nil if it counts none.
    var work: @Sendable () async -> String? = { nil }

    package typealias HandOver = @Sendable (_ deadline: NIODeadline) async -> HandedState

    package init(
        ready: String?, failed: @escaping @Sendable () async -> CommandError?,
        reload: @escaping @Sendable () async -> Void = {}, metrics: MetricsSource? = nil,
        stop: @escaping @Sendable () async -> Void
    ) {
        self.metrics = metrics
        self.ready = ready
        self.failed = failed
        self.reload = reload
        self.stop = stop
    }
}

/// How long a daemon's event loop polls for events before it sleeps. Waking up costs more than handling most events. So
/// polling makes a single read a tenth faster, and a write somewhat less. In return, the daemon keeps the processor
/// busy for this time after each event, if no other program needs it.
package struct BusyPolling: Sendable {
    /// Long enough for an answer from another process. Polling for six times as long made no request measurably faster,
    /// and took a tenth more processor time for each.
    package static let standard = BusyPolling(microseconds: 50)
    /// The longest useful value.
    package static let longest: UInt32 = 10_000

    /// The polling time. With 0, the event loop sleeps immediately.
    package var microseconds: UInt32

    package init(microseconds: UInt32) { self.microseconds = microseconds }

    func enable(on loop: any EventLoop) {
        loop.execute { [microseconds] in nacre_look_before_sleeping(microseconds) }
    }
}

/// Settings from the environment of this process.
private enum Environment {
    /// If set to 1, OSDs omit every flush. This exists for the power-cut test, which must then fail.
    static let noFlushVariable = "NACRE_UNSAFE_NO_FLUSH"

    /// If set to 1, OSDs do not use io_uring, as on systems that forbid it.
    static let noRingVariable = "NACRE_NO_IO_URING"

    static var skipsFlushes: Bool { isSet(noFlushVariable) }
    static var disablesRing: Bool { isSet(noRingVariable) }

    private static func isSet(_ name: String) -> Bool { getenv(name).map { String(cString: $0) == "1" } ?? false }
}

extension RunningDaemon {
    /// Starts a monitor, and creates a cluster if the directory is empty. `key` authenticates it to the monitors of a
    /// cluster that it joins.
    package static func monitor(
        _ configuration: MonitorConfiguration, key: KeySource = .none
    ) async throws(CommandError) -> RunningDaemon {
        var configuration = configuration
        if !configuration.join.isEmpty, !hasMonitorStore(in: configuration.directory) {
            let bootstrapState = try await ClusterConnection.fetchBootstrapState(
                forMonitor: configuration.name, of: configuration.join, key: key)
            (configuration.firstMap, configuration.key) = (bootstrapState.firstMap, bootstrapState.key)
        }
        return try await startMonitorWithInfo(configuration).daemon
    }

    /// False if there is no monitor in the directory, or if its creation was interrupted.
    static func hasMonitorStore(in directory: String) -> Bool {
        access(directory + "/maps", F_OK) == 0 && access(directory + "/creating", F_OK) != 0
    }

    /// Starts a monitor with a complete configuration. Also returns information about it.
    static func startMonitorWithInfo(
        _ configuration: MonitorConfiguration
    ) async throws(CommandError) -> (daemon: RunningDaemon, serving: MonitorDaemon.ServingInfo) {
        var configuration = configuration
        if !hasMonitorStore(in: configuration.directory) { try MountPoints.requireMounted(configuration.directory) }
        let location =
            SysfsDevice(holding: configuration.directory)
            ?? SysfsDevice(holding: LocalFile.directory(of: configuration.directory))
        guard location?.mapperName?.hasPrefix(EncryptedDisk.prefix) != true else {
            throw CommandError(
                errno: EINVAL,
                "\(configuration.directory) is on a disk whose key the monitors keep: give a monitor another disk")
        }
        configuration.logger = DaemonLog.logger("mon.\(configuration.name)")
        configuration.inspectPool = { await PoolDeletion.refusal(to: $0, monitors: $1, key: $2) }
        configuration.callWebhook = FurtherServices.callWebhook
        let monitor = MonitorDaemon(configuration)
        do {
            let serving = try await monitor.start()
            CrashReporter.setMonitors([serving.endpoint]) { await monitor.clientKey() }
            let dashboard = Task { [directory = configuration.directory] in
                await FurtherServices.runDashboard(beside: monitor, at: serving.endpoint, directory: directory)
            }
            let daemon = RunningDaemon(
                ready: "mon \(serving.endpoint)",
                failed: { await monitor.ended().map { CommandError(errno: $0.errno, $0.description) } },
                metrics: MetricsSource(monitor, at: serving.endpoint),
                stop: {
                    dashboard.cancel()
                    await dashboard.value
                    await monitor.stop()
                })
            return (daemon, serving)
        } catch let error as MonitorError {
            throw CommandError(errno: error.errno, error.description)
        } catch {
            throw CommandError(error)
        }
    }

    /// Starts an OSD, and registers it if its directory is empty. Returns when the map shows it up.
    package static func osd(
        _ configuration: OSDConfiguration, classes: ObjectClasses = .builtIn, polling: BusyPolling = .standard
    ) async throws(CommandError) -> RunningDaemon {
        try await startOSDWithInfo(configuration, classes: classes, polling: polling).daemon
    }

    /// Registers a new OSD and creates its store, without starting it.
    static func createOSD(_ configuration: OSDConfiguration) async throws(CommandError) {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        var failure: CommandError?
        do {
            try await OSDDaemon.create(configuration, on: group.next(), logger: DaemonLog.logger("osd"))
        } catch {
            failure = (error as? OSDError).map { CommandError(errno: $0.status, $0.description) } ?? CommandError(error)
        }
        try? await group.shutdownGracefully()
        if let failure { throw failure }
    }

    /// Starts an OSD. Also returns its number, which the monitor may have chosen, and the id of its store.
    static func startOSDWithInfo(
        _ configuration: OSDConfiguration, classes: ObjectClasses, polling: BusyPolling
    ) async throws(CommandError) -> (daemon: RunningDaemon, id: OSDID, store: UniqueID) {
        if access(configuration.directory + "/block", F_OK) != 0 {
            try MountPoints.requireMounted(configuration.directory)
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        polling.enable(on: group.next())
        var configuration = configuration
        if Environment.skipsFlushes {
            configuration.unsafeNoFlush = true
            DaemonLog.logger("osd").warning("\(Environment.noFlushVariable) is set: a power cut will lose data")
        }
        configuration.withoutRing = Environment.disablesRing
        configuration.classes = classes
        configuration.makeLookups = { [monitors = configuration.monitors] osd, key in
            CrashReporter.setDaemonName(osd)
            CrashReporter.setMonitors(monitors, key: key)
            return OSDLookups(for: osd, monitors: monitors, key: key)
        }
        do {
            let osd = try await OSDDaemon.start(configuration, on: group.next(), logger: DaemonLog.logger("osd"))
            var daemon = RunningDaemon(
                ready: "\(osd.id) \(osd.endpoint)",
                failed: { (try? await osd.waitForFailure()).map { CommandError(errno: EIO, "\(osd.id): \($0)") } },
                stop: {
                    try? await osd.stop()
                    try? await group.shutdownGracefully()
                })
            daemon.work = { try? await "\(osd.id): \(osd.work())" }
            return (daemon, osd.id, osd.store)
        } catch let error as OSDError {
            try? await group.shutdownGracefully()
            throw CommandError(errno: error.status, error.description)
        } catch {
            try? await group.shutdownGracefully()
            throw CommandError(error)
        }
    }
}
