import ClusterMap
import NBD
import NBDGateway
import NIOCore
import Protocol
import RADOS
import Synchronization
import Tasks
import Wire

/// Reports this gateway and its clients to the monitors, periodically and after each change.
package final class GatewayReporter: Sendable {
    private let cluster: Cluster
    private let baseReport: GatewayReport
    /// Nil for an S3 gateway.
    private let use: GatewayActivity?
    private let reporting = Mutex<Task<Void, Never>?>(nil)
    /// True once the monitors may know the gateway.
    private let isKnown = Atomic(false)

    /// The delay before the first report. Short-lived servers, such as those that libnbd starts, need not report.
    private static let start: Duration = .seconds(3)
    /// The time between reports when nothing changes. It keeps the image statistics current for users.
    private static let period: Duration = .seconds(5)
    /// The minimum time between reports.
    private static let pause: Duration = .seconds(1)
    /// The timeouts of a regular report and of the final one.
    private static let (requestTimeout, finalTimeout): (Duration, Duration) = (.seconds(10), .seconds(2))

    /// Starts reporting. `baseReport` holds the gateway's name and addresses.
    init(_ cluster: Cluster, _ baseReport: GatewayReport, _ use: GatewayActivity? = nil) {
        (self.cluster, self.baseReport, self.use) = (cluster, baseReport, use)
        reporting.withLock { $0 = Task { await self.run() } }
    }

    /// Sends the first report now.
    func announce() async {
        isKnown.store(true, ordering: .relaxed)
        _ = await send(baseReport, Self.requestTimeout)
    }

    private func run() async {
        do { try await Task.sleep(for: Self.start) } catch { return }
        async let _ = trackCephClients()
        let (wakeups, wakeup) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let timer = cluster.loop.scheduleRepeatedTask(initialDelay: .zero, delay: TimeAmount(Self.period)) { _ in
            wakeup.yield()
        }
        defer { timer.cancel() }
        use?.onChange { wakeup.yield() }
        for await _ in wakeups {
            guard await isWanted else { continue }
            var report = baseReport
            await use?.fillReport(&report)
            isKnown.store(true, ordering: .relaxed)
            if await send(report, Self.requestTimeout) { use?.reported(report) }
            guard await Poller(every: Self.pause).next() else { return }
        }
    }

    /// Whether to send reports. Monitors of earlier releases would mistake an S3 gateway for an NBD gateway.
    private var isWanted: Bool {
        get async { use != nil ? true : (try? await cluster.map().supports(.s3GatewayRecords)) == true }
    }

    /// Fetches the image activity of Ceph's clients. This reads image names, which can take a minute while a PG is
    /// inactive, so reports do not wait for it.
    private func trackCephClients() async {
        guard let use else { return }
        // A failure of this job only loses statistics, so it raises no health warning.
        await PeriodicJobs().run("statistics of Ceph's clients", every: Self.period) {
            use.update(try await cluster.namedImageUses(for: baseReport.name))
        }
    }

    private func send(_ report: GatewayReport, _ requestTimeout: Duration) async -> Bool {
        let reply = try? await cluster.command(["gateway", "report"], input: report.encoded, timeout: requestTimeout)
        return reply?.errno == 0
    }

    /// Reports that the gateway shuts down, so that it is not reported as missing.
    func end() async {
        reporting.withLock { $0?.cancel() }
        var last = baseReport
        use?.addPendingLogLines(to: &last)
        guard isKnown.load(ordering: .relaxed) || !last.takeovers.isEmpty || !last.events.isEmpty else { return }
        last.isLeaving = true
        _ = await send(last, Self.finalTimeout)
    }

    /// The name of a gateway: its host, followed by the port unless that is the default one, because a host may have several.
    package static func name(host: String, _ addresses: [ListenAddress]) -> String {
        var path: String?
        for address in addresses {
            switch address {
            case .tcp(_, let port):
                return port == ListenAddress.defaultPort ? host : "\(host):\(port)"
            case .unix(let socket): path = path ?? socket
            }
        }
        return path.map { "\(host):\($0)" } ?? host
    }
}
