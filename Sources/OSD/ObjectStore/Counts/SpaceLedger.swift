import KeyValueStore
import Storage
import Wire

/// The `SpaceCount`s of a store in format 8. A transaction logs the counts that it changes, so they need no replay.
///
/// Objects are counted in buckets, by the first 16 bits of their reversed hashes. Every PG consists of whole buckets, so
/// splits and merges change nothing here. All versions of an object are in one bucket.
///
/// The data of earlier formats is counted in the order of the objects. Changes after `lastCounted` are ignored.
package final class SpaceLedger {
    package struct Bucket: Hashable, Comparable {
        package let pool: PoolID
        fileprivate let number: UInt16

        package init(of object: ObjectID) { (pool, number) = (object.pool, UInt16(object.reversedHash >> 16)) }

        fileprivate init(pool: PoolID, number: UInt16) { (self.pool, self.number) = (pool, number) }

        /// `Dictionary` calls this.
        package func _rawHashValue(seed: Int) -> Int {
            (UInt64(bitPattern: pool.rawValue) << 16 | UInt64(number)).quickHash(seed: seed)
        }

        package static func < (left: Bucket, right: Bucket) -> Bool {
            (left.pool, left.number) < (right.pool, right.number)
        }
    }

    /// The counts that are not zero.
    package private(set) var buckets: [Bucket: SpaceCount] = [:]
    /// The sums of 256 buckets each, under the first of them.
    private var pages: [Bucket: SpaceCount] = [:]
    /// The sums that are not zero. Shards have a pool number of their own.
    private(set) var pools: [PoolID: SpaceCount] = [:]
    private var changed: [Bucket] = []
    /// The last version of the last object that is counted, until all are.
    private(set) var lastCounted: ObjectID?
    private(set) var isComplete = false

    package init() {}

    /// Whether the object is counted.
    @inline(__always)
    package func covers(_ object: ObjectID) -> Bool { isComplete || lastCounted.map { object <= $0 } == true }

    /// The count of a range that consists of whole buckets.
    func count(in range: ObjectRange) -> SpaceCount {
        precondition(range.bits <= 16, "a range of \(range.bits) bits is smaller than a bucket")
        let (sums, step) = range.bits <= 8 ? (pages, 256) : (buckets, 1)
        var sum = SpaceCount()
        for number in stride(from: range.firstReversedHash >> 16, through: range.lastReversedHash >> 16, by: step) {
            if let count = sums[Bucket(pool: range.pool, number: UInt16(number))] { sum.add(count) }
        }
        return sum
    }

    // MARK: Changes

    /// Records a change of an object. The transaction must end with `putChanges`.
    @inline(__always)
    package func add(_ change: SpaceCount, for object: ObjectID) {
        guard !change.isZero, covers(object) else { return }
        let bucket = Bucket(of: object)
        add(change, to: bucket)
        if changed.last != bucket { changed.append(bucket) }
    }

    private func add(_ change: SpaceCount, to bucket: Bucket) {
        buckets.add(change, at: bucket)
        pages.add(change, at: Bucket(pool: bucket.pool, number: bucket.number & 0xff00))
        pools.add(change, at: bucket.pool)
    }

    /// Covers the objects up to this one and all its versions, or with nil all objects. The caller then adds their counts.
    func advance(through object: ObjectID?, _ writer: inout KeyBatchWriter) {
        (lastCounted, isComplete) = (object?.at(SnapID(.max)), object == nil)
        writer.put(StoreKeys.counted, lastCounted.map(StoreKeys.object) ?? .empty)
    }

    @inline(__always)
    func putChanges(_ writer: inout KeyBatchWriter) { if !changed.isEmpty { putChangedBuckets(&writer) } }

    private func putChangedBuckets(_ writer: inout KeyBatchWriter) {
        while let bucket = changed.popLast() {
            func writeKey(into writer: inout ByteWriter) {
                writer.writeU8(StoreKeys.countTag)
                writer.writeU64(UInt64(bitPattern: bucket.pool.rawValue).byteSwapped)
                writer.writeU16(bucket.number.byteSwapped)
            }
            if let count = buckets[bucket] {
                writer.put(key: writeKey, value: { count.encode(into: &$0) })
            } else {
                writer.remove(.encoding(capacity: 11) { writeKey(into: &$0) })
            }
        }
    }

    // MARK: Startup

    /// Takes a key of the kinds `countTag` and `countedTag`.
    package func load(key: Bytes, value: Bytes) throws(WireError) {
        var reader = ByteReader(key)
        guard try reader.readU8() == StoreKeys.countTag else {
            return (lastCounted, isComplete) = (value.isEmpty ? nil : try StoreKeys.objectID(value), value.isEmpty)
        }
        let pool = PoolID(Int64(bitPattern: try reader.readU64().byteSwapped))
        add(try SpaceCount(decoding: value), to: Bucket(pool: pool, number: try reader.readU16().byteSwapped))
    }
}

extension Dictionary where Value == SpaceCount {
    /// A count that becomes zero is removed.
    fileprivate mutating func add(_ change: SpaceCount, at key: Key) {
        guard let index = index(forKey: key) else { return self[key] = change.isZero ? nil : change }
        values[index].add(change)
        if values[index].isZero { remove(at: index) }
    }
}
