import Glibc
import KeyValueStore
import ObjectStore
import Storage
import StoreCheck
import Wire

/// The totals of an export or import.
public struct TransferSummary: Hashable, Sendable, Codable {
    /// Placement groups.
    public var groups: UInt64 = 0
    /// Objects, clones of snapshots included.
    public var objects: UInt64 = 0
    /// Bytes of objects' data, without holes, and without what is taken from another version.
    public var dataBytes: UInt64 = 0
    /// Omap keys and PG keys.
    public var keys: UInt64 = 0
    /// Shards of erasure-coded pools.
    public var shards: UInt64 = 0
}

extension StoreDirectory {
    /// Writes placement groups of the store, all or `only` one, as an `ExportStream`; `write` gets the bytes in order.
    /// Reads and verifies every block, and throws at the first checksum error, because a corrupt copy is useless.
    ///
    /// Replays the journal and changes nothing else. Throws `notFound` when the store has neither a copy nor shards
    /// of the PG.
    public func export(
        only: PGID?, progress: (UInt64) -> Void = { _ in }, to write: @escaping (Bytes) throws(StoreError) -> Void
    ) throws(StoreError) -> TransferSummary {
        let store = try openStore()
        let pgs = try store.groups()
        let shards = try Self.shardRanges(of: only, in: store)
        if let only, !pgs.contains(only), shards.isEmpty {
            throw StoreError(.notFound, "the store in \(path) has no group \(only)")
        }
        let hasDeltas = try store.rememberedLevel().supports(.deltaTransfers)
        var export = PGExport(
            owner: OfflineStoreDriver(store: store), ownership: PGOwnership(pgs), hasDeltas: hasDeltas,
            writer: try ExportStream.Writer(
                from: store.identity, hasShards: !shards.isEmpty, hasDeltas: hasDeltas, write))
        for range in shards { try export.write(shards: range) }
        for pg in pgs where only == nil || pg == only { try export.write(pg, progress) }
        return try export.finish()
    }

    /// The object ranges to scan for the shards of one PG, or of all PGs. A PG's range is recorded only with its
    /// replicas. If the store has no replica, the widest range that the PG's seed allows is used.
    private static func shardRanges(of pg: PGID?, in store: DiskStore) throws(StoreError) -> [ObjectRange] {
        guard let pg else {
            return try store.poolsWithShards().map { ObjectRange(pool: $0, seed: 0, bits: 0).shards }
        }
        let range = try store.recordedRange(of: pg) ?? PGOwnership.range(of: pg)
        return try store.list(range.shards, limit: 1).isEmpty ? [] : [range.shards]
    }

    /// Puts the PGs of an `ExportStream` into the store. `open` begins to read the stream, and is called twice:
    /// nothing is written before the whole stream was read and verified, and is known to fit.
    ///
    /// Throws when the stream is truncated, damaged, of a newer version or of another cluster. Also throws when the
    /// store already has one of its PGs, or another PG that covers some of its objects (`exists`), or not enough
    /// space. A PG appears in one step, with its last transaction. An import that was cut off leaves objects that
    /// belong to no PG; the next import of that PG replaces them. Each shard appears in one step, too.
    public func importPGs(
        progress: (UInt64) -> Void = { _ in },
        from open: () throws(StoreError) -> (Int) throws(StoreError) -> Bytes
    ) throws(StoreError) -> TransferSummary {
        // Check first that there is a store. Nothing in it may change, not even its journal, until the whole stream has
        // been read.
        let identity = try identity()
        var check = ImportCheck(identity: identity, path: path)
        try check.scanStream(try ExportStream.Reader(try open()))
        let store = try openStore()
        try check.requireCompatible(with: store, path)
        var pgImport = PGImport(owner: OfflineStoreDriver(store: store))
        return try pgImport.run(try ExportStream.Reader(try open()), progress)
    }
}

extension DiskStore {
    /// The object range of a PG in the store; nil if none is recorded.
    func recordedRange(of pg: PGID) throws(StoreError) -> ObjectRange? {
        guard let value = try pgValue(pg, ObjectRange.groupKey) else { return nil }
        return try ImportCheck.decodeRange(of: pg, value)
    }
}

/// Drives a store that has no other work, and waits for each of its requests.
struct OfflineStoreDriver {
    let store: DiskStore
    /// Transactions in flight at a time.
    private static let depth: UInt64 = 32
    private var submitted: UInt64 = 0
    private var committed: UInt64 = 0

    init(store: DiskStore) { self.store = store }

    private mutating func waitForCompletions(_ body: (Completion) -> Void = { _ in }) throws(StoreError) {
        var failure: StoreError?
        func drain() {
            store.drainCompletions { completion in
                switch completion {
                case .committed: committed += 1
                case .failed(let error): failure = error
                case .read, .loaded: break
                }
                body(completion)
            }
        }
        var descriptor = pollfd(fd: store.eventDescriptor, events: Int16(POLLIN), revents: 0)
        if Glibc.poll(&descriptor, 1, 1000) == 1 {
            var value: UInt64 = 0
            _ = Glibc.read(store.eventDescriptor, &value, 8)
        }
        store.poll()
        drain()
        if let failure { throw failure }
    }

    mutating func submit(_ transaction: Transaction) throws(StoreError) {
        submitted += 1
        store.submit(transaction, token: submitted)
        store.endOfTurn()
        while submitted - committed > Self.depth { try waitForCompletions() }
    }

    /// Waits until everything is durable and a checkpoint has covered it.
    mutating func commitAndCheckpoint() throws(StoreError) {
        while committed < submitted { try waitForCompletions() }
        store.requestCheckpoint()
        store.endOfTurn()
        while store.isCheckpointing { try waitForCompletions() }
    }

    mutating func read(_ object: ObjectID, _ offset: UInt64, _ length: Int) throws(StoreError) -> Bytes {
        var result: Result<Bytes, StoreError>?
        store.read(object, offset: offset, length: length, token: 0)
        store.endOfTurn()
        func keepResult(_ completion: Completion) {
            if case .read(_, let found) = completion { result = found }
        }
        store.drainCompletions(keepResult)
        while result == nil { try waitForCompletions(keepResult) }
        switch result {
        case .success(let bytes): return bytes
        case .failure(let error): throw error
        case nil: preconditionFailure("a read of \(object) ended without a result")
        }
    }
}
