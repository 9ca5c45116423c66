import Authentication
import ClusterMap
import CommandSupport
import Glibc
import Logging
import NIOPosix
import RADOS
import Tasks

/// Keeps one connection for each key while it is used. A key with a new secret or new capabilities gets a new one.
package actor ViewerPool {
    private struct Connection {
        let viewer: Task<Viewer, any Error>
        var lastUse: ContinuousClock.Instant

        func close() async { try? await viewer.value.cluster.shutdown() }
    }

    private let limit: Int
    private let logger: Logger
    /// Nil stands for viewers without a key.
    private var connections: [Keyring.Entry?: Connection] = [:]
    private var sweeper: Task<Void, Never>?

    private static let idleTimeout: Duration = .seconds(60)
    /// All connections share one thread. It never ends, because a slow read may outlive its connection.
    private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    package init(limit: Int, logger: Logger) { (self.limit, self.logger) = (limit, logger) }

    package func viewer(as key: Keyring.Entry?, at monitors: [Endpoint]) async throws(CommandError) -> Viewer {
        guard connections[key] != nil || connections.count < limit else {
            throw CommandError(
                errno: EBUSY, "\(limit) viewers are connected, which is the limit: try again in a minute")
        }
        let viewer = connections[key]?.viewer ?? Task { try await connect(as: key, to: monitors) }
        connections[key] = Connection(viewer: viewer, lastUse: .now)
        if sweeper == nil { sweeper = Task { await closeIdleConnections() } }
        do { return try await viewer.value } catch {
            if connections[key]?.viewer == viewer { connections[key] = nil }
            throw CommandError(error)
        }
    }

    /// Makes the next request with this key connect and authenticate again.
    package func disconnect(_ key: Keyring.Entry?) async { await connections.removeValue(forKey: key)?.close() }

    package func close() async { for key in connections.keys { await disconnect(key) } }

    private func connect(as key: Keyring.Entry?, to monitors: [Endpoint]) async throws -> Viewer {
        let cluster = try await Cluster.connect(
            monitors: monitors, name: ClientName.own("page"), key: key, timeout: Viewer.monitorTimeout,
            on: Self.loops.next(), logger: logger)
        return Viewer(cluster, key: key)
    }

    private func closeIdleConnections() async {
        while !connections.isEmpty, await Poller(every: Self.idleTimeout / 4).next() {
            while let idle = connections.first(where: { $0.value.lastUse + Self.idleTimeout < .now }) {
                await disconnect(idle.key)
            }
        }
        sweeper = nil
    }
}
