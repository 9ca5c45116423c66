import Authentication
import ClusterMap
import Protocol
import RADOS
import Reports
import Tasks
import Wire

/// Fetches the overview from the monitors for viewers of the status page. It uses each viewer's key, if keys are
/// required, so that the monitors decide on access. Each viewer keeps a connection while the page is open.
actor OverviewFetcher {
    private struct Viewer {
        var cluster: Cluster
        var last: ContinuousClock.Instant
        /// Requests share the listing of a pool, so that they do not pile up behind an inactive PG.
        var listings: [Name: Task<ImageListing, Never>] = [:]
    }

    /// The connections by key. Nil stands for viewers without a key.
    private var viewers: [Keyring.Entry?: Viewer] = [:]
    private var sweeping: Task<Void, Never>?

    private static let maxConnections = 4
    private static let idleTimeout: Duration = .seconds(60)
    private static let listingTimeout: Duration = .seconds(10)

    func overview(as key: Keyring.Entry?, from monitors: [Endpoint]) async -> MetricsResponse {
        do throws(RADOSError) {
            let reply = try await connectedCluster(as: key, monitors).command(["overview"], timeout: .seconds(5))
            if reply.errno == 0 { return MetricsResponse(reply.output, type: "application/json") }
            return Self.isAccessError(reply.errno) ? .unauthorized : MetricsResponse(.serviceUnavailable, reply.message)
        } catch {
            if let visit = viewers.removeValue(forKey: key) { await visit.cluster.shutdown() }
            return Self.isAccessError(error.errno)
                ? .unauthorized : MetricsResponse(.serviceUnavailable, error.description)
        }
    }

    /// Lists all images with the viewer's rights.
    func images(as key: Keyring.Entry?, from monitors: [Endpoint]) async -> MetricsResponse {
        do throws(RADOSError) {
            let cluster = try await connectedCluster(as: key, monitors)
            let pools = try await cluster.map().poolsInOrder.filter { $0.application != "s3" }.map(\.name)
            let listings = pools.map { pool in
                viewers[key]?.listings[pool] ?? Task { await ImageListing(of: pool, in: cluster) }
            }
            viewers[key]?.listings = Dictionary(zip(pools, listings)) { first, _ in first }
            let deadline = ContinuousClock.now + Self.listingTimeout
            var images = ImageListing()
            for (pool, listing) in zip(pools, listings) {
                let listed = await listing.value(before: max(deadline, .now + .milliseconds(50)))
                if listed != nil { viewers[key]?.listings[pool] = nil }
                images.append(listed ?? ImageListing(problems: ["pool '\(pool)' has not answered yet"]))
            }
            return MetricsResponse(images.json(), type: "application/json")
        } catch {
            return Self.isAccessError(error.errno)
                ? .unauthorized : MetricsResponse(.serviceUnavailable, error.description)
        }
    }

    private static func isAccessError(_ errno: Int32) -> Bool {
        [Errno.notPermitted, Errno.accessDenied].contains(errno)
    }

    private func connectedCluster(as key: Keyring.Entry?, _ monitors: [Endpoint]) async throws(RADOSError) -> Cluster {
        if let visit = viewers[key] {
            viewers[key]?.last = .now
            return visit.cluster
        }
        guard viewers.count < Self.maxConnections else {
            throw RADOSError(
                errno: Errno.busy,
                "\(Self.maxConnections) viewers are connected, which is the limit: try again in a minute")
        }
        let cluster = try await Cluster.connect(
            monitors: monitors, name: ClientName.own("page"), key: key, timeout: .seconds(5),
            logger: DaemonLog.logger("page"))
        // A concurrent request may have connected first.
        if let other = viewers[key] {
            await cluster.shutdown()
            return other.cluster
        }
        viewers[key] = Viewer(cluster: cluster, last: .now)
        if sweeping == nil { sweeping = Task { await self.closeIdleConnections() } }
        return cluster
    }

    /// Closes idle connections.
    private func closeIdleConnections() async {
        while !viewers.isEmpty, await Poller(every: Self.idleTimeout).next() {
            for (key, visit) in viewers where visit.last + Self.idleTimeout < .now {
                viewers[key] = nil
                await visit.cluster.shutdown()
            }
        }
        sweeping = nil
    }
}

extension MetricsResponse {
    /// Makes the browser prompt for a name and a key.
    fileprivate static var unauthorized: MetricsResponse {
        var reply = MetricsResponse(
            .unauthorized, "the cluster needs a key with mon 'allow r': its name is the user, and the key the password")
        reply.headers = [("WWW-Authenticate", "Basic realm=\"nacre\", charset=\"UTF-8\"")]
        return reply
    }
}

extension Task where Failure == Never {
    /// Nil after the deadline. The task keeps running.
    fileprivate func value(before deadline: ContinuousClock.Instant) async -> Success? {
        let (results, sink) = AsyncStream.makeStream(of: Success.self)
        Task<Void, Never> { sink.yield(await value) }
        let timer = Task<Void, Never> {
            try? await Task<Never, Never>.sleep(until: deadline)
            sink.finish()
        }
        defer { timer.cancel() }
        return await results.first { _ in true }
    }
}
