import Storage
import Wire

/// Which objects exist, and where they hold data. These calls are synchronous, like all metadata reads.
///
/// The objects of a PG are one range in the order of their bit-reversed hashes. When a PG is split, it keeps the first
/// half of its range, and its child gets the other. A merge is the reverse. No object's key changes, and one
/// transaction moves the PGs' own keys, by setting and removing them.
extension ObjectStore {
    /// Up to `limit` objects of the range in their order, those after `after`.
    public func list(_ range: ObjectRange, after: ObjectID? = nil, limit: Int) throws(StoreError) -> [ObjectID] {
        try metadata.list(ObjectQuery(range, prefix: .empty, after: after, limit: limit)).objects
    }

    /// The next page of a query. It comes from the index if that has the prefix. Otherwise objects with the prefix may be
    /// anywhere in the range, so a page may be empty although more follow.
    public func list(_ query: ObjectQuery) throws(StoreError) -> ObjectPage {
        if let page = try index.list(query) { return page }
        return try metadata.list(query)
    }

    /// Adds an object to the index if its entry is missing or wrong. Returns true in that case.
    package func repairIndex(of id: ObjectID) throws(StoreError) -> Bool {
        let missing = try index.missingKeys(of: workingSet.loadObject(id))
        guard !missing.isEmpty, stopReason == nil else { return false }
        logKeyChanges { _, writer in for entry in missing { writer.put(entry.key, entry.value) } }
        return true
    }

    /// The pools of which the store has shards, in order.
    package func poolsWithShards() throws(StoreError) -> [PoolID] {
        try metadata.poolsWithShards()
    }

    /// Counts up to `limit` objects of the range, those after `after`. Keeps none of them in memory.
    public func count(_ range: ObjectRange, after: ObjectID? = nil, limit: Int) throws(StoreError) -> ObjectCount {
        try metadata.count(range, after: after, limit: limit)
    }

    /// The parts of `offset ..< offset + length` of the object that hold data, in order. Between any two of them there
    /// is a hole, and everything outside them reads as zeros. They end at the object's end at the latest. Otherwise
    /// they begin and end at blocks of 4 KiB, or at the ends of the requested range. Empty when there is no object.
    public func extents(
        _ object: ObjectID, offset: UInt64 = 0, length: UInt64 = StorageLimits.objectSize
    ) throws(StoreError) -> [Range<UInt64>] {
        try workingSet.loadObject(object, offset: offset, length: length).dataRanges(offset: offset, length: length)
    }
}
