import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Operations on a whole bucket.
extension S3Store {
    /// Removes a bucket. Throws BucketNotEmpty while it has objects.
    func remove(_ bucket: S3Bucket) async throws(S3Error) {
        let what = "removing bucket \(bucket.name)"
        let call = ClassCall(
            IndexShardRequest.className, IndexShardRequest.removeMethod,
            input: .encoding { bucket.record.id.encode(into: &$0) },
            changes: true)
        try await catalog.beginRemoval(of: bucket)
        var isGone = false
        for _ in 0..<S3Limits.removalAttempts where !isGone {
            do throws(RADOSError) {
                _ = try await index.pool.perform([.tryWhenFull, .call(call)], on: BucketRecord.object(bucket.name))
                isGone = true
            } catch {
                guard error.isAnswer else { throw S3Error(error, what) }
                switch error.errno {
                case Errno.noEntry, Errno.stale: throw .noSuchBucket
                case Errno.notEmpty:
                    guard try await prepareRemoval(bucket) else {
                        throw S3Error(.bucketNotEmpty, "The bucket you tried to delete is not empty")
                    }
                case Errno.busy: try await collector.collectGarbage(of: bucket)
                default: throw S3Error(error, what)
                }
            }
        }
        guard isGone else {
            throw S3Error(.slowDown, "The bucket still has contents that are being removed: try again")
        }
        bucketIndex.evict(bucket)
        try await catalog.finishRemoval(of: bucket)
    }

    /// Prepares a bucket's removal: aborts its uploads, or merges its empty shards. Returns false and changes nothing
    /// if there is neither to do, or if the bucket has objects.
    private func prepareRemoval(_ bucket: S3Bucket) async throws(S3Error) -> Bool {
        // Listings hide expired objects, so the client cannot remove them.
        if bucket.settings.documents[.expiring] != nil, try await bucketReader.hasVersions(bucket),
            try await bucketReader.list(ListingQuery(limit: 1), in: bucket).items.isEmpty
        {
            try await applyLifecycle(to: bucket, isForced: true)
            if try await !bucketReader.hasVersions(bucket) { return true }
        }
        guard try await !bucketReader.hasVersions(bucket) else { return false }
        if try await abandonUploads(of: bucket) { return true }
        return try await resharder.mergeShards(of: bucket)
    }

    /// Aborts all uploads of a bucket that is being removed. Returns false if there are none.
    private func abandonUploads(of bucket: S3Bucket) async throws(S3Error) -> Bool {
        let uploads = try await bucketReader.uploads(
            of: bucket, after: .empty, prefix: "", limit: S3Limits.maxKeysPerRequest
        ).found
        for (name, upload) in uploads {
            try await bucketIndex.apply([.abandon(name: name, upload: upload.number)], at: name, of: bucket)
        }
        return !uploads.isEmpty
    }

    /// The record, settings and usage of a bucket.
    package func describe(_ name: Name) async throws(S3Error) -> (BucketRecord, BucketSettings, BucketUsage) {
        let bucket = try await catalog.bucket(name)
        return (bucket.record, bucket.settings, try await usageScanner.usage(of: bucket))
    }

    /// Splits a shard of the named bucket, if it is too large.
    package func splitNow(_ shardID: IndexShardID, of name: Name) async throws(S3Error) {
        try await resharder.splitNow(shardID, of: try await catalog.bucket(name))
    }
}
