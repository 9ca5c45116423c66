import Glibc
import RADOS
import RBD
import Wire

extension ClientOptions {
    /// Runs a command on images of the cluster.
    func rbd(_ body: (Cluster) async throws -> Void) async throws {
        try await withCluster { connection in
            do { try await body(connection.cluster) } catch { throw CommandError(error) }
        }
    }

    /// Runs a command on the images of a pool or namespace.
    func images(in place: PoolSpec, _ body: (Images) async throws -> Void) async throws {
        try await rbd { try await body(try await $0.images(in: place)) }
    }
}

extension Cluster {
    /// The pool for a new image. Throws ENOENT when the namespace does not exist, because nobody would find the image there.
    func existingPool(_ place: PoolSpec) async throws -> RADOSPool {
        _ = try await images(in: place)
        return try await pool(place)
    }

    /// The pool and its namespaces.
    func places(in pool: Name) async throws -> [PoolSpec] {
        [PoolSpec(pool: pool)]
            + (try await Namespaces(pool: try await self.pool(named: pool)).list()).map {
                PoolSpec(pool: pool, namespace: $0)
            }
    }

    /// What `body` finds in each place: in the named namespace, in a pool with its namespaces, or in all pools if none
    /// is named. If `isAlone`, only in the named place itself. Pools that this client's key does not allow are left out,
    /// unless they are named.
    func find<Found>(
        in named: PoolSpec?, isAlone: Bool = false, _ body: (Images) async throws -> [Found]
    ) async throws -> [(place: PoolSpec, found: [Found])] {
        func allowed<Value>(_ body: () async throws -> [Value]) async throws -> [Value] {
            do { return try await body() } catch let error as RBDError {
                guard named == nil, error.errno == EPERM else { throw error }
                return []
            }
        }
        var places: [PoolSpec] = []
        if let named, isAlone || !named.namespace.isEmpty {
            places = [named]
        } else {
            let pools = if let named { [named.pool] } else { try await pools().map(\.name) }
            for pool in pools { places += try await allowed { try await self.places(in: pool) } }
        }
        var found: [(place: PoolSpec, found: [Found])] = []
        for place in places {
            found.append((place, try await allowed { try await body(try await images(in: place)) }))
        }
        return found
    }
}
