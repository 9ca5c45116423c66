import S3Format
import Storage
import Wire

/// How much buckets and users have stored.
extension S3Store {
    public struct BucketUsage: Sendable {
        public var bucket: Name
        public var objects: UInt64 = 0
        public var bytes: UInt64 = 0
        /// Older versions and delete markers, and the bytes of their content.
        public var versions: UInt64 = 0
        public var versionBytes: UInt64 = 0
        /// Uploads that are neither completed nor aborted, and the bytes of their parts.
        public var uploads: UInt64 = 0
        public var uploadBytes: UInt64 = 0
        var replaced: [Replaced] = []

        /// Bytes of objects and parts that were replaced or removed, and whose space is not free yet.
        public var replacedBytes: UInt64 = 0

        /// Without the list of replaced data, which can be long.
        var summary: BucketUsage {
            var summary = self
            summary.replaced = []
            return summary
        }
    }

    /// The usage of each of a user's buckets, sorted by name.
    public func usage(of user: Name) async throws(S3Error) -> [BucketUsage] {
        var found: [BucketUsage] = []
        for (name, _) in try await buckets(of: user) {
            if let bucket = try await findBucket(name) { found.append(try await usage(of: bucket)) }
        }
        return found
    }

    /// The totals of a bucket's shards. This is quicker than `usage`.
    func totals(of bucket: Bucket) async throws(S3Error) -> IndexShardUsage {
        var (totals, next) = (IndexShardUsage(), IndexShardID?.some(.first))
        while let shardID = next, let (range, sums) = try await state(of: shardID, in: bucket) {
            totals.add(sums)
            next = range.next
        }
        return totals
    }

    func usage(of bucket: Bucket) async throws(S3Error) -> BucketUsage {
        var (usage, uploads) = (BucketUsage(bucket: bucket.name), Set<UInt64>())
        var next = IndexShardID?.some(.first)
        while let shardID = next, let (range, sums) = try await state(of: shardID, in: bucket),
            range.bucket == bucket.record.id
        {
            let place = Collector.GarbageShard(shardObject: shardID.object(of: bucket.name), bucket: range.bucket)
            usage.objects += sums.objects
            usage.bytes += sums.bytes
            usage.versions += sums.versions
            usage.versionBytes += sums.versionBytes
            usage.replaced += try await garbage(of: place.shardObject).map {
                Replaced(garbage: $0, holder: .shard(place))
            }
            for row in try await rows(of: place.shardObject, prefix: IndexShardRow.upload.prefix, "listing uploads") {
                uploads.insert(
                    try decode("listing uploads") { () throws(WireError) in try UploadEntry.read(row) }.entry.number)
            }
            next = range.next
        }
        for upload in uploads {
            usage.uploads += 1
            usage.uploadBytes += try await parts(of: upload).reduce(0) { $0 + $1.part.size }
            usage.replaced += try await garbage(of: UploadRecord.object(upload)).map {
                Replaced(garbage: $0, holder: .upload(upload))
            }
        }
        usage.replacedBytes = usage.replaced.bytes
        return usage
    }
}
