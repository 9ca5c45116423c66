import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// Which leaves buckets are known to have.
final class IndexShardMaps: Sendable {
    private let maps = Mutex<[UniqueID: IndexShardMap]>([:])

    /// The leaf that probably has a name.
    func leaf(of name: Bytes, in bucket: UniqueID) -> IndexShardID {
        maps.withLock { $0[bucket]?.leaf(of: name) } ?? .first
    }

    /// A leaf was found to begin there.
    func note(_ leaf: IndexShardID, from start: Bytes, in bucket: UniqueID) {
        guard leaf != .first else { return }
        maps.withLock { maps in
            if maps.count >= S3Limits.remembered || maps[bucket]?.count ?? 0 >= S3Limits.rememberedLeaves { maps = [:] }
            maps[bucket, default: IndexShardMap()].note(leaf, from: start)
        }
    }

    /// A leaf is not there any more.
    func forget(_ leaf: IndexShardID, in bucket: UniqueID) { maps.withLock { $0[bucket]?.forget(leaf) } }

    func forget(_ bucket: UniqueID) { maps.withLock { $0[bucket] = nil } }
}

/// Leaves of one bucket, by the first name of each, in order. It is asked for every request, and there may be thousands.
private struct IndexShardMap {
    private var leaves: [(start: Bytes, leaf: IndexShardID)] = []

    var count: Int { leaves.count }

