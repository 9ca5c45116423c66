import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// The RADOS object of an index shard, and the ID of the bucket that it must belong to.
struct ShardAddress: Hashable, Sendable {
    var shardObject: ObjectName
    var bucket: UniqueID
}

/// The index entry that an object must have for a change to be applied.
enum ExpectedEntry: Sendable {
    case any
    /// Exactly this encoded entry; nil if the object must not exist.
    case exactly(Bytes?)
}

/// Sends each read or change to the index shard that holds the object's name, and batches concurrent changes.
///
/// Callers never see a split or a merge: a request that reaches the wrong shard is sent again to the right one.
final class BucketIndex: Sendable {
    /// A shard's reply to a read.
    struct ShardOutput: Sendable {
        var shardID: IndexShardID
        var range: IndexShardRange
        var outputs: [Bytes]
    }

    private let index: IndexPool
    private let clock: GatewayClock
    private let catalog: BucketCatalog
    private let collector: GarbageCollector
    private let resharder: Resharder
    private let shardMaps: IndexShardMaps

    private let changeQueue = ChangeQueue()

    init(
        index: IndexPool, clock: GatewayClock, catalog: BucketCatalog, collector: GarbageCollector,
        resharder: Resharder, shardMaps: IndexShardMaps
    ) {
        self.index = index
        self.clock = clock
        self.catalog = catalog
        self.collector = collector
        self.resharder = resharder
        self.shardMaps = shardMaps
    }

    /// Performs read-only steps on the shard that holds `name`.
    func read(_ steps: [ObjectOperation], at name: Bytes, of bucket: S3Bucket) async throws(S3Error) -> ShardOutput {
        let what = "reading bucket \(bucket.name)"
        let steps = [.getAttribute(name: IndexShardRange.attribute)] + steps
        var bucket = bucket
        var shardID = shardMaps.shardID(of: name, in: bucket.record.id)
        var missing: Set<IndexShardID> = []
        for attempt in 0..<S3Limits.shardLookups {
            guard
                let outputs = try await index.perform(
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
                bucket = try await recreatedBucket(of: bucket)
                shardID = .first
            } else if range.contains(name) {
                shardMaps.record(shardID, from: range.start, in: bucket.record.id)
                return ShardOutput(shardID: shardID, range: range, outputs: Array(outputs.dropFirst()))
            } else if attempt == 1 || shardID == .first,
                let hint = try await resharder.lookUpHint(for: name, in: bucket),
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
    /// false if the object's entry no longer matches `expected`, or a `VersionChange`. After ServiceUnavailable, the
    /// change may still take effect.
    @discardableResult
    func apply(
        _ changes: [IndexShardChange], at name: Bytes, of bucket: S3Bucket, expecting expected: ExpectedEntry = .any
    ) async throws(S3Error) -> Bool {
        // A request that has waited too long must not overwrite its client's later changes.
        let began = clock.now()
        let what = "changing bucket \(bucket.name)"
        var bucket = bucket
        for _ in 0..<S3Limits.shardLookups {
            // Use batching after a split too. Many changes queue up during a split. If they were sent one by one, the
            // last of them would time out.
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
                startMaintenance(try await index.pool.perform(steps, on: object), from: shardID, of: bucket)
                return true
            } catch {
                guard error.isAnswer else { throw S3Error(error, what) }
                switch error.errno {
                case Errno.canceled: return false
                case Errno.noEntry where shardID == .first: throw evictRemoved(bucket)
                case Errno.stale: bucket = try await recreatedBucket(of: bucket)
                case Errno.range where changes.count > 1:
                    // The changes now belong to several shards.
                    for change in changes { try await apply([change], at: change.name ?? name, of: bucket) }
                    return true
                case Errno.noEntry, Errno.range: _ = try await read([], at: name, of: bucket)
                case Errno.busy: try await resharder.finishMove(of: shardID, in: bucket)
                case Errno.noData: throw .noSuchUpload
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
        _ changes: [IndexShardChange], at name: Bytes, of bucket: S3Bucket, since: S3Timestamp
    ) async throws(S3Error) -> Bool {
        let shardID = shardMaps.shardID(of: name, in: bucket.record.id)
        let shard = ShardAddress(shardObject: shardID.object(of: bucket.name), bucket: bucket.record.id)
        let others: [ChangeQueue.Member]
        switch await changeQueue.join(shard, changes, since: since) {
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
            startMaintenance(
                try await index.pool.perform(Self.steps(of: request), on: shard.shardObject), from: shardID, of: bucket)
        } catch {
            // An error may concern only one of the changes. After a timeout, all may have been applied.
            outcome = error.isAnswer ? .retrySingly : .failed(S3Error(error, "changing bucket \(bucket.name)"))
        }
        changeQueue.finish(shard, after: outcome)
        for other in others { other.end(outcome) }
        switch outcome {
        case .done: return true
        case .retrySingly: return false
        case .failed(let error): throw error
        }
    }

    /// Collects garbage and starts a split, as the shard's reply requires. A resent request has no output, so the sweep
    /// finds its garbage.
    private func startMaintenance(_ outputs: [Bytes], from shardID: IndexShardID, of bucket: S3Bucket) {
        guard let output = outputs.last, let outcome = try? IndexShardOutcome(decoding: output) else { return }
        let shard = ShardAddress(shardObject: shardID.object(of: bucket.name), bucket: bucket.record.id)
        collector.add(outcome.garbage, of: shard)
        resharder.splitIfNeeded(shardID, of: bucket, outcome.sums)
    }

    private static let contentionError = S3Error(.slowDown, "The bucket is changing too much: try again")
    /// The client may have sent a newer request since, so only the client may retry.
    private static let timeoutError = S3Error(
        uncertain: .slowDown,
        "The change came too late to the cluster and was not made, or the clocks of its hosts differ: try again")

    /// Drops a removed bucket from the caches.
    func evict(_ bucket: S3Bucket) {
        catalog.evict(bucket.name)
        shardMaps.forget(bucket.record.id)
    }

    /// Drops a removed bucket from the caches, and returns NoSuchBucket.
    private func evictRemoved(_ bucket: S3Bucket) -> S3Error {
        evict(bucket)
        return S3Error.noSuchBucket
    }

    /// The bucket that was created again under the same name. Throws if other rules apply to it.
    private func recreatedBucket(of bucket: S3Bucket) async throws(S3Error) -> S3Bucket {
        let gone = evictRemoved(bucket)
        guard let new = try await catalog.findBucket(bucket.name) else { throw gone }
        guard new.record.owner == bucket.record.owner else { throw .denied }
        guard new.canReplace(bucket) else { throw .bucketRecreated }
        return new
    }

    /// Groups names by their probable shard, for one request each.
    func groupsByShard(of keys: [Name], in bucket: S3Bucket) -> [[Name]] {
        var groups: [IndexShardID: [Name]] = [:]
        for key in keys {
            groups[shardMaps.shardID(of: Bytes(key.text), in: bucket.record.id), default: []].append(key)
        }
        return groups.sorted { $0.key < $1.key }.map(\.value)
    }
}
