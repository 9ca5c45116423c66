import ClusterMap
import CommandSupport
import Glibc
import Logging
import NIOCore
import Protocol
import RADOS
import S3
import S3Commands
import S3Gateway
import SecureTransport
import Wire

extension S3Configuration {
    fileprivate func options(logging log: AccessLog?) -> S3Service.Options {
        var options = S3Service.Options()
        (options.domains, options.proxies) = (domains, proxies)
        if let log { options.accessLog = { log.add($0) } }
        return options
    }

    fileprivate func readMasterKeys() throws(CommandError) -> MasterKeys? {
        guard let masterKeys else { return nil }
        let text = try LocalFile.text(masterKeys, atMost: 1 << 20, what: "a file of master keys")
        do throws(WireError) { return try MasterKeys(text) } catch {
            throw CommandError(
                errno: EINVAL, "\(masterKeys): \(error): write a line as `echo 1 $(openssl rand -base64 32)` does")
        }
    }

    fileprivate func makeTLSContext() throws(CommandError) -> TLSContext? {
        guard let certificates else { return nil }
        do throws(TLSError) {
            let context = try TLSContext.server(certificates: certificates, wantsCertificate: false)
            if context.hasExpired { DaemonLog.logger("s3").warning("the certificate in \(certificates) has expired") }
            return context
        } catch {
            throw CommandError(errno: EINVAL, error.description)
        }
    }
}

extension RunningDaemon {
    /// Starts an S3 gateway.
    package static func s3(
        _ configuration: S3Configuration, monitors: [Endpoint], key: KeySource = .none
    ) async throws(CommandError) -> RunningDaemon {
        let gateway = S3Daemon(configuration, monitors: monitors, key)
        let endpoint = try await gateway.start()
        return RunningDaemon(
            ready: "s3 \(configuration.certificates == nil ? "http" : "https")://\(endpoint)", failed: { nil },
            reload: { await gateway.reload() },
            metrics: MetricsSource(
                text: { await gateway.metrics() }, reach: { await gateway.metricsScope() }, monitors: monitors),
            stop: { await gateway.stop() })
    }
}

