import CommandSupport
import Glibc
import JSONTree
import RADOS
import Reports
import S3
import Wire

/// `nacre s3 bucket`.
extension S3Administration {
    func showBucket(_ name: Name) async throws {
        let (record, settings, usage) = try await withStore { store throws(S3Error) in try await store.describe(name) }
        let pools = try await cluster.pools()
        let pool = settings.dataPool.map { id in pools.first { $0.id == id }?.name ?? "(deleted)" }
        let report = S3BucketInfo(
            owner: record.owner, versioning: "\(record.versioning)", objectLock: record.hasLock,
            dataPool: pool ?? S3Store.dataPool,
            settings: settings.documents.keys.filter { $0 != .dataPool }.map(\.rawValue).sorted(),
            usage: S3BucketReport(usage), acl: settings.acl?.rawValue,
            policy: settings.documents[.policy].flatMap { JSONValue(parsing: $0) }.map { String($0.bytes) })
        output.show(report, as: XMLNames("bucket")) { $0.text }
    }

    /// The pool must be marked for S3, so that keys for images cannot read it. It is protected against deletion.
    func setDataPool(_ name: Name, of bucket: Name) async throws {
        // A missing bucket must not leave the pool protected.
        _ = try await withStore { store throws(S3Error) in try await store.describe(bucket).0 }
        let id = try await cluster.pool(named: name).id
        if name != S3Store.dataPool {
            guard name != S3Store.indexPool else {
                throw CommandError(errno: EINVAL, "pool '\(name)' is for the index: choose another")
            }
            guard try await cluster.pools().first(where: { $0.id == id })?.application == "s3" else {
                throw CommandError(
                    errno: EPERM,
                    "pool '\(name)' is not for s3: enable that with `nacre osd pool application enable \(name) s3`")
            }
            // Check the format level first, so that a refusal does not leave the pool protected.
            try await withStore { store throws(S3Error) in try await store.index.require(.bucketSettings) }
            try await S3Pools.protect(name, in: cluster)
        }
        try await withStore { store throws(S3Error) in
            try await store.catalog.setDataPool(name == S3Store.dataPool ? nil : id, of: bucket)
        }
    }
}
