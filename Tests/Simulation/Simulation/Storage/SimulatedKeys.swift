import KeyValueStore
import Wire

/// An ordered map in memory: sorted keys and a dictionary. Only for small stores, because an insertion moves all later
/// keys.
public struct SortedMap: Sendable {
    private var keys: [Bytes] = []
    private var values: [Bytes: Bytes] = [:]

    public init() {}

    /// Number of keys.
    public var count: Int { keys.count }

    /// The value of a key; nil removes it.
    public subscript(key: Bytes) -> Bytes? {
        get { values[key] }
        set {
            if let newValue {
                if values.updateValue(newValue, forKey: key) == nil { keys.insert(key, at: position(key)) }
            } else if values.removeValue(forKey: key) != nil {
                keys.remove(at: position(key))
            }
        }
    }

    /// The index of the first key that is not before `key`.
    private func position(_ key: Bytes) -> Int {
        var low = 0, high = keys.count
        while low < high {
            let middle = (low + high) / 2
            if keys[middle] < key { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Passes the entries of the range to `body`, in order, until it returns false.
    public func scan(from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool) {
        for key in keys[position(lower)...] {
            guard key < upper, body(key, values[key] ?? .empty) else { return }
        }
    }

    /// Removes the keys of the range.
    public mutating func removeRange(_ lower: Bytes, _ upper: Bytes) {
        guard lower < upper else { return }
        let range = position(lower)..<position(upper)
        for key in keys[range] { values[key] = nil }
        keys.removeSubrange(range)
    }

    mutating func apply(_ batches: [KeyBatch]) {
        for batch in batches {
            batch.forEach { key, value in
                self[Bytes(copying: key)] = value.map { Bytes(copying: $0) }
            } removingRange: { lower, upper in
                removeRange(Bytes(copying: lower), Bytes(copying: upper))
            }
        }
    }
}

/// Ordered keys that lose unflushed commits at a crash, except those before a random point, like RocksDB, which flushes
/// whenever it likes.
public final class SimulatedKeys: KeyValueStore {
    private var current = SortedMap()
    private var stable = SortedMap()
    private var unflushed: [[KeyBatch]] = []
    private var flushing: Int?
    private var isFlushed = false

    /// Flushes complete without keeping anything, to show what a checkpoint would lose without them.
    public var ignoresFlushes = false

    /// Reads that may still succeed before one fails; nil for no failure.
    public var readsUntilFailure: Int?
    /// Flushes that may still succeed before one fails and loses its changes; nil for no failure.
    public var flushesUntilFailure: Int?
    /// Commits that may still succeed before the machine crashes during one; nil for no crash.
    public var writesUntilCrash: Int?
    private var failed: KeyValueError?

    /// Two of three lookups need the disk. They read the state at their beginning, and end with a later `step`.
    public var isCold = false
    private var lookupCount = 0
    private var queuedLookups: [(tag: UInt64, found: KeyLookup.Found)] = []
    private var pendingLookups: [(tag: UInt64, found: KeyLookup.Found)] = []
    private var endedLookups: [(tag: UInt64, found: KeyLookup.Found)] = []

    public init() {}

    /// A copy of this store's newest state.
    func copy() -> SimulatedKeys {
        let other = SimulatedKeys()
        (other.current, other.stable, other.isCold) = (current, current, isCold)
        return other
    }

    private func countRead() throws(KeyValueError) {
        guard let left = readsUntilFailure else { return }
        readsUntilFailure = left > 0 ? left - 1 : nil
        if left == 0 { throw KeyValueError("metadata store: simulated failure of a read") }
    }

    /// The newest value.
    public func value(_ key: Bytes) throws(KeyValueError) -> Bytes? {
        try countRead()
        return current[key]
    }

    /// Reads a range of the newest state.
    public func scan(from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool) throws(KeyValueError) {
        try countRead()
        current.scan(from: lower, to: upper, body)
    }

    /// Answers at once, unless the store `isCold`.
    public func beginLookup(_ lookup: KeyLookup, tag: UInt64) throws(KeyValueError) -> KeyLookup.Found? {
        let found = try find(lookup)
        lookupCount += 1
        guard isCold, lookupCount % 3 != 0 else { return found }
        queuedLookups.append((tag, found))
        return nil
    }

    /// Passes queued lookups to `step`.
    public func submitLookups() {
        pendingLookups += queuedLookups
        queuedLookups = []
    }

    /// Returns the lookups that `step` has completed.
    public func pollLookups(_ body: (UInt64, Result<KeyLookup.Found, KeyValueError>) -> Void) {
        let ended = endedLookups
        endedLookups = []
        for (tag, found) in ended { body(tag, .success(found)) }
    }

    /// Changes the newest state; the change certainly survives when it is `.durable` or flushed.
    public func write(_ batches: [KeyBatch], _ durability: Durability) throws(KeyValueError) {
        if let left = writesUntilCrash {
            guard left > 0 else { throw KeyValueError("simulated crash") }
            writesUntilCrash = left - 1
        }
        commit(batches, durability)
    }

    private func commit(_ batches: [KeyBatch], _ durability: Durability) {
        current.apply(batches)
        unflushed.append(batches)
        if durability == .durable { settle(unflushed.count) }
    }

    /// Writes, and begins a flush, which `step` completes.
    public func beginFlush(of changes: @escaping @Sendable () -> [KeyBatch]) {
        precondition(flushing == nil && !isFlushed && failed == nil, "two flushes at a time")
        if let left = flushesUntilFailure {
            flushesUntilFailure = left > 0 ? left - 1 : nil
            if left == 0 {
                failed = KeyValueError("metadata store: simulated failure of a flush")
                return
            }
        }
        commit(changes(), .atFlush)
        flushing = unflushed.count
    }

    /// The state of the flush in progress.
    public func pollFlush() -> FlushState {
        if let failed {
            self.failed = nil
            return .failed(failed)
        }
        if isFlushed {
            isFlushed = false
            return .done
        }
        return flushing == nil ? .idle : .running
    }

    /// Flushes immediately.
    public func flush() { settle(unflushed.count) }

    /// True while `step` would complete something.
    public var isBusy: Bool { flushing != nil || !pendingLookups.isEmpty }

    /// Completes the flush in progress, and the newest lookup, so that the older ones are outdated. False when there is
    /// neither.
    @discardableResult
    public func step() -> Bool {
        let lookup = pendingLookups.popLast()
        if let lookup { endedLookups.append(lookup) }
        guard let count = flushing else { return lookup != nil }
        flushing = nil
        settle(count)
        isFlushed = true
        return true
    }

    private func settle(_ count: Int, always: Bool = false) {
        guard always || !ignoresFlushes else { return }
        for batches in unflushed.prefix(count) { stable.apply(batches) }
        unflushed.removeFirst(count)
        if let flushing { self.flushing = max(0, flushing - count) }
    }

    /// The machine loses power: all commits after a point that `generator` picks since the last flush are lost.
    public func crash(using generator: inout some RandomNumberGenerator) {
        settle(
            Bool.random(using: &generator) ? 0 : Int.random(in: 0...unflushed.count, using: &generator), always: true)
        unflushed = []
        current = stable
        flushing = nil
        failed = nil
        readsUntilFailure = nil
        flushesUntilFailure = nil
        writesUntilCrash = nil
        isFlushed = false
        (queuedLookups, pendingLookups, endedLookups) = ([], [], [])
    }
}
