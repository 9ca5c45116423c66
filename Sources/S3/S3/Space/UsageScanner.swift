import S3Format
import Wire

/// What a bucket stores.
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
    var replaced: [ReplacedContent] = []

    /// Bytes of objects and parts that were replaced or removed, and whose space is not free yet.
    public var replacedBytes: UInt64 = 0

    /// A copy without the list of replaced data, which can be long.
    var summary: BucketUsage {
        var summary = self
        summary.replaced = []
        return summary
    }
}

/// Data that was replaced or removed, and the RADOS object that holds its garbage entry.
struct ReplacedContent: Sendable {
    enum Holder: Hashable, Sendable {
        case shard(ShardAddress)
        case upload(UInt64)
    }

    var garbage: Garbage
    var holder: Holder
}

extension [ReplacedContent] {
    var bytes: UInt64 { reduce(0) { $0 + $1.garbage.size } }
}

/// Adds up what buckets and users have stored. It reads each index shard and each open upload, and caches nothing.
package struct UsageScanner: Sendable {
    private let index: IndexPool
    private let catalog: BucketCatalog
    private let uploadStore: UploadStore
    private let resharder: Resharder

    init(index: IndexPool, catalog: BucketCatalog, uploadStore: UploadStore, resharder: Resharder) {
        self.index = index
        self.catalog = catalog
        self.uploadStore = uploadStore
        self.resharder = resharder
    }

    /// The usage of each of a user's buckets, sorted by name.
    package func usage(of user: Name) async throws(S3Error) -> [BucketUsage] {
        var found: [BucketUsage] = []
        for (name, _) in try await catalog.buckets(of: user) {
            if let bucket = try await catalog.findBucket(name) { found.append(try await usage(of: bucket)) }
        }
        return found
    }

    /// The totals of a bucket's shards. This is quicker than `usage`.
    func totals(of bucket: S3Bucket) async throws(S3Error) -> IndexShardUsage {
        var (totals, next) = (IndexShardUsage(), IndexShardID?.some(.first))
        while let shardID = next, let (range, sums) = try await resharder.readState(of: shardID, in: bucket) {
            totals.add(sums)
            next = range.next
        }
        return totals
    }

    func usage(of bucket: S3Bucket) async throws(S3Error) -> BucketUsage {
        var (usage, uploads) = (BucketUsage(bucket: bucket.name), Set<UInt64>())
        var next = IndexShardID?.some(.first)
        while let shardID = next, let (range, sums) = try await resharder.readState(of: shardID, in: bucket),
            range.bucket == bucket.record.id
        {
            let shard = ShardAddress(shardObject: shardID.object(of: bucket.name), bucket: range.bucket)
            usage.objects += sums.objects
            usage.bytes += sums.bytes
            usage.versions += sums.versions
            usage.versionBytes += sums.versionBytes
            usage.replaced += try await index.garbage(of: shard.shardObject).map {
                ReplacedContent(garbage: $0, holder: .shard(shard))
            }
            for row in try await index.rows(
                of: shard.shardObject, prefix: IndexShardRow.upload.prefix, "listing uploads")
            {
                uploads.insert(
                    try decode("listing uploads") { () throws(WireError) in try UploadEntry.read(row) }.entry.number)
            }
            next = range.next
        }
        for upload in uploads {
            usage.uploads += 1
            usage.uploadBytes += try await uploadStore.parts(of: upload).reduce(0) { $0 + $1.part.size }
            usage.replaced += try await index.garbage(of: UploadRecord.object(upload)).map {
                ReplacedContent(garbage: $0, holder: .upload(upload))
            }
        }
        usage.replacedBytes = usage.replaced.bytes
        return usage
    }
}
