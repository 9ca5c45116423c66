import KeyValueStore
import Storage
import Wire

/// The current keys of the store: the metadata store, overlaid with the changes that no checkpoint has written yet.
///
/// A change is visible to all reads from `append` on, whether or not it is committed. Reads block until the metadata
/// store replies. Changes reach the metadata store only through `beginFlush`, one generation at a time.
final class MetadataView<Keys: KeyValueStore> {
    private let keys: Keys
    /// Key changes that the metadata store does not have yet.
    private(set) var changes = KeyGenerations()
    private var blockingReads: UInt64 = 0
    private var scanned: (objects: UInt64, omap: UInt64) = (0, 0)

    init(keys: Keys) { self.keys = keys }

    func addCounters(to counters: inout StoreCounters) {
        counters.blockingReads += blockingReads
        counters.scannedObjectKeys += scanned.objects
        counters.scannedOmapKeys += scanned.omap
    }

    // MARK: - Changes

    /// Adds key changes to the batch. From now on, reads see them.
    func append(_ keys: KeyBatch, to batch: Batch) {
        batch.keyBatches.append(keys)
        batch.keyBytes += keys.bytes.count
        changes.append(keys)
    }

    /// Records that the pending changes include the object's record or units.
    @inline(__always)
    func markChanged(_ object: ObjectID) { changes.markChanged(object) }

    @inline(__always)
    func recordClosedBatch(_ batch: Batch) { changes.recordClosedBatch(batch) }

    @inline(__always)
    func recordCommit(_ batch: Batch) { changes.recordCommit(batch.lsn, end: batch.end) }

    // MARK: - Checkpoints

    /// Ends the active generation, unless it is empty. Its last batch must be closed.
    func endGeneration(committed: JournalPosition) { changes.sealActiveGeneration(committed: committed) }

    /// Adds the checkpoint's own keys to the generation that it writes.
    func addToOldestGeneration(_ keys: KeyBatch) { changes.addToOldestGeneration(keys) }

    /// Starts writing the oldest generation to the metadata store. All of its records must be committed.
    func beginFlush() {
        let (changes, before) = self.changes.beginWriting()
        keys.beginFlush(of: {
            _ = before
            return [changes.inOrder()]
        })
    }

    /// Drops the oldest generation after the metadata store has flushed it.
    func endFlush() { changes.endWriting() }

    // MARK: - Reading keys

    /// The pending change of an object or unit record; nil if the metadata store has the current value.
    func pendingChange(ofRecord key: Bytes) -> KeyChange? { changes.newestChange(ofRecord: key) }

    func value(_ key: Bytes) throws(StoreError) -> Bytes? {
        if let change = changes.newestChange(of: key) { return change.value }
        do throws(KeyValueError) {
            return try keys.value(key)
        } catch {
            throw StoreError(.failed, error.description)
        }
    }

    /// Scans the metadata store, merged with the pending key changes. The range must contain keys of one kind. Pass
    /// `removedSingly` only if none of these keys was deleted by a range removal.
    func scan(
        from lower: Bytes, to upper: Bytes, removedSingly: Bool = false, _ body: (Bytes, Bytes) -> Bool
    ) throws(StoreError) {
        var count: UInt64 = 0
        try scanWithoutCounting(from: lower, to: upper, removedSingly: removedSingly) { key, value in
            count += 1
            return body(key, value)
        }
        switch lower[0] {
        case StoreKeys.objectTag, StoreKeys.indexTag, StoreKeys.changeTag: scanned.objects += count
        case StoreKeys.omapTag: scanned.omap += count
        default: break
        }
    }

