import Wire

/// The savings and the backlog of compression in one pool of one store. Shards count for their pool.
public struct CompressionUsage: Hashable, Sendable, WireRecord {
    /// The plain size of the compressed data. What snapshots share is counted once.
    public var plainBytes: UInt64
    /// The blocks that this data takes.
    public var storedBytes: UInt64
    /// The data that has to be tried or rewritten, even if it is not cold yet. An estimate, which is 0 only at rest.
    public var pendingBytes: UInt64
    /// True while the store lists the pool's existing objects. `pendingBytes` lacks those that it has not reached.
    public var isListing = false
    /// True if writes have often waited for compression to free space in the last seconds.
    public var delaysWrites = false

    public init(plainBytes: UInt64 = 0, storedBytes: UInt64 = 0, pendingBytes: UInt64 = 0) {
        (self.plainBytes, self.storedBytes, self.pendingBytes) = (plainBytes, storedBytes, pendingBytes)
    }

    public var savedBytes: UInt64 { plainBytes - min(storedBytes, plainBytes) }

    /// The sums wrap, because the numbers may come from a peer.
    public mutating func add(_ other: CompressionUsage) {
        plainBytes &+= other.plainBytes
        storedBytes &+= other.storedBytes
        pendingBytes &+= other.pendingBytes
        isListing = isListing || other.isListing
        delaysWrites = delaysWrites || other.delaysWrites
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        plainBytes = try fields.next(\.plainBytes)
        storedBytes = try fields.next(\.storedBytes)
        pendingBytes = try fields.next(\.pendingBytes)
        isListing = try fields.next(\.isListing)
        delaysWrites = try fields.next(\.delaysWrites)
    }
}
