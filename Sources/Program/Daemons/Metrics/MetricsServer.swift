import ClusterMap
import CommandSupport
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import PageFiles
import Protocol
import RADOS
import Tasks
import Wire

/// The HTTP server for the status page, and for the Prometheus metrics of all daemons in a process. Nothing depends on
/// it. If it cannot listen, it logs that once and retries periodically.
package actor MetricsServer {
    /// The port of monitors, and of `nacre up`, which has everything in one process.
    package static let port: UInt16 = 9283
    /// The same on a host that also runs Ceph, whose manager has `port`.
    package static let portBesideCeph: UInt16 = 9282
    /// The port of gateways that run on the same host as a monitor.
    package static let gatewayPort: UInt16 = 9284
    /// The port of an S3 gateway that runs on the same host as a monitor.
    package static let s3Port: UInt16 = 9285

    /// The listen address.
    package enum ListenAddress: Hashable, Sendable {
        /// The address in the cluster's settings, with this port.
        case asSet(port: UInt16)
        case at(Endpoint)
        case nowhere

        /// `HOST:PORT`, or `none`.
        package init(_ text: String?, port: UInt16) throws(CommandError) {
            guard let text else {
                self = .asSet(port: port)
                return
            }
            self = text == "none" ? .nowhere : .at(try Endpoint(reading: text, defaultPort: port))
        }
    }

    private let listenAddress: ListenAddress
    private var sources: [MetricsSource] = []
    private let overviewFetcher = OverviewFetcher()
    private var open: (endpoint: Endpoint, channel: any Channel)?
    /// The address of the last logged failure to listen.
    private var lastProblem = ""
    private var updateTask: Task<Void, Never>?

    /// The time between two checks of the settings.
    private static let pause: Duration = .seconds(5)

    /// A server that starts listening when the first daemon is added.
    package init(_ address: ListenAddress) { self.listenAddress = address }

    /// Adds the metrics of a running daemon.
    func add(_ source: MetricsSource?) {
        guard let source, listenAddress != .nowhere else { return }
        sources.append(source)
        guard updateTask == nil else { return }
        updateTask = Task { [weak self] in
            guard !Task.isCancelled else { return }
            repeat { await self?.updateListener() } while await Poller(every: Self.pause).next()
        }
    }

    /// Listens on the currently configured address, and closes the previous listener.
    private func updateListener() async {
        let wanted: Endpoint?
        switch listenAddress {
        case .nowhere: wanted = nil
        case .at(let endpoint): wanted = endpoint
        case .asSet(let port):
            var listenScope: String?
            for source in sources where listenScope == nil { listenScope = await source.reach() }
            wanted = listenScope == "none" ? nil : Endpoint(host: listenScope == "all" ? "::" : "127.0.0.1", port: port)
        }
        guard wanted != open?.endpoint else { return }
        if let open { try? await open.channel.close() }
        open = nil
        guard let wanted else { return }
        do {
            open = (wanted, try await listen(at: wanted))
            if !lastProblem.isEmpty || wanted.host != "127.0.0.1" {
                DaemonLog.logger("metrics").notice("metrics are served at \(wanted), under /metrics")
            }
            lastProblem = ""
        } catch {
            let problem = "\(wanted)"
            guard problem != lastProblem else { return }
            lastProblem = problem
            // If several daemons run on a host, all but one find the default port in use.
            let level: Logger.Level = listenAddress == .at(wanted) || !wanted.isLoopback ? .warning : .notice
            DaemonLog.logger("metrics").log(
                level: level,
                "no figures for Prometheus at \(wanted), which another program has or this host lacks: give --metrics-listen HOST:PORT, or none"
            )
        }
    }

    private func listen(at endpoint: Endpoint) async throws -> any Channel {
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.configureHTTPServerPipeline()
                    try pipeline.addHandler(IdleStateHandler(allTimeout: MetricsHandler.idleTimeout))
                    try pipeline.addHandler(
                        MetricsHandler { [weak self] request in
                            await self?.respond(request)
                                ?? MetricsResponse(.serviceUnavailable, "this daemon is stopping")
                        })
                }
            }
        do { return try await bootstrap.bind(host: endpoint.host, port: Int(endpoint.port)).get() } catch {
            // This host has no IPv6.
            guard endpoint.host == "::" else { throw error }
            return try await bootstrap.bind(host: "0.0.0.0", port: Int(endpoint.port)).get()
        }
    }

    private func respond(_ request: MetricsRequest) async -> MetricsResponse {
        switch request.path {
        case "/metrics":
            return MetricsResponse(await collectMetrics(), type: "text/plain; version=0.0.4; charset=utf-8")
        case "/", "/overview.json":
            if let denial = request.denial(on: HostName.current) { return MetricsResponse(.forbidden, denial) }
            let monitors = sources.flatMap(\.monitors)
            let overview = await overviewFetcher.overview(as: request.key, from: monitors)
            // Browsers prompt for a key only when they load the page itself.
            return request.path == "/" && overview.status != .unauthorized ? MetricsResponse(PageFile.status) : overview
        case "/images.json":
            if let denial = request.denial(on: HostName.current) { return MetricsResponse(.forbidden, denial) }
            return await overviewFetcher.images(as: request.key, from: sources.flatMap(\.monitors))
        default:
            guard let file = PageFile(path: request.path) else {
                return MetricsResponse(.notFound, "there are only / and /metrics")
            }
            return MetricsResponse(file)
        }
    }

    /// The concatenated metrics of all daemons.
    private func collectMetrics() async -> Bytes {
        var parts: [UInt8] = []
        for source in sources { parts += await source.text().array }
        return Bytes(parts)
    }
}
