import S3Format
import Synchronization

/// Batches the changes that arrive for an index shard while a request to it is in flight. An OSD starts a request to a
/// shard only when the previous one is on all disks.
final class ChangeQueue: Sendable {
    /// The result that a waiting task gets after another task has sent its changes in a batch.
    enum Outcome: Sendable {
        case done
        /// The batch failed as a whole, so each task must send its own changes.
        case retrySingly
        case failed(S3Error)
    }

    /// Changes that wait for a task to send them.
    struct Member: Sendable {
        var changes: [IndexShardChange]
        /// When the changes were requested.
        var since: S3Timestamp
        fileprivate var continuation: CheckedContinuation<NextStep, Never>

        func end(_ outcome: Outcome) { continuation.resume(returning: .ended(outcome)) }
    }

    /// What a task must do after `join`.
    enum NextStep: Sendable {
        /// Send its own changes with those of these members, report the outcome to them, and then call `finish`.
        case send([Member])
        case ended(Outcome)
    }

    /// The waiting changes of each shard with a request in flight.
    private let waiting = Mutex<[ShardAddress: [Member]]>([:])

    func join(_ shard: ShardAddress, _ changes: [IndexShardChange], since: S3Timestamp) async -> NextStep {
        await withCheckedContinuation { continuation in
            let isFirst = waiting.withLock { waiting in
                guard waiting[shard] != nil else {
                    waiting[shard] = []
                    return true
                }
                waiting[shard]?.append(Member(changes: changes, since: since, continuation: continuation))
                return false
            }
            if isFirst { continuation.resume(returning: .send([])) }
        }
    }

    /// Ends a request, and lets the first waiting task send the next one. If the shard did not answer, all tasks fail,
    /// because otherwise each would wait for the same timeout in turn.
    func finish(_ shard: ShardAddress, after outcome: Outcome) {
        if case .failed(let error) = outcome {
            let members = waiting.withLock { $0.removeValue(forKey: shard) ?? [] }
            for member in members { member.end(.failed(error.forUnsentRequest)) }
            return
        }
        let next = waiting.withLock { waiting -> ArraySlice<Member> in
            guard let members = waiting[shard], !members.isEmpty else {
                waiting[shard] = nil
                return []
            }
            var (count, size) = (0, 0)
            let fitting = members.prefix { member in
                count += member.changes.count
                size += member.changes.reduce(0) { $0 + $1.size }
                return count <= S3Limits.changesPerBatch && size <= S3Limits.bytesPerBatch
            }
            let batch = fitting.isEmpty ? members.prefix(1) : fitting
            waiting[shard] = Array(members.dropFirst(batch.count))
            return batch
        }
        next.first?.continuation.resume(returning: .send(Array(next.dropFirst())))
    }
}
