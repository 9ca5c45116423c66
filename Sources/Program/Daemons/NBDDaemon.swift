import ClusterMap
import CommandSupport
import ExportServers
import Glibc
import ImageCommands
import Logging
import NBD
import NBDGateway
import NIOCore
import NIOPosix
import Protocol
import RADOS
import Reports
import Tasks
import VirtioBlock
import Wire

/// The addresses and options of an NBD server, independently of its exports.
package struct NBDConfiguration: Sendable {
    /// The addresses where it listens.
    package var listen: [ListenAddress]
    /// The addresses where it serves NVMe over TCP.
    package var nvme: [NVMeListener] = []
    /// Sockets that are already listening.
    package var sockets: [InheritedSocket] = []
    /// The previous run of the gateway, if it has left connections.
    package var predecessor: (any ConnectionSource)?
    /// Exports that virtual machines on this host use through shared memory, each with its own socket.
    package var machines: [(path: String, export: String)] = []
    /// The serial numbers of these disks in their guests, by the paths of the sockets. The default is the end of the export's name.
    package var serials: [String: String] = [:]
    /// Where the disks of `rbd device map --device-type vhost-user` are recorded; nil if none can be mapped.
    package var dataDirectory: String?
    /// Whether the server fails if it cannot use that directory. Otherwise it serves its other clients.
    package var requiresDataDirectory = false
    /// Whether images that other clients use are refused.
    package var isExclusive = false
    /// Whether writes wait for space instead of failing.
    package var waitsForSpace = false
    /// Whether it waits without a timeout for the monitors, and for the end of another server at its unix socket.
    package var waitsToStart = false
    /// False if the server starts only to verify the setup, and serves no clients.
    package var servesClients = true
    /// Whether other hosts may reach it.
    package var allowRemote = false
    /// Its TLS settings, if it uses TLS.
    package var encryption: ServerEncryption?
    /// Which clients may open what; nil if every client may open everything.
    package var access: ExportAccess?
    /// Whether the server exits once no client can reach it.
    package var exitsWhenUnreachable = false
    /// How its event loops wait.
    package var polling = BusyPolling.standard
    /// The maximum number of event loops that serve images.
    package var loops = min(System.coreCount, Self.mostLoops)
    /// The upper limit for `loops`. More loops would be underused, and each would still need a connection to every OSD.
    package static let mostLoops = 64
    /// The requests that each loop may have in flight for one pool.
    package var requestsInFlight = ClientLimits.requestsInFlight

    package init(listen: [ListenAddress], sockets: [InheritedSocket] = []) {
        self.listen = listen
        self.sockets = sockets
    }

    /// True when it has no Unix socket.
    var hasNoSocket: Bool {
        !addresses.contains { if case .unix = $0 { true } else { false } }
    }

    fileprivate var addresses: [ListenAddress] { sockets.map(\.address) + listen }

    /// The name and the addresses of the gateway, as reported to the monitors.
    fileprivate func baseReport(_ service: NVMeService) -> GatewayReport {
        GatewayReport(
            name: GatewayReporter.name(
                host: HostName.current, addresses.isEmpty ? nvme.map(\.listenAddress) : addresses),
            addresses: addresses.map(\.description) + service.announced + machines.map(\.path))
    }

    /// Refuses addresses that other hosts can reach, unless all clients must authenticate, or this is explicitly
    /// allowed.
    fileprivate func requireSafeAddresses(_ logger: Logger) throws(CommandError) {
        warnOfDuplicateSerials(logger)
        for listener in nvme where listener.isRemote && !listener.requiresTLS {
            logger.warning(
                "serving NVMe on \(listener.address) without TLS: everyone who can reach it can pose as a host that has no key"
            )
        }
        if let encryption, encryption.isRequired, encryption.authenticatesClients { return }
        for address in addresses where !address.isLocal {
            guard allowRemote else {
                throw CommandError(
                    errno: EPERM,
                    "cannot listen on \(address): other hosts would reach every export: listen on 127.0.0.1, "
                        + "authenticate clients (--tls-psk, or --tls-certificates with --tls-verify-peer), or add "
                        + "--allow-remote"
                )
            }
            logger.warning(
                "listening on \(address) without authentication: everyone who can reach it can read and write every image"
            )
        }
    }

    /// A machine with two disks that have the same serial number may find either one under that name.
    private func warnOfDuplicateSerials(_ logger: Logger) {
        var exports: [[UInt8]: String] = [:]
        for (path, export) in machines {
            let serial = Array(DiskProperties.serial(of: serials[path] ?? export))
            if let other = exports[serial], other != export {
                logger.warning(
                    """
                    \(other) and \(export) have the same serial number, so a machine with both cannot tell them apart \
                    by it: add ,serial=TEXT to one
                    """
                )
            }
            exports[serial] = export
        }
    }

    /// Builds the server's options. The server logs why it closes a connection, because the client sees no reason.
    fileprivate func makeServerOptions(_ logger: Logger) -> ServerOptions {
        var options = ServerOptions(connections: min(Limits.connections, ProcessRunner.filesForConnections)) { event in
            switch event {
            case .turnedAway(let peer, let reason): logger.warning("turned away \(peer): \(reason)")
            case .closed(let peer, let reason): logger.warning("closed the connection of \(peer): \(reason)")
            case .opened(_, let export, let peer): logger.notice("\(peer) uses \(export)")
            case .droppedLateChange(let peer, let export):
                logger.warning("dropped a late write to \(export): \(peer) had given up its connection")
            case .connected, .ended: break
            }
        }
        options.encryption = encryption
        options.access = access
        return options
    }

    fileprivate func openVhostUserStore(_ logger: Logger) throws(CommandError) -> VhostUserStore? {
        guard servesClients, let dataDirectory else { return nil }
        do { return try VhostUserStore(data: dataDirectory) } catch {
            if requiresDataDirectory { throw error }
            logger.warning("vhost-user disks cannot be mapped: \(error)")
            return nil
        }
    }

    private func uri(_ address: ListenAddress) -> String {
        address.uri(export: "", isEncrypted: encryption?.isRequired ?? false)
    }

    /// Makes `server` listen, and returns it as a daemon that `stop` ends. `stop` is also called if it cannot listen.
    /// `willStop` is called before clients are disconnected.
    fileprivate func serve<Directory: ServedExports>(
        _ server: NBDServer<Directory>, _ directory: Directory, on loop: any EventLoop, _ logger: Logger,
        nvme: NVMeService, metrics: MetricsSource? = nil, willStop: @escaping @Sendable () -> Void = {},
        handOver: RunningDaemon.HandOver? = nil,
        startControl: (ByteBudget) -> VhostUserControl? = { _ in nil },
        stop: @escaping @Sendable () async -> Void
    ) async throws(CommandError) -> RunningDaemon {
        var virtioServers: [VirtioBlockServer] = []
        let budget = server.resources.budget
        do throws(ListenFailure) {
            for (path, export) in machines {
                virtioServers.append(
                    try directory.machineServer(
                        path: path, export: export, serial: serials[path], owner: nil, sharing: budget, on: loop
                    ) {
                        line in
                        logger.warning("\(line)")
                    })
            }
            var bound: [String] = []
            for socket in sockets { bound.append(uri(try await server.listen(on: socket))) }
            for address in listen { bound.append(uri(try await server.listen(on: address))) }
            let (control, configured) = (startControl(budget), virtioServers)
            let exitsWhenUnreachable =
                exitsWhenUnreachable && configured.isEmpty && control == nil && nvme.bound.isEmpty
            // This must come before the directory refuses clients: QEMU does not recover from such a refusal.
            @Sendable func stopAdmittingMachines() async -> [VirtioBlockServer] {
                let all = await configured + (control?.close() ?? [])
                for server in all { server.stopListening() }
                return all
            }
            var daemon = RunningDaemon(
                ready: "nbd " + (bound + nvme.bound).joined(separator: " "),
                failed: { await exitsWhenUnreachable ? OrphanedServerCheck.waitUntilOrphaned(of: server) : nil },
                reload: { [encryption] in
                    guard let encryption else { return }
                    do {
                        await server.use(try encryption.reloaded())
                        logger.notice("new connections have the certificates and keys that the files have now")
                    } catch {
                        logger.error("certificates and keys stay as they were: \(error)")
                    }
                },
                metrics: metrics,
                stop: {
                    let all = await stopAdmittingMachines()
                    willStop()
                    await nvme.stop()
                    _ = await all.concurrentMap(width: .max) { await $0.stop(within: RunningDaemon.shutdownTimeout) }
                    await stop()
                })
            if let handOver {
                daemon.handOver = { deadline in
                    _ = await stopAdmittingMachines()
                    return await handOver(deadline)
                }
            }
            return daemon
        } catch {
            for virtioServer in virtioServers { await virtioServer.stop(within: .zero) }
            await nvme.stop()
            await stop()
            throw CommandError(errno: EADDRINUSE, error.description)
        }
    }
}

