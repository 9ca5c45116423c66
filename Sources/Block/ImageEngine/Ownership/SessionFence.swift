import Protocol
import RADOS
import Wire

/// Ends the writes that unresponsive sessions may still have in transit.
package struct SessionFence: Sendable {
    private let store: ImageStore
    private let hasEnded: @Sendable (String) -> Bool

    /// `hasEnded` is true for the name of a process that has ended. Its sessions leave the blocklist sooner.
    package init(_ store: ImageStore, hasEnded: @escaping @Sendable (String) -> Bool = { _ in false }) {
        (self.store, self.hasEnded) = (store, hasEnded)
    }

    /// Blocklists sessions, and waits until every PG with data of the image refuses their requests.
    package func fence(_ sessions: [OpenHandle], of info: ImageInfo) async throws(RBDError) {
        let (pool, prefix) = (store.pool, Bytes(info.header.objectPrefix))
        do throws(RADOSError) {
            let own = try await pool.client()
            for session in sessions where session.client != own {
                let isDead = session.watcher.map { hasEnded($0.name) } ?? false
                try await pool.blocklist(
                    session.client, seconds: isDead ? ImageLimits.endedExclusionSeconds : ImageLimits.exclusionSeconds)
            }
            let data = try await pool.neighbour(info.header.dataPool ?? pool.id, namespace: pool.namespace)
            // Any request makes a PG wait for our map. At the end of the PG, there is next to nothing to list.
            _ = try await data.parts().concurrentMap { part throws(RADOSError) in
                try await data.list(from: ListingPosition(part.upperBound), prefix: prefix)
            }
        } catch {
            throw RBDError(error, store.displayName(info.name))
        }
    }

    /// Fences sessions, and removes their records.
    package func evict(_ sessions: [OpenHandle], of info: ImageInfo) async throws(RBDError) {
        guard !sessions.isEmpty else { return }
        try await fence(sessions, of: info)
        let forget: [ObjectOperation] = [.assertExists, .removeOmap(keys: sessions.map(\.key))]
        _ = try await store.performGuarded(forget, on: info.headerObject, info.name)
    }
}
