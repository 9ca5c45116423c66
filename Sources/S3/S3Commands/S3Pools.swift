import CommandSupport
import Glibc
import Protocol
import RADOS
import S3
import Tasks
import Wire

/// The pools that store buckets and objects.
package struct S3Pools: Sendable {
    package let index: RADOSPool
    package let data: RADOSPool

    /// Opens the pools. A missing pool is created only if the other one holds no buckets or content.
    package init(of cluster: Cluster) async throws(CommandError) {
        do throws(any Error) {
            index = try await Self.open(S3Store.indexPool, pgCount: 32, beside: S3Store.dataPool, "body.", in: cluster)
            let registry = S3Registry(index: index), recorded = try await registry.value(.dataPool)
            // The data pool may have been renamed.
            let name = try await cluster.pools().first { Bytes("\($0.id.rawValue)") == recorded }?.name
            data = try await Self.open(
                name ?? S3Store.dataPool, pgCount: 64, beside: S3Store.indexPool, "bucket.", in: cluster)
            // Errors are ignored, because the caller's key may be read-only. A gateway then records the pool.
            if name == nil {
                _ = try? await registry.record(.dataPool, Bytes("\(data.id.rawValue)"), replacing: recorded)
                if await registry.isAvailable {
                    for pool in [index, data] { try? await Self.protect(pool.name, in: cluster) }
                }
            }
        } catch {
            throw CommandError(error)
        }
    }

    /// Opens or creates a pool. Creation is refused if the pool `other` has an object with this prefix.
    private static func open(_ name: Name, pgCount: Int, beside other: Name, _ prefix: String, in cluster: Cluster)
        async throws -> RADOSPool
    {
        let pools = try await cluster.pools()
        guard let pool = pools.first(where: { $0.name == name }) else {
            if pools.contains(where: { $0.name == other && $0.application == "s3" }),
                try await hasObjects(prefix, in: try await cluster.pool(named: other))
            {
                throw CommandError(
                    errno: ENOENT,
                    "pool '\(name)' is missing, but '\(other)' is in use: give it its name back. If it is lost, create it with the application s3"
                )
            }
            return try await create(name, pgCount: pgCount, in: cluster)
        }
        guard pool.application == "s3" else {
            throw CommandError(
                errno: EPERM,
                "pool '\(name)' is not for s3: rename it, or enable that with `nacre pool application enable \(name) s3`"
            )
        }
        return try await cluster.pool(named: name)
    }

    private static func hasObjects(_ prefix: String, in pool: RADOSPool) async throws -> Bool {
        var next: ListingPosition? = ListingPosition(0)
        while let position = next {
            let part = try await pool.list(from: position, prefix: Bytes(prefix))
            if !part.names.isEmpty { return true }
            next = part.next
        }
        return false
    }

    private static func create(_ name: Name, pgCount: Int, in cluster: Cluster) async throws -> RADOSPool {
        let reply = try await cluster.command(
            ["osd", "pool", "create"], arguments: ["pool": name.text, "pg_num": "\(pgCount)", "application": "s3"])
        guard reply.errno == 0 else {
            throw CommandError(errno: reply.errno, "pool '\(name)' cannot be made: \(reply.message)")
        }
        try await protect(name, in: cluster)
        // The map with the new pool may arrive shortly after the reply.
        let poller = Poller(every: .milliseconds(20), timeout: .seconds(10))
        return try await poller.retry(on: ENOENT) { try await cluster.pool(named: name) }
    }

    /// Protects a pool against deletion.
    static func protect(_ name: Name, in cluster: Cluster) async throws {
        let reply = try await cluster.command(
            ["osd", "pool", "set"], arguments: ["pool": name.text, "var": "nodelete", "val": "true"])
        guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
    }
}