extension RunningDaemon {
    /// How long a stopping NBD server waits for operations in progress.
    static let shutdownTimeout: Duration = .seconds(10)
    /// How long an image waits for another event loop's connection to the cluster, before it is opened on the first loop.
    private static let connectTimeout: Duration = .seconds(3)

    /// Starts an NBD server for the images of a cluster. `connected` receives the connection, which ends with the server.
    package static func nbd(
        _ configuration: NBDConfiguration, monitors: [Endpoint], key: KeySource = .none, isShared: Bool = false,
        policy: ExportPolicy = ExportPolicy(), connected: (Cluster) -> Void = { _ in }
    ) async throws(CommandError) -> RunningDaemon {
        let logger = DaemonLog.logger("nbd")
        try configuration.requireSafeAddresses(logger)
        let store = try configuration.openVhostUserStore(logger)
        // A successor has inherited the socket at which it would wait.
        if configuration.waitsToStart, configuration.predecessor == nil {
            let paths = configuration.listen.compactMap { if case .unix(let path) = $0 { path } else { nil } }
            try await waitUntilFree(paths, logger)
        }
        let cluster = try await connect(
            to: monitors, key, logger, timeout: configuration.waitsToStart ? nil : .seconds(30))
        connected(cluster)
        @Sendable func configure(_ cluster: Cluster) {
            configuration.polling.enable(on: cluster.loop)
            cluster.outlastBlockedAddress()
            cluster.limitRequestsInFlight(to: configuration.requestsInFlight)
        }
        configure(cluster)
        let loops = GatewayLoops(cluster, atMost: configuration.loops) {
            let another = try await Cluster.connect(
                monitors: monitors, name: ClientName.own("nbd"), key: key.entry, keyAgain: key.again,
                timeout: connectTimeout, logger: logger)
            configure(another)
            return another
        }
        let images = ImageDirectory(
            cluster: cluster, loops: loops, policy: policy,
            user: .gateway(
                at: configuration.addresses, isShared: isShared, isExclusive: configuration.isExclusive),
            waitsForSpace: configuration.waitsForSpace, report: { logger.warning("\($0)") })
        if !configuration.servesClients { images.willStop() }
        let options = configuration.makeServerOptions(logger)
        let server = await images.server(on: cluster.loop, options: options)
        let nvme: NVMeService
        do {
            nvme = try await .start(
                configuration.nvme, images, of: cluster, monitors: monitors, beside: server, options)
        } catch {
            await loops.shutdown()
            throw error
        }
        let report = configuration.baseReport(nvme)
        let schedules = Task { await cluster.keepLoggedSchedules { logger.warning("\($0)") } }
        let undo = Task { await UndoSweeper.run(on: cluster) { logger.warning("\($0)") } }
        let rollbacks = Task { await cluster.watchRollbacks { images.use.interruptedRollbacks = $0 } }
        let reporter = GatewayReporter(cluster, report, images.use)
        let troubleReporter = DaemonReporter(cluster, kind: "nbd", name: report.name) {
            let wait = await images.use.longestWait()
            return .init(
                connections: await loops.furtherConnections, wait: wait.map { .init(seconds: $0, reason: $1) },
                waitingImages: await images.use.images(waitingFor: DaemonReport.imageWaitSeconds),
                cutOffClients: await images.use.cutOffClients(), competingPaths: await images.use.competingPaths(),
                interruptedRollbacks: images.use.interruptedRollbacks, paths: await nvme.paths())
        }
        @Sendable func willStop() {
            schedules.cancel()
            undo.cancel()
            rollbacks.cancel()
            images.willStop()
        }
        if let handed = await configuration.predecessor?.takeConnections(logger) {
            await server.resume(handed, listeningOn: configuration.addresses)
        }
        let handOver: HandOver = { await server.handOver(within: shutdownTimeout, deadline: $0) }
        let daemon = try await configuration.serve(
            server, images, on: cluster.loop, logger, nvme: nvme,
            metrics: MetricsSource(cluster, images.use, of: monitors),
            willStop: willStop, handOver: handOver
        ) { budget in
            store.map { VhostUserControl($0, images, budget, on: cluster.loop, logger) }
        } stop: {
            await server.stop(within: shutdownTimeout)
            await reporter.end()
            await troubleReporter.end()
            await loops.shutdown()
        }
        // Hosts can be admitted as soon as the gateway is ready.
        if !nvme.announced.isEmpty { await reporter.announce() }
        return daemon
    }

