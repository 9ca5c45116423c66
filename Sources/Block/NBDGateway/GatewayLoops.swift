import NIOCore
import RADOS

/// An event loop of a gateway, with its own connection to the cluster.
struct GatewayLoop: Sendable {
    let number: Int
    let cluster: Cluster
    let use: LoopActivity

    /// Converts a pool handle of the first loop into a handle that uses this loop's cluster connection.
    func localHandle(_ pool: RADOSPool) async throws -> RADOSPool {
        number == 0 ? pool : try await pool.through(cluster)
    }
}

/// The event loops on which a gateway opens images. The first one always runs, and others start on demand. All
/// connections of an image use the same loop.
public actor GatewayLoops {
    /// The clients of all loops.
    public nonisolated let use = GatewayActivity()

    /// The connections of the loops other than the first.
    package private(set) var furtherConnections: [Cluster] = []

    private let first: GatewayLoop
    private var selector: LoopSelector
    private var others: [Int: Task<GatewayLoop, any Error>] = [:]
    private let connect: @Sendable () async throws -> Cluster

    /// Starts with the loop of `first`. Up to `most` loops are used, and `connect` makes the connections of the others.
    public init(_ first: Cluster, atMost most: Int = 1, connect: @escaping @Sendable () async throws -> Cluster) {
        self.first = GatewayLoop(number: 0, cluster: first, use: use.registerLoop(0, on: first.loop))
        self.connect = connect
        selector = LoopSelector(atMost: most)
    }

    /// Uses only the event loop of this connection.
    public init(_ cluster: Cluster) { self.init(cluster) { cluster } }

    /// Chooses the loop for an image of this pool. Balance each call with one call of `releaseLoop`.
    func acquireLoop(in pool: RADOSPool) async -> GatewayLoop {
        for (number, busy) in await use.loopUtilization() { selector.measured(number, busy: busy) }
        let number = selector.open()
        guard number > 0 else { return first }
        do {
            let loop = try await getOrStartLoop(number)
            _ = try await loop.localHandle(pool)
            return loop
        } catch {
            // Fall back to the first loop, which reports the error if the pool is gone.
            selector.move(from: number, to: 0)
            return first
        }
    }

    private func getOrStartLoop(_ number: Int) async throws -> GatewayLoop {
        if let known = others[number] { return try await known.value }
        let beginning = Task { [connect, use] in
            let cluster = try await connect()
            return GatewayLoop(number: number, cluster: cluster, use: use.registerLoop(number, on: cluster.loop))
        }
        others[number] = beginning
        do {
            let loop = try await beginning.value
            furtherConnections.append(loop.cluster)
            return loop
        } catch {
            // The next image that is opened tries to connect again.
            if others[number] == beginning { others[number] = nil }
            throw error
        }
    }

    /// An image of this loop was closed.
    func releaseLoop(_ loop: GatewayLoop) { selector.close(loop.number) }

    /// Ends all connections, when no image is open any more.
    public func shutdown() async {
        for (_, loop) in others.sorted(by: { $0.key < $1.key }) { await (try? loop.value)?.cluster.shutdown() }
        await first.cluster.shutdown()
    }
}
