import Protocol
import RADOS
import S3Format
import Storage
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
    func note(_ shardID: IndexShardID, from start: Bytes, in bucket: UniqueID) {
        guard shardID != .first else { return }
        maps.withLock { maps in
            if maps.count >= S3Limits.maxCachedRecords || maps[bucket]?.count ?? 0 >= S3Limits.cachedShards {
                maps = [:]
            }
            maps[bucket, default: IndexShardMap()].note(shardID, from: start)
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

    mutating func note(_ shardID: IndexShardID, from start: Bytes) {
        let count = count(upTo: start)
        if count > 0, shards[count - 1].start == start {
            shards[count - 1].shardID = shardID
        } else {
            shards.insert((start, shardID), at: count)
        }
    }

    mutating func forget(_ shardID: IndexShardID) { shards.removeAll { $0.shardID == shardID } }
}

/// Requests to the index shard that holds an object's omap entries.
extension S3Store {
    /// A shard's reply to a read.
    struct ShardAnswer: Sendable {
        var shardID: IndexShardID
        var range: IndexShardRange
        var outputs: [Bytes]
    }

    /// Performs read-only steps on the shard that holds `name`.
    func read(_ steps: [ObjectOperation], at name: Bytes, of bucket: Bucket) async throws(S3Error) -> ShardAnswer {
        let what = "reading bucket \(bucket.name)"
        let steps = [.getAttribute(name: IndexShardRange.attribute)] + steps
        var bucket = bucket
        var shardID = shardMaps.shardID(of: name, in: bucket.record.id)
        var missing: Set<IndexShardID> = []
        for round in 0..<S3Limits.shardLookups {
            guard
                let outputs = try await perform(
                    steps, on: shardID.object(of: bucket.name), unless: [Errno.noEntry, Errno.noData], what)
            else {
                guard shardID != .first else { throw evictRemoved(bucket) }
                missing.insert(shardID)
                shardMaps.forget(shardID, in: bucket.record.id)
                shardID = shardMaps.shardID(of: name, in: bucket.record.id)
                continue
            }
            let range = try decode(what) { () throws(WireError) in try IndexShardRange(decoding: outputs[0]) }
            if range.bucket != bucket.record.id {
                bucket = try await successor(of: bucket)
                shardID = .first
            } else if range.contains(name) {
                shardMaps.note(shardID, from: range.start, in: bucket.record.id)
                return ShardAnswer(shardID: shardID, range: range, outputs: Array(outputs.dropFirst()))
            } else if round == 1 || shardID == .first, let hint = try await hint(for: name, in: bucket),
                hint != shardID,
                !missing.contains(hint)
            {
                // Hints may be stale, so they are used only if neither the cached shard nor the next one holds the
                // name.
                shardID = hint
            } else {
                shardID = name >= range.start ? range.next ?? .first : .first
            }
        }
        throw Self.contentionError
    }

    /// Changes omap entries in the shard that holds `name`. On return, the change is durable on all replicas. Returns
    /// false if the object's entry no longer matches `expected`, or a `VersionChange`. After ServiceUnavailable, the change may still take
    /// effect.
    @discardableResult
    func apply(
        _ changes: [IndexShardChange], at name: Bytes, of bucket: Bucket, expecting expected: ExpectedEntry = .any
    ) async throws(S3Error) -> Bool {
        // A request that has waited too long must not overwrite its client's later changes.
        let began = now()
        let what = "changing bucket \(bucket.name)"
        var bucket = bucket
        for _ in 0..<S3Limits.shardLookups {
            // Batch after a split too. Many changes wait for a split, and sent one by one, the last would time out.
            if case .any = expected, try await applyBatched(changes, at: name, of: bucket, since: began) {
                return true
            }
            let request = IndexShardRequest(bucket: bucket.record.id, now: began.milliseconds, changes: changes)
            var steps = Self.steps(of: request)
            if case .exactly(let value) = expected {
                steps.insert(.compareOmap(key: IndexShardRow.entry.key(name), expected: value), at: 0)
            }
            let shardID = shardMaps.shardID(of: name, in: bucket.record.id)
            let object = shardID.object(of: bucket.name)
            do throws(RADOSError) {
                followUp(try await index.perform(steps, on: object), from: shardID, of: bucket)
                return true
            } catch {
                guard error.isAnswer else { throw S3Error(error, what) }
                switch error.errno {
                case Errno.canceled: return false
                case Errno.noEntry where shardID == .first: throw evictRemoved(bucket)
                case Errno.stale: bucket = try await successor(of: bucket)
                case Errno.range where changes.count > 1:
                    // The changes now belong to several shards.
                    for change in changes { try await apply([change], at: change.name ?? name, of: bucket) }
                    return true
                case Errno.noEntry, Errno.range: _ = try await read([], at: name, of: bucket)
                case Errno.busy: try await finishMove(of: shardID, in: bucket)
                case Errno.noData: throw Self.noSuchUpload
                case Errno.timedOut: throw Self.timeoutError
                case Errno.notSupported:
                    throw S3Error(.internalError, "An OSD runs a release without S3 support: upgrade it")
                default:
                    // EPERM also means that the gateway's key lacks a capability.
                    guard let refusal = VersionRefusal(rawValue: error.errno),
                        refusal != .locked || bucket.record.hasLock
                    else { throw S3Error(error, what) }
                    throw S3Error(refusal)
                }
            }
        }
        throw Self.contentionError
    }

    private static func steps(of request: IndexShardRequest) -> [ObjectOperation] {
        let call = ObjectOperation.call(
            ClassCall(IndexShardRequest.className, IndexShardRequest.method, input: request.encoded, changes: true))
        // Removals must work in a full cluster.
        return request.changes.contains(where: \.needsCapacity) ? [call] : [.tryWhenFull, call]
    }

    /// Batches changes with those of other tasks, if a request to the shard is in flight. Returns false if they must be
    /// sent alone.
    private func applyBatched(
        _ changes: [IndexShardChange], at name: Bytes, of bucket: Bucket, since: S3Timestamp
    ) async throws(S3Error) -> Bool {
        let shardID = shardMaps.shardID(of: name, in: bucket.record.id)
        let place = Collector.GarbageShard(shardObject: shardID.object(of: bucket.name), bucket: bucket.record.id)
        let others: [ChangeQueue.Member]
        switch await changing.join(place, changes, since: since) {
        case .ended(.done): return true
        case .ended(.retrySingly): return false
        case .ended(.failed(let error)): throw error
        case .send(let members): others = members
        }
        let oldest = others.reduce(since.milliseconds) { min($0, $1.since.milliseconds) }
        let request = IndexShardRequest(
            bucket: bucket.record.id, now: oldest, changes: changes + others.flatMap(\.changes))
        var outcome = ChangeQueue.Outcome.done
        do throws(RADOSError) {
            followUp(try await index.perform(Self.steps(of: request), on: place.shardObject), from: shardID, of: bucket)
        } catch {
            // An error may concern only one of the changes. After a timeout, all may have been applied.
            outcome = error.isAnswer ? .retrySingly : .failed(S3Error(error, "changing bucket \(bucket.name)"))
        }
        changing.finish(place, after: outcome)
        for other in others { other.end(outcome) }
        switch outcome {
        case .done: return true
        case .retrySingly: return false
        case .failed(let error): throw error
        }
    }

    /// Collects garbage and starts a split, as the shard's reply requires. A resent request has no output, so the sweep
    /// finds its garbage.
    private func followUp(_ outputs: [Bytes], from shardID: IndexShardID, of bucket: Bucket) {
        guard let output = outputs.last, let outcome = try? IndexShardOutcome(decoding: output) else { return }
        let place = Collector.GarbageShard(shardObject: shardID.object(of: bucket.name), bucket: bucket.record.id)
        collector.add(outcome.garbage, of: place, in: self)
        if shardSizes.needsSplit(outcome.sums) { split(shardID, of: bucket) }
    }

    /// The index entry that an object must have for a change to be applied.
    enum ExpectedEntry: Sendable {
        case any
        /// Exactly this encoded entry; nil if the object must not exist.
        case exactly(Bytes?)
    }

    private static let contentionError = S3Error(.slowDown, "The bucket is changing too much: try again")
    /// The client may have sent a newer request since, so only the client may retry.
    private static let timeoutError = S3Error(
        uncertain: .slowDown,
        "The change came too late to the cluster and was not made, or the clocks of its hosts differ: try again")
    static let noSuchUpload = S3Error(
        .noSuchUpload,
        "The specified multipart upload does not exist. The upload ID might be invalid, or the multipart upload might have "
            + "been aborted or completed.")

    /// Drops a removed bucket from the caches, and returns NoSuchBucket.
    private func evictRemoved(_ bucket: Bucket) -> S3Error {
        buckets.forget(bucket.name)
        shardMaps.forget(bucket.record.id)
        return Self.noSuchBucket
    }

    /// The bucket that was created again under the same name. Throws if other rules apply to it.
    private func successor(of bucket: Bucket) async throws(S3Error) -> Bucket {
        let gone = evictRemoved(bucket)
        guard let new = try await findBucket(bucket.name) else { throw gone }
        guard new.record.owner == bucket.record.owner else { throw .denied }
        guard new.succeeds(bucket) else { throw Self.recreated }
        return new
    }
}
