import DequeModule
import FileFormat
import Glibc
import Protocol
import Storage
import Wire

/// The ordered rows of one rank, in the objects of the metadata pool. A state machine without I/O.
///
/// Rows change in memory, in transactions. `commit` appends the changes to a log, one batch at a time. A checkpoint
/// later writes them to the leaves. Opening the store replays the log over the leaves.
///
/// | object | contents |
/// |---|---|
/// | `table.RANK` | the lower bound and the id of each leaf, and the `TableState` |
/// | `leaf.RANK.ID` | rows |
/// | `log.RANK.N` | batches |
package final class RowStore {
    unowned let environment: any StoreEnvironment
    let limits: RowStoreLimits
    package internal(set) var rank = 0
    /// Sorted by their lower bounds. The first begins with the empty key.
    var leaves: [Leaf] = []
    var table = TableState()
    var log = LogState()
    /// The memory use in bytes. One counter covers all loaded rows. The other covers the leaves that have changed since
    /// the last checkpoint began.
    package internal(set) var cachedBytes = 0
    var changedLeafBytes = 0
    var isCheckpointing = false
    private var useCount: UInt64 = 0
    /// The previous values of the rows that the current transaction has changed.
    private var undo: [(leaf: Leaf, key: Bytes, value: Bytes?)] = []
    private var isInTransaction = false
    /// `isLazy` is true inside `withLazyCommit`. `hasAwaitedChange` is true once the transaction has changed a row
    /// outside `withLazyCommit`.
    private var (isLazy, hasAwaitedChange) = (false, false)
    /// The actions that wait for a batch, in order.
    var held: Deque<(batch: UInt64, action: () -> Void)> = []
    var lease = Lease()

    /// The time after which an unreadable leaf is read again.
    private static let retryMilliseconds: UInt64 = 10_000

    package init(environment: any StoreEnvironment, limits: RowStoreLimits) {
        (self.environment, self.limits) = (environment, limits)
    }

    var tableObject: String { "table.\(rank)" }
    func objectName(of leaf: Leaf) -> String { "leaf.\(rank).\(String(leaf.id, radix: 16))" }
    func logObject(_ number: UInt64) -> String { "log.\(rank).\(String(number, radix: 16))" }

    /// Drops the cache, and all actions that wait.
    package func close() {
        for leaf in leaves { leaf.waiting = [] }
        (leaves, held) = ([], [])
    }

    // MARK: Reading

    package func value(of key: Bytes) throws -> Bytes? { try requireLoadedLeaf(index(of: key)).rows.value(of: key) }

    /// Returns up to `limit` rows with `prefix`, beginning at `start`. The result is shorter if the rows end, or if the
    /// next leaf is not in memory. So only an empty result means that there are no more rows.
    package func rows(from start: Bytes, prefix: Bytes, limit: Int) throws -> [KeyValue] {
        var (found, index) = ([KeyValue](), index(of: start))
        var leaf = try requireLoadedLeaf(index)
        while true {
            for row in leaf.rows[leaf.rows.search(start).index...] {
                guard found.count < limit, row.key.starts(with: prefix) else { return found }
                found.append(row)
            }
            index += 1
            guard found.count < limit, index < leaves.count, leaves[index].lower.starts(with: prefix),
                found.isEmpty || leaves[index].isLoaded
            else { return found }
            leaf = try requireLoadedLeaf(index)
        }
    }

    /// Begins to read the leaf of a key, if that is not in memory.
    package func prefetch(_ key: Bytes) {
        let leaf = leaves[index(of: key)]
        if case .absent = leaf.state { load(leaf) }
    }

    func index(of key: Bytes) -> Int {
        var (low, high) = (0, leaves.count - 1)
        while low < high {
            let middle = (low + high + 1) / 2
            if key < leaves[middle].lower { high = middle - 1 } else { low = middle }
        }
        return low
    }

    private func requireLoadedLeaf(_ index: Int) throws -> Leaf {
        let leaf = leaves[index]
        markUsed(leaf)
        switch leaf.state {
        case .loaded: return leaf
        case .unreadable(let since) where environment.nowMilliseconds - since < Self.retryMilliseconds:
            throw FileError(EIO, "the object \(objectName(of: leaf)) cannot be read")
        case .absent, .unreadable: load(leaf)
        case .loading: break
        }
        throw RowsNotLoaded(leaf: leaf)
    }

    func markUsed(_ leaf: Leaf) {
        useCount += 1
        leaf.lastUse = useCount
    }

    package func whenLoaded(_ missing: RowsNotLoaded, _ action: @escaping () -> Void) {
        missing.leaf.waiting.append(action)
    }

    func load(_ leaf: Leaf) {
        precondition(!leaf.isLoaded && leaf.changed.isEmpty, "loading leaf \(leaf.id) would overwrite its rows")
        leaf.state = .loading
        readRows(of: objectName(of: leaf)) { [self] errno, rows in
            if errno == 0 {
                leaf.fill(rows)
                cachedBytes += leaf.size
                markUsed(leaf)
            } else {
                leaf.state = .unreadable(since: environment.nowMilliseconds)
            }
            let actions = leaf.waiting
            leaf.waiting = []
            for action in actions { action() }
        }
    }

    /// Reads all omap entries of an object.
    func readRows(of object: String, after earlier: [KeyValue] = [], then done: @escaping (Int32, [KeyValue]) -> Void) {
        let step = ObjectOperation.listOmap(
            after: earlier.last?.key ?? .empty, prefix: .empty, limit: OperationLimits.listing)
        environment.perform([step], onMetadata: object) { [self] errno, outputs in
            guard errno == 0, let output = outputs.first else { return done(errno == 0 ? EIO : errno, []) }
            var reader = ByteReader(output.compacted())
            guard let page = try? reader.readArray(atMost: .max, { r throws(WireError) in try KeyValue(from: &r) }),
                let hasMore = try? reader.readBool()
            else { return done(EIO, []) }
            if hasMore, !page.isEmpty {
                readRows(of: object, after: earlier + page, then: done)
            } else {
                done(0, earlier + page)
            }
        }
    }

    /// Evicts the least recently used leaves if the cache is too large.
    func trimCache() {
        precondition(
            !isInTransaction && cachedBytes >= 0, "the cache is trimmed in a transaction, or has \(cachedBytes) bytes")
        guard cachedBytes > limits.cacheBytes else { return }
        let candidates = leaves.filter(\.isEvictable).sorted { $0.lastUse < $1.lastUse }
        for leaf in candidates.dropLast(limits.minimumLeaves) where cachedBytes > limits.cacheBytes / 8 * 7 {
            cachedBytes -= leaf.size
            leaf.evict()
        }
    }

    // MARK: Changing

    /// Changes or removes a row, as a part of the current transaction.
    package func set(_ key: Bytes, to value: Bytes?) throws {
        precondition(isInTransaction, "a row changes outside a transaction")
        let leaf = try requireLoadedLeaf(index(of: key))
        undo.append((leaf, key, replace(key, with: value, in: leaf)))
        if !isLazy { hasAwaitedChange = true }
    }

    /// Makes changes that `whenDurable` does not wait for. It must be harmless to lose them in a crash.
    package func withLazyCommit(_ body: () throws -> Void) rethrows {
        isLazy = true
        defer { isLazy = false }
        try body()
    }

    func replace(_ key: Bytes, with value: Bytes?, in leaf: Leaf) -> Bytes? {
        cachedBytes -= leaf.size
        defer { cachedBytes += leaf.size }
        return leaf.rows.replace(key, with: value)
    }

    /// Runs `body`. If it throws, all its changes are undone. Otherwise they all go into the same batch.
    func transaction<Result>(_ body: () throws -> Result) throws -> Result {
        precondition(!isInTransaction, "a transaction within another")
        isInTransaction = true
        defer {
            (isInTransaction, hasAwaitedChange) = (false, false)
            undo.removeAll(keepingCapacity: true)
        }
        do {
            let result = try body()
            for (leaf, key, previous) in undo {
                markDirty(of: key, in: leaf, existed: previous != nil)
                log.add(key, leaf.rows.value(of: key))
            }
            if hasAwaitedChange { log.awaited = log.sent + 1 }
            return result
        } catch {
            for (leaf, key, previous) in undo.reversed() { _ = replace(key, with: previous, in: leaf) }
            throw error
        }
    }

    func markDirty(of key: Bytes, in leaf: Leaf, existed: Bool) {
        if leaf.changed.isEmpty { changedLeafBytes += leaf.size }
        if leaf.changed[key] == nil { leaf.changed[key] = existed }
    }

    /// Calls `action` once all changes so far are durable, including those of the current transaction. Actions run in
    /// order.
    package func whenDurable(_ action: @escaping () -> Void) {
        held.append((hasAwaitedChange ? log.sent + 1 : log.awaited, action))
    }

    /// True while new changes must wait for the log or a checkpoint. This bounds the time and memory for a replay.
    package var isBackedUp: Bool {
        log.pendingBytes > limits.logBytes / 2 || log.bytes > 4 * limits.logBytes
            || changedLeafBytes > 2 * limits.changedLeafBytes
    }
}
