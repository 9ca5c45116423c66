/// The limits of S3, in one place. Clients know most of them.
public enum S3Limits {
    /// Bytes of an object's name.
    static let name = 1024
    /// Bytes of the names of buckets.
    static let bucketName = 3...63
    /// Buckets of one user.
    static let buckets = 1000
    /// Buckets that one answer may be asked for.
    static let listedBuckets = 1...10_000
    /// Bytes that users may say about an object, their names included.
    static let metadata = 8 << 10
    /// Bytes of all headers that are kept with an object.
    static let details = 32 << 10
    /// Bytes of contents up to which digests are computed where the connections are.
    static let digestedHere: UInt64 = 1 << 20
    /// Bytes of the two shares of `MemoryBudget`.
    package static let memoryOfClients = 352 << 20
    package static let memoryOfBuffers = 224 << 20
    /// How long a long document waits for memory.
    static let memoryTimeout: Duration = .seconds(10)
    /// Bytes of the buffer that every request has.
    package static let smallBuffer = 32 << 10
    /// Bytes that a name is expected to take in a list.
    static let listedBytes = 512
    /// How long the cluster may take to answer a health check.
    static let healthTimeout: Duration = .seconds(2)
    /// Bytes that a gateway stores, at least, before it looks for replaced data again.
    static let storedBetweenReclaims: UInt64 = 8 << 20
    /// Names that a list, and a request to remove several, has at most.
    static let listed = 1000
    /// Names that are read first behind a common prefix.
    static let listedBehindPrefix = 32
    /// Bytes of an object that comes in one request.
    static let content: UInt64 = 5 << 30
    /// Bytes of each part of an upload but the last, at least.
    static let part: UInt64 = 5 << 20
    /// Bytes of a document that a request brings: that of 10,000 parts with their checksums is the longest.
    static let document = 4 << 20
    /// Elements within each other in a document, and all of them.
    static let documentDepth = 16
    static let documentElements = 100_000
    /// Bytes of the line before a chunk of a body, and of all that follows the last.
    static let chunkLine = 1024
    static let trailers = 4096
    /// Seconds that the clocks of a client and a gateway may differ.
    static let clockSkew: Int64 = 900
    /// Seconds that a signed address may be good for.
    static let addressLife: Int64 = 7 * 24 * 3600
    /// A content is cut into pieces of two to the power of this.
    static let pieceOrder: UInt8 = 23
    /// Bytes that are written, or read, by one request to the cluster.
    static let transfer = 1 << 20
    /// Requests to the cluster for one content at a time.
    static let transfersInFlight = 4
    /// Parts of a content that are read before the client has taken those before them.
    static let readsAhead = 3
    /// Contents that wait to be removed; more are left to the sweep.
    static let garbageWaiting = 100_000
    /// Changes of a leaf that go in one request, and about how many bytes they have.
    static let changesTogether = 256
    static let changedBytes = 1 << 20
    /// Milliseconds after which a run that its gateway does not watch counts as ended, and seconds for which it is then blocklisted.
    static let runPatience: UInt64 = 30_000
    static let runBlocklisted: UInt64 = 30 * 24 * 3600
    /// Milliseconds after which no request for a content can still be carried out.
    static let doubt: UInt64 = 600_000
    /// Milliseconds after which what was begun and not finished is taken for given up.
    static let strayAge: UInt64 = 24 * 3_600_000
    /// Milliseconds between two sweeps of all gateways together.
    static let sweepPeriod: UInt64 = 600_000
    /// How often a bucket is tried to be removed that seems to be empty.
    static let removalRounds = 8
    /// Contents that are removed at a time.
    static let removalsInFlight = 16
    /// Milliseconds for which what was read of users and buckets is taken for true.
    static let memoryLife: UInt64 = 10_000
    /// Rows that are copied by one request, and their bytes.
    static let copiedRows = 8192
    static let copiedBytes = 2 << 20
    /// Leaves of a bucket that are asked for one that has a name, when nothing is known of it.
    static let leavesAsked = 10_000
    /// Leaves that are remembered.
    static let rememberedLeaves = 100_000
    /// Users' keys and buckets that are remembered.
    static let remembered = 10_000
    /// Objects whose parts are remembered.
    static let rememberedManifests = 64
}