/// An S3 gateway that restarts when other gateways have blocklisted it. They do so when it has been unreachable for so
/// long that it appears dead.
private actor S3Daemon {
    private var configuration: S3Configuration
    private let monitors: [Endpoint]
    private let key: KeySource
    private let logger = DaemonLog.logger("s3")
    private var accessLog: AccessLog?
    private var instance: Instance?
    private var restart: Task<Void, Never>?
    /// The client instances that the cluster has blocklisted.
    private var ended: Set<UInt64> = []
    private var isStopped = false

    /// The state of one client instance, that is, of one connection to the cluster.
    private struct Instance {
        var cluster: Cluster
        var store: S3Store
        var server: S3Server
        var watches: [ObjectWatch]
        var jobs: Task<Void, Never>
        var reporter: GatewayReporter
        var troubleReporter: DaemonReporter

        func stop(within bound: Duration) async {
            jobs.cancel()
            await server.stop(within: bound)
            await reporter.end()
            await troubleReporter.end()
            await store.contentTracker.endInstance()
            for watch in watches { await watch.close() }
            await cluster.shutdown()
        }
    }

    /// The time between restart attempts.
    private static let pause: Duration = .seconds(1)

    init(_ configuration: S3Configuration, monitors: [Endpoint], _ key: KeySource) {
        (self.configuration, self.monitors, self.key) = (configuration, monitors, key)
    }

    /// Starts serving. Returns the address with the port that the system chose. Restarts keep that port.
    func start() async throws(CommandError) -> Endpoint {
        let (encryption, masterKeys) = (try configuration.makeTLSContext(), try configuration.readMasterKeys())
        try openAccessLog()
        let cluster = try await RunningDaemon.connect(to: monitors, key, logger, as: "s3")
        do throws(CommandError) {
            let (run, endpoint) = try await serve(encryption, masterKeys, cluster)
            configuration.listen = endpoint
            self.instance = run
            if ended.contains(run.store.instance) { handleBlocklisting(run.store.instance) }
            return endpoint
        } catch {
            await cluster.shutdown()
            throw error
        }
    }

    private func openAccessLog() throws(CommandError) {
        guard let path = configuration.accessLog else { return }
        if accessLog == nil { accessLog = AccessLog(path: path) { [logger] in logger.warning("\($0)") } }
        guard let failure = accessLog?.reopen() else { return }
        throw CommandError(
            errno: failure, "the access log \(path) cannot be opened: \(String(cString: strerror(failure)))")
    }

    private func serve(_ encryption: TLSContext?, _ masterKeys: MasterKeys?, _ cluster: Cluster)
        async throws(CommandError) -> (Instance, Endpoint)
    {
        configuration.polling.enable(on: cluster.loop)
        // The settings determine whether reads prefer this host.
        cluster.followClientSettings(for: self)
        let pools = try await S3Pools(of: cluster)
        let number: UInt64
        do throws(RADOSError) { number = try await pools.index.client() } catch { throw CommandError(error) }
        let report: @Sendable (String) -> Void = { [logger] in logger.warning("\($0)") }
        let store = S3Store(
            index: pools.index, data: pools.data, instance: number, now: { S3Administration.now },
            uptime: { S3Administration.uptime },
            executor: LoopExecutor(cluster.loop), services: S3Administration.services(of: cluster, pools.index),
            report: report)
        store.masterKeys.load(masterKeys)
        let watches: [ObjectWatch]
        do {
            let own = try await pools.index.watch(try await store.contentTracker.beginInstance()) { [weak self] event in
                if case .ended = event { Task { [weak self] in await self?.handleBlocklisting(number) } }
                return .empty
            }
            let shared = try await pools.index.watch(BucketCatalog.announcements) { [weak self] event in
                if case .notification(_, _, let name) = event {
                    store.catalog.invalidate(Name(String(name)))
                } else {
                    store.catalog.invalidate(nil)
                }
                if case .ended = event { Task { [weak self] in await self?.handleBlocklisting(number) } }
                return .empty
            }
            watches = [own, shared]
        } catch {
            throw CommandError(error)
        }
        let options = configuration.options(logging: accessLog)
        let server = await S3Server(
            S3Service(store, options), connections: ProcessRunner.filesForConnections, on: cluster.loop, report: report)
        if let encryption { await server.use(encryption) }
        do throws(S3ListenFailure) {
            let endpoint = try await server.listen(at: configuration.listen)
            let jobs = Task {
                async let checks: Void = store.health.runChecks(among: cluster.jobs)
                await store.runSweeps(among: cluster.jobs)
                await checks
            }
            var gatewayReport = GatewayReport(
                name: "\(HostName.current):\(endpoint.port)",
                addresses: ["\(encryption == nil ? "http" : "https")://\(endpoint)"])
            gatewayReport.tracksCephClients = false
            let instance = Instance(
                cluster: cluster, store: store, server: server, watches: watches, jobs: jobs,
                reporter: GatewayReporter(cluster, gatewayReport),
                troubleReporter: DaemonReporter(cluster, kind: "s3", name: gatewayReport.name) {
                    .init(faults: store.health.faults, invalidRules: store.health.invalidRules)
                })
            return (instance, endpoint)
        } catch {
            await server.stop(within: .zero)
            await store.contentTracker.endInstance()
            for watch in watches { await watch.close() }
            throw CommandError(errno: EADDRINUSE, error.description)
        }
    }

    /// Handles the blocklisting of a client instance.
    private func handleBlocklisting(_ number: UInt64) {
        ended.insert(number)
        guard !isStopped, restart == nil, instance?.store.instance == number else { return }
        logger.warning("other gateways blocklisted this one while it was unreachable: it restarts")
        restart = Task { await startAgain() }
    }

    private func startAgain() async {
        var last = ""
        while !isStopped {
            let old = instance
            instance = nil
            // Nothing that is in flight can succeed.
            await old?.stop(within: .zero)
            do throws(CommandError) {
                _ = try await start()
                guard let instance, !ended.contains(instance.store.instance) else { continue }
                logger.notice("serves again")
                break
            } catch {
                if error.description != last { logger.error("cannot serve again yet: \(error.description)") }
                last = error.description
            }
            try? await Task.sleep(for: Self.pause)
        }
        restart = nil
    }

    func metrics() async -> Bytes { await instance?.server.metrics() ?? .empty }

    func metricsScope() async -> String? {
        await instance?.cluster.clientSettings().map { $0.given(.metrics) ?? DaemonOption.metrics.standard }
    }

    func reload() async {
        do throws(CommandError) { try openAccessLog() } catch { logger.error("\(error)") }
        do throws(CommandError) {
            let keys = try configuration.readMasterKeys()
            instance?.store.masterKeys.load(keys)
            if keys != nil { logger.notice("the master keys were read again") }
        } catch {
            logger.error("the master keys stay as they were: \(error)")
        }
        do throws(CommandError) {
            guard let encryption = try configuration.makeTLSContext(), let instance else { return }
            await instance.server.use(encryption)
            logger.notice("new connections use the reloaded certificate")
        } catch {
            logger.error("the certificate stays as it was: \(error)")
        }
    }

    func stop() async {
        isStopped = true
        restart?.cancel()
        await restart?.value
        await instance?.stop(within: RunningDaemon.shutdownTimeout)
        instance = nil
    }
}
