import ClusterMap
import NIOCore
import Protocol
import Wire

extension RADOSPool {
    /// Another pool of the cluster, accessed through a namespace. Throws ENOENT when there is no such pool.
    public func sibling(_ id: PoolID, namespace: Name) async throws(RADOSError) -> RADOSPool {
        try await Self.openPool(id, namespace, state, loop)
    }

    /// This pool through another connection to the same cluster. Throws ENOENT when it has been removed.
    public func through(_ cluster: Cluster) async throws(RADOSError) -> RADOSPool {
        try await Self.openPool(id, namespace, cluster.state, cluster.loop)
    }

    private static func openPool(
        _ id: PoolID, _ namespace: Name, _ state: NIOLoopBound<ClusterLoop>, _ loop: any EventLoop
    ) async throws(RADOSError) -> RADOSPool {
        let found = try? await loop.submit { () -> RADOSPool? in
            guard let pool = state.value.map?.pool(id), let slot = state.value.objecter.open(id) else { return nil }
            return RADOSPool(pool: pool, namespace: namespace, slot: slot, loop: loop, state: state)
        }.get()
        if let found { return found }
        // If the pool is reported as gone, the caller may remove data that the pool's images need. So do not rely on a
        // map from before the pool was created.
        let wasThere = try? await loop.submit { () -> Bool in
            guard let map = state.value.map else { return false }
            return id < map.nextPool
        }.get()
        guard wasThere == true else {
            throw RADOSError(errno: Errno.tryAgain, "the map that has pool \(id) has not arrived: try again")
        }
        throw RADOSError(errno: Errno.noEntry, "pool \(id) does not exist any more")
    }

    public func number(ofPool name: Name) async throws(RADOSError) -> PoolID {
        let state = state
        guard let found = try? await loop.submit({ state.value.map?.pool(named: name)?.id }).get() else {
            throw RADOSError(errno: Errno.noEntry, "pool '\(name)' does not exist: see 'nacre pool ls'")
        }
        return found
    }

    public func neighbour(_ id: PoolID, namespace: Name) async throws(RADOSError) -> any ObjectPool {
        try await sibling(id, namespace: namespace)
    }
}

extension RADOSPool: KeptPoolSource {
    package func isKept(_ pool: PoolID) async -> Bool {
        let state = state
        return (try? await loop.submit { state.value.map?.pools[pool]?.isKept }.get()) == true
    }
}
