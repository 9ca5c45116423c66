import Storage
import Wire

/// The result of an object listing.
public struct ObjectListing: Sendable {
    /// The objects found, in the order of the range.
    public var objects: [ObjectID] = []
    /// The last object examined, to continue after it; nil when the range is done.
    public var last: ObjectID?
}

/// Which objects exist, and where they hold data. Answered at once, like all reads except those of data.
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
        let (lower, end) = bounds(range, after: after)
        var found: [Bytes] = []
        var last: Bytes?
        var examined = 0
        let wanted = StoreKeys.escaped(prefix)
        if limit > 0, examining > 0, lower < end {
            try scan(from: lower, to: end) { key, _ in
                examined += 1
                last = key
                if StoreKeys.hasName(key, beginningWith: wanted) { found.append(key) }
                return found.count < limit && examined < examining
            }
        }
        let isCutShort = found.count == limit || examined == examining
        var result = ObjectListing()
        do throws(WireError) {
            result.objects.reserveCapacity(found.count)
            for key in found { result.objects.append(try StoreKeys.objectID(key)) }
            if isCutShort {
                result.last = try last.map { key throws(WireError) in try StoreKeys.objectID(key) } ?? after
            }
        } catch {
            throw StoreError(.failed, "metadata store: \(error)")
        }
        return result
    }

    /// The pools of which the store has shards, in order.
    package func poolsWithShards() throws(StoreError) -> [PoolID] {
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

    private func bounds(_ range: ObjectRange, after: ObjectID?) -> (lower: Bytes, end: Bytes) {
        let (first, end) = StoreKeys.bounds(range)
        guard let after else { return (first, end) }
        // The next possible key: the key of `after` with a zero byte appended.
        return (max(first, Bytes(StoreKeys.object(after).array + [0])), end)
    }

    /// Counts up to `limit` objects of the range, those after `after`. Keeps none of them in memory.
    public func count(_ range: ObjectRange, after: ObjectID? = nil, limit: Int) throws(StoreError) -> ObjectCount {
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

    /// The parts of `offset ..< offset + length` of the object that hold data, in order. Between any two of them there
    /// is a hole, and everything outside them reads as zeros. They end at the object's end at the latest. Otherwise
    /// they begin and end at blocks of 4 KiB, or at the ends of the requested range. Empty when there is no object.
    public func extents(
        _ object: ObjectID, offset: UInt64 = 0, length: UInt64 = StorageLimits.objectSize
    ) throws(StoreError) -> [Range<UInt64>] {
        let object = try cached(object, offset: offset, length: length)
        guard let size = object.record?.size, offset < size, length > 0 else { return [] }
        let end = length < size - offset ? offset + length : size
        let unitSize = UInt64(StoreLimits.unitSize), blockSize = UInt64(StoreLimits.blockSize)
        var result: [Range<UInt64>] = []
        let first = Int(offset / unitSize)
        for index in first..<max(first, min(object.unitCount, Int((end + unitSize - 1) / unitSize))) {
            guard let unit = object.unit(index) else { continue }
            for block in 0..<StoreLimits.blocksPerUnit where unit.has(block) {
                let start = UInt64(index) * unitSize + UInt64(block) * blockSize
                guard start < end, start + blockSize > offset else { continue }
                let part = max(start, offset)..<min(start + blockSize, end)
                if let before = result.last, before.upperBound == part.lowerBound {
                    result[result.count - 1] = before.lowerBound..<part.upperBound
                } else {
                    result.append(part)
                }
            }
        }
        return result
    }
}
