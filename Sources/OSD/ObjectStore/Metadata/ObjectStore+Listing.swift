import Storage
import Wire

/// The result of an object listing.
public struct ObjectListing: Sendable {
    /// The objects found, in the order of the range.
    public var objects: [ObjectID] = []
    /// The last object examined, to continue after it; nil when the range is done.
    public var last: ObjectID?
}

/// Which objects exist, and where they hold data. These calls are synchronous, like all metadata reads.
///
/// The objects of a PG are one range in the order of their bit-reversed hashes. When a PG is split, it keeps the first
/// half of its range, and its child gets the other. A merge is the reverse. No object's key changes, and one
/// transaction moves the PGs' own keys, by setting and removing them.
extension ObjectStore {
    /// Up to `limit` objects of the range in their order, those after `after`.
    public func list(_ range: ObjectRange, after: ObjectID? = nil, limit: Int) throws(StoreError) -> [ObjectID] {
        try list(range, prefix: .empty, after: after, limit: limit, examining: .max).objects
    }

    /// Up to `limit` objects of the range whose names begin with `prefix`, in the order of the range, after `after`.
    /// Examines at most `examining` objects, since those with the prefix may be anywhere in the range. The listing says
    /// where to continue.
    public func list(
        _ range: ObjectRange, prefix: Bytes, after: ObjectID? = nil, limit: Int, examining: Int
    ) throws(StoreError) -> ObjectListing {
        try metadata.list(range, prefix: prefix, after: after, limit: limit, examining: examining)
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