    /// How many begin with this name or before it.
    private func count(upTo name: Bytes) -> Int {
        var (low, high) = (0, leaves.count)
        while low < high {
            let middle = (low + high) / 2
            if leaves[middle].start <= name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    func leaf(of name: Bytes) -> IndexShardID {
        let count = count(upTo: name)
        return count == 0 ? .first : leaves[count - 1].leaf
    }

    mutating func note(_ leaf: IndexShardID, from start: Bytes) {
        let count = count(upTo: start)
        if count > 0, leaves[count - 1].start == start {
            leaves[count - 1].leaf = leaf
        } else {
            leaves.insert((start, leaf), at: count)
        }
    }

    mutating func forget(_ leaf: IndexShardID) { leaves.removeAll { $0.leaf == leaf } }
}

/// Requests to the leaf that has an object's rows.
extension S3Store {
    /// What a leaf has answered.
    struct LeafAnswer: Sendable {
        var leaf: IndexShardID
        var range: IndexShardRange
        var outputs: [Bytes]
    }

    /// Does steps that change nothing at the leaf of a name.
    func read(_ steps: [ObjectOperation], at name: Bytes, of bucket: Bucket) async throws(S3Error) -> LeafAnswer {
        let what = "reading bucket \(bucket.name)"
        let steps = [.getAttribute(name: IndexShardRange.attribute)] + steps
        var bucket = bucket
        var leaf = leaves.leaf(of: name, in: bucket.record.id)
        var missing: Set<IndexShardID> = []
        for round in 0..<S3Limits.leavesAsked {
            guard
                let outputs = try await perform(
                    steps, on: leaf.object(of: bucket.name), unless: [Errno.noEntry, Errno.noData], what)
            else {
                guard leaf != .first else { throw forgotten(bucket) }
                missing.insert(leaf)
                leaves.forget(leaf, in: bucket.record.id)
                leaf = leaves.leaf(of: name, in: bucket.record.id)
                continue
            }
            let range = try decode(what) { () throws(WireError) in try IndexShardRange(decoding: outputs[0]) }
            if range.bucket != bucket.record.id {
                bucket = try await successor(of: bucket)
                leaf = .first
            } else if range.contains(name) {
                leaves.note(leaf, from: range.start, in: bucket.record.id)
                return LeafAnswer(leaf: leaf, range: range, outputs: Array(outputs.dropFirst()))
            } else if round == 1 || leaf == .first, let hint = try await hint(for: name, in: bucket), hint != leaf,
                !missing.contains(hint)
            {
                // What the bucket notes of its leaves may be out of date, so it is asked only where this one and the next do not have the name.
                leaf = hint
            } else {
                leaf = name >= range.start ? range.next ?? .first : .first
            }
        }
        throw Self.contended
    }

    /// Changes rows at the leaf of a name; it is on disk in all copies then. False when the entry of the object is not `expected` any more, where
    /// that is asked for. When this throws ServiceUnavailable, it may still happen.
    @discardableResult
    func apply(
        _ changes: [IndexShardChange], at name: Bytes, of bucket: Bucket, expecting expected: ExpectedEntry = .any
    ) async throws(S3Error) -> Bool {
        // A request that has waited for too long must not replace what its client has asked for since.
        let began = now()
        let what = "changing bucket \(bucket.name)"
        var bucket = bucket
        for _ in 0..<S3Limits.leavesAsked {
            // Also after a division, which many have waited for: one by one, the last of them would come too late.
            if case .any = expected, try await isAppliedTogether(changes, at: name, of: bucket, since: began) {
                return true
            }
            let request = IndexShardRequest(bucket: bucket.record.id, now: began.milliseconds, changes: changes)
            var steps = Self.steps(of: request)
            if case .exactly(let value) = expected {
                steps.insert(.compareOmap(key: IndexShardRow.entry.key(name), expected: value), at: 0)
            }
            let leaf = leaves.leaf(of: name, in: bucket.record.id)
            let object = leaf.object(of: bucket.name)
            do throws(RADOSError) {
                followUp(try await index.perform(steps, on: object), from: leaf, of: bucket)
                return true
            } catch {
                guard error.isAnswer else { throw S3Error(error, what) }
                switch error.errno {
                case Errno.canceled: return false
                case Errno.noEntry where leaf == .first: throw forgotten(bucket)
                case Errno.stale: bucket = try await successor(of: bucket)
                case Errno.range where changes.count > 1:
                    // They belong to several leaves by now.
                    for change in changes { try await apply([change], at: change.name ?? name, of: bucket) }
                    return true
                case Errno.noEntry, Errno.range: _ = try await read([], at: name, of: bucket)
                case Errno.busy: try await finishMove(of: leaf, in: bucket)
                case Errno.noData: throw Self.noSuchUpload
                case Errno.timedOut: throw Self.late
                case Errno.notSupported:
                    throw S3Error(.internalError, "An OSD is of a release that knows nothing of S3: upgrade it")
                default: throw S3Error(error, what)
                }
            }
        }
        throw Self.contended
    }

    private static func steps(of request: IndexShardRequest) -> [ObjectOperation] {
        let call = ObjectOperation.call(
            ClassCall(IndexShardRequest.className, IndexShardRequest.method, input: request.encoded, changes: true))
        // A full cluster can be emptied.
        return request.changes.contains(where: \.needsRoom) ? [call] : [.tryWhenFull, call]
    }

    /// Sends changes together with those of other tasks, if a request to the leaf is in flight. False if they must be sent
    /// alone.
    private func isAppliedTogether(
        _ changes: [IndexShardChange], at name: Bytes, of bucket: Bucket, since: Moment
    ) async throws(S3Error) -> Bool {
        let leaf = leaves.leaf(of: name, in: bucket.record.id)
        let place = Collector.Place(leaf: leaf.object(of: bucket.name), bucket: bucket.record.id)
        let others: [ChangeQueue.Member]
        switch await changing.join(place, changes, since: since) {
        case .ended(.done): return true
        case .ended(.alone): return false
        case .ended(.failed(let error)): throw error
        case .send(let members): others = members
        }
        let oldest = others.reduce(since.milliseconds) { min($0, $1.since.milliseconds) }
        let request = IndexShardRequest(
            bucket: bucket.record.id, now: oldest, changes: changes + others.flatMap(\.changes))
        var outcome = ChangeQueue.Outcome.done
        do throws(RADOSError) {
            followUp(try await index.perform(Self.steps(of: request), on: place.leaf), from: leaf, of: bucket)
        } catch {
            // What is wrong with one change need not be wrong with the others. Without an answer, all may have been made.
            outcome = error.isAnswer ? .alone : .failed(S3Error(error, "changing bucket \(bucket.name)"))
        }
        changing.leave(place, after: outcome)
        for other in others { other.end(outcome) }
        switch outcome {
        case .done: return true
        case .alone: return false
        case .failed(let error): throw error
        }
    }

    /// Goes by what a leaf has answered to changes. One that was sent again has no output: then the sweep finds what it has left.
    private func followUp(_ outputs: [Bytes], from leaf: IndexShardID, of bucket: Bucket) {
        guard let output = outputs.last, let outcome = try? IndexShardOutcome(decoding: output) else { return }
        let place = Collector.Place(leaf: leaf.object(of: bucket.name), bucket: bucket.record.id)
        collector.add(outcome.garbage, of: place, in: self)
        if leafSizes.isTooMuch(outcome.sums) { divide(leaf, of: bucket) }
    }

    /// What the entry of an object must be for a change to happen.
    enum ExpectedEntry: Sendable {
        case any
        /// These bytes; nil for no object.
        case exactly(Bytes?)
    }

    private static let contended = S3Error(.slowDown, "The bucket is changing too much: try again")
    /// The client may have asked for something else since: so it has to say whether it still wants this.
    private static let late = S3Error(
        uncertain: .slowDown,
        "The change came too late to the cluster and was not made, or the clocks of its hosts differ: try again")
    static let noSuchUpload = S3Error(
        .noSuchUpload,
        "The specified multipart upload does not exist. The upload ID might be invalid, or the multipart upload might have "
            + "been aborted or completed.")

    /// The bucket is not there any more.
    private func forgotten(_ bucket: Bucket) -> S3Error {
        buckets.forget(bucket.name)
        leaves.forget(bucket.record.id)
        return Self.noSuchBucket
    }

    /// The bucket that has the name now: it was removed and made again. Throws when it is somebody else's.
    private func successor(of bucket: Bucket) async throws(S3Error) -> Bucket {
        let gone = forgotten(bucket)
        guard let new = try await findBucket(bucket.name) else { throw gone }
        guard new.record.owner == bucket.record.owner else { throw S3Error(.accessDenied, "Access Denied") }
        return new
    }
}
