import ClusterMap
import Protocol
import RADOS
import RBD
import Reports
import Wire

/// What volumes need from a cluster.
package protocol VolumeCluster: Sendable {
    func clusterID() async throws -> String
    func poolNames() async throws -> [PoolID: Name]
    /// The images of a pool, in a namespace that need not exist.
    func store(ofPool name: Name, namespace: Name) async throws -> ImageStore
    /// A message if the pool has reached its quota.
    func quotaProblem(ofPool id: PoolID) async throws -> String?
    func fullPools() async throws -> [PoolID: FullPool]
    /// How much more data a pool can store.
    func availableBytes(inPool name: Name) async throws -> UInt64
}

extension Cluster: VolumeCluster {
    package func clusterID() async throws -> String { try await map().cluster.description }

    package func poolNames() async throws -> [PoolID: Name] {
        Dictionary(uniqueKeysWithValues: try await pools().map { ($0.id, $0.name) })
    }

    package func store(ofPool name: Name, namespace: Name) async throws -> ImageStore {
        ImageStore(pool: try await pool(named: name, namespace: namespace))
    }

    package func quotaProblem(ofPool id: PoolID) async throws -> String? {
        guard let pool = try await map().pool(id), pool.quota?.isReached == true else { return nil }
        return FullPool.quotaProblem(of: pool.name)
    }

    package func fullPools() async throws -> [PoolID: FullPool] {
        let (report, map) = (try await spaceReport(), try await map())
        var found: [PoolID: FullPool] = [:]
        for space in report.pools {
            if let pool = map.pool(PoolID(space.id)) { found[pool.id] = FullPool(pool, space, in: map) }
        }
        return found
    }

    private func spaceReport() async throws -> SpaceReport {
        let reply = try await command(["df"])
        guard reply.errno == 0 else { throw RADOSError(errno: reply.errno, reply.message) }
        return try SpaceReport(json: reply.output)
    }

    package func availableBytes(inPool name: Name) async throws -> UInt64 {
        guard let stats = try await spaceReport().pools.first(where: { $0.name == name })?.stats else {
            return 0
        }
        let quota = stats.quotaBytes == 0 ? .max : stats.quotaBytes
        return min(stats.maxAvail, quota - min(quota, stats.stored))
    }
}

extension VolumeCluster {
    /// Nil if the pool has been deleted.
    package func store(ofPoolID id: PoolID, namespace: Name) async throws -> ImageStore? {
        let names = try await poolNames()
        guard let known = names[id] ?? names.values.min() else { return nil }
        let store = try await store(ofPool: known, namespace: namespace)
        // This tells a deleted pool from one that is newer than our map.
        do throws(RADOSError) { return try await store.neighbour(id, namespace) } catch {
            guard error.errno == Errno.noEntry else { throw error }
            return nil
        }
    }
}
