import NBDGateway
import NBD
import NIOCore
import Protocol
import RADOS
import Synchronization
import Wire

/// Reports to the monitors that this gateway serves, and its clients. It does this regularly, and when something changes.
package final class GatewayReporter: Sendable {
    private let cluster: Cluster
    private let place: GatewayReport
    private let use: GatewayUse
    private let reporting = Mutex<Task<Void, Never>?>(nil)
    /// True once the monitors may know the gateway.
    private let isKnown = Atomic(false)

    /// A server that only answers one query, such as those that libnbd starts for itself, need not be known.
    private static let start: Duration = .seconds(3)
    /// Between two reports when nothing changes: people look at what is done with images.
    private static let period: Duration = .seconds(5)
    /// Between two in any case.
    private static let pause: Duration = .seconds(1)
    /// How long a report waits for its answer, and how long the last one does.
    private static let (patience, farewell): (Duration, Duration) = (.seconds(10), .seconds(2))

    /// Starts reporting. `place` has its name and its addresses.
    init(_ cluster: Cluster, _ place: GatewayReport, _ use: GatewayUse) {
        (self.cluster, self.place, self.use) = (cluster, place, use)
        reporting.withLock { $0 = Task { await self.run() } }
    }

    private func run() async {
        do { try await Task.sleep(for: Self.start) } catch { return }
        async let _ = followCephClients()
        let (bells, bell) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let timer = cluster.loop.scheduleRepeatedTask(initialDelay: .zero, delay: TimeAmount(Self.period)) { _ in
            bell.yield()
        }
        defer { timer.cancel() }
        use.onChange { bell.yield() }
        for await _ in bells {
            var report = place
            await use.tell(&report)
            isKnown.store(true, ordering: .relaxed)
            if await say(report, Self.patience) { use.told(report.takeovers.count) }
            do { try await Task.sleep(for: Self.pause) } catch { return }
        }
    }

    /// Looks up what Ceph's clients do with images. This reads the names of images, which can take a minute while a group is
    /// inactive, so no report waits for it.
    private func followCephClients() async {
        while (try? await Task.sleep(for: Self.period)) != nil {
            if let uses = try? await cluster.namedImageUses(for: place.name) { use.update(uses) }
        }
    }

    private func say(_ report: GatewayReport, _ patience: Duration) async -> Bool {
        let reply = try? await cluster.command(["gateway", "report"], input: report.encoded, timeout: patience)
        return reply?.errno == 0
    }

    /// Reports that the gateway shuts down, so that it is not reported as missing.
    func end() async {
        reporting.withLock { $0?.cancel() }
        guard isKnown.load(ordering: .relaxed) else { return }
        var last = place
        last.isLeaving = true
        _ = await say(last, Self.farewell)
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