    /// Connects to the cluster. A missing quorum has the same timeout as unreachable monitors, because hosts boot at
    /// different speeds after a power cut.
    static func connect(
        to monitors: [Endpoint], _ key: KeySource, _ logger: Logger, as kind: String = "nbd",
        timeout: Duration? = .seconds(30)
    ) async throws(CommandError) -> Cluster {
        let name = ClientName.own(kind)
        CrashReporter.setMonitors(monitors) { key.again?() ?? key.entry }
        let poller = Poller(every: .seconds(1), timeout: timeout)
        while true {
            do throws(RADOSError) {
                return try await Cluster.connect(
                    monitors: monitors, name: name, key: key.entry, keyAgain: key.again, logger: logger)
            } catch {
                guard error.errno == ETIMEDOUT, !poller.isExpired else { throw key.failure(error) }
                logger.warning("waits for monitors: \(error)")
            }
            try await poller.wait()
        }
    }

    /// Waits until no other server listens at the unix sockets.
    static func waitUntilFree(_ paths: [String], _ logger: Logger) async throws(CommandError) {
        let poller = Poller(every: .milliseconds(500), timeout: nil)
        for path in paths where UnixSocketFile(path: path).isServed {
            logger.notice("waits until the server at \(path) has ended")
            while UnixSocketFile(path: path).isServed { try await poller.wait() }
        }
    }

    /// Starts an NBD server for an empty disk in memory, which needs no cluster.
    package static func nbd(
        _ configuration: NBDConfiguration, memory size: ByteCount
    ) async throws(CommandError) -> RunningDaemon {
        let logger = DaemonLog.logger("nbd")
        try configuration.requireSafeAddresses(logger)
        guard let disk = MemoryDisk(size: size.rawValue) else {
            throw CommandError(
                errno: ENOMEM,
                "no disk of \(size) bytes can be had in memory: give \(Limits.memoryDiskBytes) at most")
        }
        // It runs until the process exits, because the tasks of clients may outlast the server.
        let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
        configuration.polling.enable(on: loop)
        let directory = SoleExport(disk)
        let options = configuration.makeServerOptions(logger)
        let server = await directory.server(on: loop, options: options)
        let nvme = try await NVMeService.start(configuration.nvme, disk, on: loop, beside: server, options)
        return try await configuration.serve(server, directory, on: loop, logger, nvme: nvme) {
            await server.stop(within: shutdownTimeout)
        }
    }
}