    private func scanWithoutCounting(
        from lower: Bytes, to upper: Bytes, removedSingly: Bool = false, _ body: (Bytes, Bytes) -> Bool
    ) throws(StoreError) {
        var newer = MergedChangeCursor(changes.tables(of: lower[0]), from: lower, to: upper)
        var shouldContinue = true
        var from: Bytes? = lower
        while shouldContinue, let start = from, start < upper {
            from = nil
            do throws(KeyValueError) {
                func merge(_ key: Bytes, _ value: Bytes) -> Bool {
                    while shouldContinue, let next = newer.first, next.key < key {
                        newer.removeFirst()
                        if let value = next.value { shouldContinue = body(next.key, value) }
                    }
                    guard shouldContinue else { return false }
                    if let next = newer.first, next.key == key {
                        newer.removeFirst()
                        if let value = next.value { shouldContinue = body(key, value) }
                    } else if let range = newer.removal(of: key) {
                        // There may be many more removed keys: continue after them.
                        from = range.upper
                        return false
                    } else {
                        shouldContinue = body(key, value)
                    }
                    return shouldContinue
                }
                if removedSingly {
                    try keys.scanRemovedSingly(from: start, to: upper, merge)
                } else {
                    try keys.scan(from: start, to: upper, merge)
                }
            } catch {
                throw StoreError(.failed, error.description)
            }
        }
        while shouldContinue, let next = newer.first {
            newer.removeFirst()
            if let value = next.value { shouldContinue = body(next.key, value) }
        }
    }

    func entries(
        from lower: Bytes, to upper: Bytes, prefix: Int, limit: Int, bytes: Int = .max
    ) throws(StoreError) -> [KeyValue] {
        var result: [KeyValue] = []
        var size = 0
        let objectKeys = scanned.objects
        guard limit > 0, lower < upper else { return [] }
        // Only the store's own jobs read objects this way. They run at any time, so their keys do not count.
        defer { scanned.objects = objectKeys }
        try scan(from: lower, to: upper) { key, value in
            result.append(KeyValue(key[prefix..<key.count], value))
            size += key.count - prefix + value.count
            return result.count < limit && size < bytes
        }
        return result
    }

    /// Passes all keys of one kind to `body`, with their values.
    func forEach(_ tag: UInt8, removedSingly: Bool = false, _ body: (Bytes, Bytes) throws(WireError) -> Void)
        throws(StoreError)
    {
        let first = Bytes([tag])
        try forEach(from: first, to: StoreKeys.end(ofPrefix: first), removedSingly: removedSingly) {
            key, value throws(WireError) in
            try body(key, value)
            return true
        }
    }

    /// Like `scan`, for a body that decodes.
    func forEach(
        from lower: Bytes, to upper: Bytes, removedSingly: Bool = false,
        _ body: (Bytes, Bytes) throws(WireError) -> Bool
    ) throws(StoreError) {
        var failure: WireError?
        try scan(from: lower, to: upper, removedSingly: removedSingly) { key, value in
            do throws(WireError) {
                return try body(key, value)
            } catch {
                failure = error
                return false
            }
        }
        if let failure { throw StoreError(.failed, "metadata store: \(failure)") }
    }

    /// Passes every unit of every object to `body`, with the object's number and the unit's index.
    func forEachUnit(_ body: (UnitRecord, UInt64, Int) throws(WireError) -> Void) throws(StoreError) {
        try forEach(StoreKeys.unitTag) { key, value throws(WireError) in
            try body(UnitRecord(value), StoreKeys.objectNumber(key), StoreKeys.unitIndex(key))
        }
        guard try value(StoreKeys.counted) != nil else { return }
        try forEach(StoreKeys.objectTag) { key, stored throws(WireError) in
            let record = try ObjectRecord(stored)
            for slot in record.usedSlots {
                let shared = try? value(StoreKeys.sharedRecord(key, slot))
                try body(UnitRecord(shared: shared, in: slot, for: record.number), record.number, slot.index)
            }
        }
    }

    /// The bytes of the keys in a range and of their values, with `overhead` for each. Counting stops after `limit`.
    func bytes(from lower: Bytes, to upper: Bytes, overhead: Int = 0, limit: Int = .max) throws(StoreError) -> Int64 {
        var bytes = 0
        guard lower < upper else { return 0 }
        try scan(from: lower, to: upper) { key, value in
            bytes += key.count + value.count + overhead
            return bytes <= limit
        }
        return Int64(bytes)
    }

