import S3Format
import Synchronization
import Wire

/// Caches the known index shards of buckets.
final class IndexShardMaps: Sendable {
    private let maps = Mutex<[UniqueID: IndexShardMap]>([:])

    /// The shard that probably holds a name.
    func shardID(of name: Bytes, in bucket: UniqueID) -> IndexShardID {
        maps.withLock { $0[bucket]?.shardID(of: name) } ?? .first
    }

    /// Records that a shard begins at `start`.
    func record(_ shardID: IndexShardID, from start: Bytes, in bucket: UniqueID) {
        guard shardID != .first else { return }
        maps.withLock { maps in
            if maps.count >= S3Limits.maxCachedRecords || maps[bucket]?.count ?? 0 >= S3Limits.cachedShards {
                maps = [:]
            }
            maps[bucket, default: IndexShardMap()].record(shardID, from: start)
        }
    }

    /// Forgets a shard that no longer exists.
    func forget(_ shardID: IndexShardID, in bucket: UniqueID) { maps.withLock { $0[bucket]?.forget(shardID) } }

    func forget(_ bucket: UniqueID) { maps.withLock { $0[bucket] = nil } }
}

/// The shards of one bucket, sorted by first name. Every request searches them, and there may be thousands.
private struct IndexShardMap {
    private var shards: [(start: Bytes, shardID: IndexShardID)] = []

    var count: Int { shards.count }

    /// The number of shards that begin at or before `name`.
    private func count(upTo name: Bytes) -> Int {
        var (low, high) = (0, shards.count)
        while low < high {
            let middle = (low + high) / 2
            if shards[middle].start <= name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    func shardID(of name: Bytes) -> IndexShardID {
        let count = count(upTo: name)
        return count == 0 ? .first : shards[count - 1].shardID
    }

    mutating func record(_ shardID: IndexShardID, from start: Bytes) {
        let count = count(upTo: start)
        if count > 0, shards[count - 1].start == start {
            shards[count - 1].shardID = shardID
        } else {
            shards.insert((start, shardID), at: count)
        }
    }

    mutating func forget(_ shardID: IndexShardID) { shards.removeAll { $0.shardID == shardID } }
}
