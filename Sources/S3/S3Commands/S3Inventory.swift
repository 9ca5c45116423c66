import RADOS
import S3
import S3Format
import Tasks
import Wire

/// Lists all users and buckets. It writes nothing, creates no pools, and returns no secrets.
package struct S3Inventory: Sendable {
    package struct User: Codable, Sendable {
        struct Key: Codable {
            let accessKey: String
            /// What a restricted key may do.
            let scope: String?
        }

        let user: Name
        let displayName: String
        let keys: [Key]
        /// The limits; 0 for none.
        let maxObjects: UInt64
        let maxSize: UInt64
        let buckets: [Name]
    }

    package struct Bucket: Codable, Sendable {
        let bucket: Name
        let owner: Name
        let objects: UInt64
        let size: UInt64
    }

    private let cluster: Cluster

    package init(of cluster: Cluster) { self.cluster = cluster }

    package func users() async throws -> [User] {
        try await mapUsers { name, index in
            let user = try await S3Users(index: index).user(name)
            return User(
                user: name, displayName: user.displayName,
                keys: user.keys.map { .init(accessKey: $0.access, scope: S3KeyReport(name, $0).scope) },
                maxObjects: user.quota.objects ?? 0, maxSize: user.quota.bytes ?? 0, buckets: user.buckets)
        }
    }

    package func buckets() async throws -> [Bucket] {
        try await mapUsers { name, index in
            // The usage is in the index, so the store needs no data pool.
            let store = S3Store(index: index, data: index, instance: 0, now: { S3Administration.now })
            return try await store.usageScanner.usage(of: name).map {
                Bucket(bucket: $0.bucket, owner: name, objects: $0.objects, size: $0.bytes)
            }
        }.joined().sorted { $0.bucket < $1.bucket }
    }

    private func mapUsers<Value: Sendable>(_ body: @escaping @Sendable (Name, RADOSPool) async throws -> Value)
        async throws -> [Value]
    {
        guard try await cluster.map().pool(named: S3Store.indexPool) != nil else { return [] }
        let index = try await cluster.pool(named: S3Store.indexPool)
        return try await S3Users(index: index).list().concurrentMap(width: ClientLimits.administrativeRequests) {
            try await body($0, index)
        }
    }
}