    /// Whether the metadata store has many keys in the range, ignoring pending changes. If so, the pending changes need
    /// not be sorted, for example when PGs trim their logs.
    func hasManyStoredKeys(from lower: Bytes, to upper: Bytes) throws(StoreError) -> Bool {
        var count = 0
        if lower[0] == StoreKeys.pgTag { blockingReads += 1 }
        do throws(KeyValueError) {
            try keys.scan(from: lower, to: upper) { _, _ in
                count += 1
                return count <= StoreLimits.keysRemovedSingly
            }
        } catch {
            throw StoreError(.failed, error.description)
        }
        return count > StoreLimits.keysRemovedSingly
    }

    // MARK: - Listing

    func list(_ query: ObjectQuery) throws(StoreError) -> ObjectPage {
        let (lower, end) = bounds(query.range, after: query.after)
        guard query.limit > 0, lower < end else { return ObjectPage() }
        var (page, examined) = (ObjectPage(), 0)
        let wanted = StoreKeys.escaped(query.prefix)
        try forEach(from: lower, to: end) { key, _ throws(WireError) in
            examined += 1
            if StoreKeys.hasName(key, beginningWith: wanted) { page.objects.append(try StoreKeys.objectID(key)) }
            if examined == query.limit { page.last = try StoreKeys.objectID(key) }
            return page.last == nil
        }
        return page
    }

    func count(_ range: ObjectRange, after: ObjectID? = nil, limit: Int) throws(StoreError) -> ObjectCount {
        let (lower, end) = bounds(range, after: after)
        var result = ObjectCount()
        var last = Bytes.empty
        var failure: WireError?
        try scan(from: lower, to: end) { key, value in
            do throws(WireError) {
                result.bytes &+= try ObjectRecord.size(in: value)
            } catch {
                failure = error
            }
            result.objects += 1
            last = key
            return result.objects < limit && failure == nil
        }
        do throws(WireError) {
            if let failure { throw failure }
            if result.objects == limit { result.last = try StoreKeys.objectID(last) }
        } catch {
            throw StoreError(.failed, "metadata store: \(error)")
        }
        return result
    }

    private func bounds(_ range: ObjectRange, after: ObjectID?) -> (lower: Bytes, end: Bytes) {
        let (first, end) = StoreKeys.bounds(range)
        guard let after else { return (first, end) }
        // The next possible key: the key of `after` with a zero byte appended.
        return (max(first, Bytes(StoreKeys.object(after).array + [0])), end)
    }

    func poolsWithShards() throws(StoreError) -> [PoolID] {
        var pools: [PoolID] = []
        var lower = StoreKeys.bounds(ObjectRange(pool: PoolID(0).shardPool, seed: 0, bits: 0)).0
        let end = StoreKeys.end(ofPrefix: Bytes([StoreKeys.objectTag]))
        while true {
            var first: Bytes?
            try scan(from: lower, to: end) { key, _ in
                first = key
                return false
            }
            guard let first else { return pools }
            let stored: PoolID
            do throws(WireError) { stored = try StoreKeys.objectID(first).pool } catch {
                throw StoreError(.failed, "metadata store: \(error)")
            }
            if let pool = stored.poolOfShards { pools.append(pool) }
            lower = StoreKeys.bounds(ObjectRange(pool: stored, seed: 0, bits: 0)).1
        }
    }

    func listPGs() throws(StoreError) -> [PGID] {
        let all = Bytes([StoreKeys.pgTag])
        let end = StoreKeys.end(ofPrefix: all)
        var from = all
        var result: [PGID] = []
        while true {
            var found: Bytes?
            try scan(from: from, to: end) { key, _ in
                found = key
                return false
            }
            guard let found else { return result }
            do throws(WireError) {
                let pg = try StoreKeys.pgID(found)
                result.append(pg)
                from = StoreKeys.end(ofPrefix: StoreKeys.group(pg, .empty))
            } catch {
                throw StoreError(.failed, "metadata store: \(error)")
            }
        }
    }

    /// The versions of an object, oldest first.
    func listVersions(of id: ObjectID) throws(StoreError) -> [ObjectID] {
        let (lower, upper) = (StoreKeys.object(id.at(SnapID(0))), StoreKeys.object(id.at(SnapID(.max))))
        let found = try entries(from: lower, to: Bytes(upper.array + [0]), prefix: lower.count - 8, limit: .max)
        return found.map { entry in id.at(SnapID(entry.key.array.reduce(0) { $0 << 8 | UInt64($1) })) }
    }
}
