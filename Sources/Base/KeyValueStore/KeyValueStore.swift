import Wire

/// When a commit must be on stable storage.
public enum Durability: Sendable {
    /// Durable before the call returns: the store's write-ahead log is written and synced.
    case durable
    /// Durable after the next `flush`. A crash before that loses all commits after some point, never a part of one.
    case atFlush
}

/// The state of a flush.
public enum FlushState: Sendable, Equatable {
    case idle
    case running
    case done
    case failed(KeyValueError)
}

/// Why the ordered store failed, in one line.
public struct KeyValueError: Error, Hashable, CustomStringConvertible {
    /// The reason, in one line.
    public let description: String

    /// A failure for a reason.
    public init(_ description: String) { self.description = description }
}

/// Reads an ordered map of bytes to bytes. Each call may wait for the disk.
public protocol KeyReader: AnyObject {
    /// The value of `key`, nil when there is none.
    func value(_ key: Bytes) throws(KeyValueError) -> Bytes?

    /// Passes the keys in `lower ..< upper` to `body`, in order, until it returns false. This is not a snapshot, so
    /// `body` must not write.
    func scan(from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool) throws(KeyValueError)

    /// Like `scan`, for a range that no range deletion has ever covered. This can cost half as much.
    func scanRemovedSingly(from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool) throws(KeyValueError)
}

/// An ordered map of bytes to bytes with atomic commits: RocksDB in production, memory under simulation.
///
/// Confined to one thread, except that an implementation may work on a flush and on lookups elsewhere.
public protocol KeyValueStore: KeyReader {
    /// Returns the result of a lookup if that needs no disk. Otherwise queues the lookup, and returns nil.
    func beginLookup(_ lookup: KeyLookup, tag: UInt64) throws(KeyValueError) -> KeyLookup.Found?

    /// Starts the queued lookups.
    func submitLookups()

    /// Passes the completed lookups to `body`, with their tags.
    func pollLookups(_ body: (UInt64, Result<KeyLookup.Found, KeyValueError>) -> Void)

    /// Sets how many bytes of its files the store keeps in memory.
    func setCacheSize(_ bytes: Int)

    /// Applies the batches in order as one atomic commit.
    func write(_ batches: [KeyBatch], _ durability: Durability) throws(KeyValueError)

    /// Begins to write the batches that `changes` returns, as one atomic commit, and to make them and everything
    /// written before durable. Does not wait. One flush at a time; `changes` may be called on another thread.
    func beginFlush(of changes: @escaping @Sendable () -> [KeyBatch])

    /// The state of the last flush. `done` and `failed` are returned once; then it is `idle` again.
    func pollFlush() -> FlushState

    /// Makes everything written so far durable before it returns.
    func flush() throws(KeyValueError)

    /// Sets the size of the space reserve, which the store uses when its file system is full. Reserves as much as fits
    /// now. Returns the shortfall in bytes, for the rest of the reserve and for compactions. The store keeps running
    /// despite a shortfall, but space should be freed soon.
    func holdReserve(_ bytes: Int) -> Int

    /// The size of the store's files at its last flush.
    var storedBytes: Int { get }

    /// Many keys were replaced or removed. The next `beginFlush` frees their space, if that is quick.
    func compactAtNextFlush()
}

extension KeyReader {
    /// The default, for stores in which range deletions do not slow down scans.
    public func scanRemovedSingly(
        from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool
    ) throws(KeyValueError) { try scan(from: lower, to: upper, body) }
}

/// Defaults for in-memory stores.
extension KeyValueStore {
    /// Returns the result at once.
    public func beginLookup(_ lookup: KeyLookup, tag: UInt64) throws(KeyValueError) -> KeyLookup.Found? {
        try find(lookup)
    }

    /// Nothing is ever queued.
    public func submitLookups() {}

    /// Nothing is ever queued.
    public func pollLookups(_ body: (UInt64, Result<KeyLookup.Found, KeyValueError>) -> Void) {}

    /// There is no cache.
    public func setCacheSize(_ bytes: Int) {}

    /// In-memory stores cannot run out of space.
    public func holdReserve(_ bytes: Int) -> Int { 0 }

    /// There are no files.
    public var storedBytes: Int { 0 }

    /// Removed keys take no space.
    public func compactAtNextFlush() {}
}
