import Protocol
import RADOS
import RBD
import Sites
import Synchronization
import Wire

/// The sites of a mirror as real clusters.
package struct ClusterSites: MirrorSites {
    private let pool: RADOSPool
    package let connections: SiteConnections

    /// `connections` may be shared by the namespaces of a pool.
    package init(_ pool: RADOSPool, _ connections: SiteConnections) {
        (self.pool, self.connections) = (pool, connections)
    }

    package var network: any SiteNetwork { connections }

    package func local() -> any MirrorSite { ClusterSite(pool: pool.forInstance(.random(in: 1 ... .max))) }

    package func remote(at address: SiteAddress) async throws(RBDError) -> any MirrorSite {
        let cluster = try await connections.cluster(at: address)
        do {
            guard let id = address.pool, let name = try await cluster.map().pools[id]?.name else {
                throw RADOSError(errno: Errno.noEntry, "its pool does not exist any more")
            }
            return ClusterSite(pool: try await cluster.pool(named: name, namespace: pool.namespace))
        } catch {
            let failure = error as? RADOSError
            throw RBDError(errno: failure?.errno ?? Errno.inputOutput, "\(error)")
        }
    }
}

private struct ClusterSite: MirrorSite {
    let pool: RADOSPool

    var store: ImageStore { ImageStore(pool: pool) }

    func withImage<Result>(
        _ name: Name, at snapshot: Name?, as actor: ImageActor,
        _ body: (any ImageAccess, ImageInfo) async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result {
        // Send a monitor command, because any such command first fetches the current map. That map's blocklist prevents
        // late writes from changing the snapshot after it has been read.
        if snapshot != nil { _ = try await SiteConnections(pool).requestFences(.ask([], by: nil), at: nil) }
        let opened = try await AsyncImage.open(name, at: snapshot, in: pool, as: actor)
        let image = AbortableImage(opened)
        do {
            let result = try await withTaskCancellationHandler {
                try await body(image, opened.info)
            } onCancel: {
                image.abort()
            }
            await image.close()
            return result
        } catch {
            await image.close()
            throw error as? RBDError ?? RBDError(errno: Errno.inputOutput, "\(error)")
        }
    }
}

/// An open image whose pending requests can be abandoned. It is closed only after they have really completed.
private final class AbortableImage: ImageAccess {
    private struct State {
        var waiting: [UInt64: PendingOutcome] = [:]
        var lastNumber: UInt64 = 0
        var inFlight = 0
        var isAborted = false
        var closesAfterLast = false
    }

    private let image: AsyncImage
    private let state = Mutex(State())

    init(_ image: AsyncImage) { self.image = image }

    var label: String { image.label }
    var size: UInt64 { image.size }
    var layout: ImageLayout { image.layout }

    func begin(_ operation: ImageOperation) -> PendingOutcome {
        let reply = PendingOutcome()
        let number = state.withLock { state -> UInt64? in
            guard !state.isAborted else { return nil }
            state.lastNumber += 1
            state.inFlight += 1
            state.waiting[state.lastNumber] = reply
            return state.lastNumber
        }
        guard let number else {
            reply.finish(.failed(errno: Errno.canceled))
            return reply
        }
        let pending = image.begin(operation)
        Task {
            let outcome = await pending.outcome
            let (waiting, closes) = state.withLock { state in
                precondition(state.inFlight > 0, "request \(number) on \(label) ends twice")
                state.inFlight -= 1
                return (state.waiting.removeValue(forKey: number), state.closesAfterLast && state.inFlight == 0)
            }
            waiting?.finish(outcome)
            if closes { await image.close() }
        }
        return reply
    }

    func abort() {
        let waiting = state.withLock { state in
            state.isAborted = true
            defer { state.waiting = [:] }
            return Array(state.waiting.values)
        }
        for reply in waiting { reply.finish(.failed(errno: Errno.canceled)) }
    }

    func close() async {
        let (isIdle, isAborted) = state.withLock { state in
            state.closesAfterLast = state.inFlight > 0
            return (state.inFlight == 0, state.isAborted)
        }
        guard isIdle else { return }
        let closing = Task { [image] in await image.close() }
        if !isAborted { await closing.value }
    }
}
