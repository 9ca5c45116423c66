import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

extension ClientOptions {
    /// Runs a command on images of the cluster.
    package func rbd(_ body: (Cluster) async throws -> Void) async throws {
        try await withCluster { connection in
            do { try await UndoTerm.applying(of: connection.cluster) { try await body(connection.cluster) } } catch {
                throw CommandError(error)
            }
        }
    }

    /// Runs a command on the images of a pool or namespace.
    func images(in location: PoolSpec, _ body: (Images) async throws -> Void) async throws {
        try await rbd { try await body(try await $0.images(in: location)) }
    }
}

extension Cluster {
    /// The pool for a new image. Throws ENOENT if the namespace does not exist, because the image could not be found
    /// there.
    func existingPool(_ location: PoolSpec) async throws -> RADOSPool {
        _ = try await images(in: location)
        return try await pool(location)
    }

    /// The pool and its namespaces.
    package func poolAndNamespaces(in pool: Name) async throws -> [PoolSpec] {
        [PoolSpec(pool: pool)]
            + (try await Namespaces(pool: try await self.pool(named: pool)).list()).map {
                PoolSpec(pool: pool, namespace: $0)
            }
    }

    /// Collects the results of `body` for the given namespace, for a pool and its namespaces, or for all pools if none
    /// is given. With `isAlone`, a pool's namespaces are skipped. A pool that denies access to this client's key is
    /// skipped, unless it was given explicitly.
    func collectPerNamespace<Found>(
        in named: PoolSpec?, isAlone: Bool = false, _ body: (Images) async throws -> [Found]
    ) async throws -> [(place: PoolSpec, found: [Found])] {
        func skippingDenied<Value>(_ body: () async throws -> [Value]) async throws -> [Value] {
            do { return try await body() } catch let error as RBDError {
                guard named == nil, error.errno == EPERM else { throw error }
                return []
            }
        }
        var locations: [PoolSpec] = []
        if let named, isAlone || !named.namespace.isEmpty {
            locations = [named]
        } else {
            let pools = if let named { [named.pool] } else { try await pools().map(\.name) }
            for pool in pools { locations += try await skippingDenied { try await self.poolAndNamespaces(in: pool) } }
        }
        var found: [(place: PoolSpec, found: [Found])] = []
        for place in locations {
            found.append((place, try await skippingDenied { try await body(try await images(in: place)) }))
        }
        return found
    }
}
