/// The limits of the S3 service. Most are visible to clients.
public enum S3Limits {
    /// The maximum length of an object key, in bytes.
    static let maxKeyBytes = 1024
    /// The allowed length of a bucket name, in bytes.
    static let bucketNameLengths = 3...63
    /// The maximum number of buckets per user.
    static let maxBucketsPerUser = 1000
    /// The allowed page sizes of a bucket listing.
    static let bucketPageSizes = 1...10_000
    /// The maximum size of an object's user metadata in bytes, including the names.
    static let maxMetadataBytes = 8 << 10
    /// The maximum size of all headers stored with an object, in bytes.
    static let maxStoredHeaderBytes = 32 << 10
    /// Content up to this size is hashed on the connection's thread.
    static let maxBytesHashedInline: UInt64 = 1 << 20
    /// The sizes of the two shares of `MemoryBudget`, in bytes.
    package static let memoryOfClients = 352 << 20
    package static let memoryOfBuffers = 224 << 20
    /// How long a request with a large XML document waits for memory.
    static let memoryTimeout: Duration = .seconds(10)
    /// The size of the buffer that every request has, in bytes.
    package static let smallBuffer = 32 << 10
    /// The estimated size of one item in a listing, in bytes.
    static let bytesPerListedKey = 512
    /// How long the cluster may take to answer a health check.
    static let healthTimeout: Duration = .seconds(2)
    /// The minimum number of bytes that a gateway stores between two searches for replaced data.
    static let storedBetweenReclaims: UInt64 = 8 << 20
    /// The maximum number of names in a listing, and in a multi-object delete.
    static let maxKeysPerRequest = 1000
    /// The number of index entries in the first read after a common prefix.
    static let keysReadAfterCommonPrefix = 32
    /// The maximum size of an object uploaded in one request, in bytes.
    static let maxPutBytes: UInt64 = 5 << 30
    /// The minimum size of each part of an upload except the last.
    static let minPartBytes: UInt64 = 5 << 20
    /// The maximum size of a request's XML document, in bytes. The longest one lists 10,000 parts with their checksums.
    static let maxDocumentBytes = 4 << 20
    /// The maximum size of a chunk header, and of the trailers, in bytes.
    static let maxChunkHeaderBytes = 1024
    static let maxTrailerBytes = 4096
    /// The maximum clock skew between a client and a gateway, in seconds.
    static let clockSkew: Int64 = 900
    /// The maximum lifetime of a presigned URL, in seconds.
    static let presignedLifetime: Int64 = 7 * 24 * 3600
    /// Log2 of the size of the pieces into which content is split.
    static let pieceOrder: UInt8 = 23
    /// Log2 of the piece size in a bucket's own data pool, where each piece is written in one request.
    static let wholePieceOrder: UInt8 = 22
    /// Milliseconds by which a stored time may lie in the future. A later time comes from a wrong clock.
    static let clockTolerance: UInt64 = 60_000
    /// How often a gateway checks itself.
    static let checkPeriod: Duration = .seconds(5)
    /// The pause after a search for objects under a missing master key, as a multiple of the search's duration.
    static let keySearchPauseFactor: UInt64 = 20
    /// The maximum number of buckets with invalid rules that a gateway reports.
    static let reportedBuckets = 50
    /// The minimum size of content in a bucket's own data pool. Smaller content stays in `s3.data`.
    static let minBytesInDataPool: UInt64 = 256 << 10
    /// The longest retention, in milliseconds.
    static let maxRetention: UInt64 = 36_525 * 86_400_000
    /// Attempts to add a version while other gateways add newer ones.
    static let stampAttempts = 64
    /// Concurrent removals of versions, for a request and for lifecycle rules.
    static let deletesInFlight = 64
    static let expiriesInFlight = 16
    /// The maximum size of a form's fields before its file, in bytes.
    static let maxFormBytes = 64 << 10
    /// The maximum number of segments of a large object, and the depth to which manifests may list manifests.
    static let maxSegments = 10_000
    static let maxManifestDepth = 10
    /// The maximum size of a large object, in bytes.
    static let maxJoinedBytes: UInt64 = 1 << 48
    /// The maximum number of bytes that one RADOS request reads or writes.
    static let transferBytes = 1 << 20
    /// Concurrent requests to the cluster for one transfer.
    static let transfersInFlight = 4
    /// Reads that may run ahead of the client.
    static let readsAhead = 3
    /// The length of the removal queue. Further garbage is left to the sweep.
    static let maxQueuedGarbage = 100_000
    /// The maximum number of changes in one request to an index shard, and their approximate size in bytes.
    static let changesPerBatch = 256
    static let bytesPerBatch = 1 << 20
    /// Milliseconds after which a gateway instance that does not watch its object counts as dead, and seconds for which
    /// it is then blocklisted.
    static let instanceTimeout: UInt64 = 30_000
    static let instanceBlocklistSeconds: UInt64 = 30 * 24 * 3600
    /// Milliseconds after which a timed-out request that refers to content can no longer take effect.
    static let uncertaintyWindow: UInt64 = 600_000
    /// Milliseconds after which unfinished work counts as abandoned.
    static let strayAge: UInt64 = 24 * 3_600_000
    /// Milliseconds between sweeps, across all gateways.
    static let sweepPeriod: UInt64 = 600_000
    /// Attempts to remove a bucket that appears to be empty.
    static let removalAttempts = 8
    /// Concurrent removals of content.
    static let removalsInFlight = 16
    /// Milliseconds for which users and buckets are cached.
    static let cacheLifetime: UInt64 = 10_000
    /// The maximum number of omap entries, and of their bytes, that one request copies.
    static let entriesPerCopy = 8192
    static let bytesPerCopy = 2 << 20
    /// The maximum number of shards that are visited to find the one for a name.
    static let shardLookups = 10_000
    /// The maximum number of cached index shards.
    static let cachedShards = 100_000
    /// The maximum number of cached access keys and buckets.
    static let maxCachedRecords = 10_000
    /// The maximum number of cached manifests.
    static let cachedManifests = 64
}
