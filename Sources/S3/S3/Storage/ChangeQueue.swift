import S3Format
import Synchronization

/// Collects the changes of a leaf that arrive while a request to it is in flight, and has them sent together in the next one. An OSD begins a
/// request to a leaf only when the one before it is on all disks.
final class ChangeQueue: Sendable {
    /// The result for changes that another task has sent.
    enum Outcome: Sendable {
        case done
        /// They could not all be made together, so each task must send its own.
        case alone
        case failed(S3Error)
    }

    /// Changes that wait for a task to send them.
    struct Member: Sendable {
        var changes: [IndexShardChange]
        /// When they were asked for.
        var since: Moment
        fileprivate var continuation: CheckedContinuation<Turn, Never>

        func end(_ outcome: Outcome) { continuation.resume(returning: .ended(outcome)) }
    }

    /// What a task must do that has joined.
    enum Turn: Sendable {
        /// Send its own changes with these, tell the others the outcome, and then `leave`.
        case send([Member])
        case ended(Outcome)
    }

    /// The changes that wait, for each leaf with a request in flight.
    private let waiting = Mutex<[Collector.Place: [Member]]>([:])

    func join(_ place: Collector.Place, _ changes: [IndexShardChange], since: Moment) async -> Turn {
        await withCheckedContinuation { continuation in
            let isFirst = waiting.withLock { waiting in
                guard waiting[place] != nil else {
                    waiting[place] = []
                    return true
                }
                waiting[place]?.append(Member(changes: changes, since: since, continuation: continuation))
                return false
            }
            if isFirst { continuation.resume(returning: .send([])) }
        }
    }

    /// A request has ended. The first task that waits sends the next one. If the leaf did not answer, all tasks fail: each
    /// would wait for as long, one after the other.
    func leave(_ place: Collector.Place, after outcome: Outcome) {
        if case .failed(let error) = outcome {
            let members = waiting.withLock { $0.removeValue(forKey: place) ?? [] }
            for member in members { member.end(.failed(error.ofWaiting)) }
            return
        }
        let next = waiting.withLock { waiting -> ArraySlice<Member> in
            guard let members = waiting[place], !members.isEmpty else {
                waiting[place] = nil
                return []
            }
            var (count, size) = (0, 0)
            let together = members.prefix { member in
                count += member.changes.count
                size += member.changes.reduce(0) { $0 + $1.size }
                return count <= S3Limits.changesTogether && size <= S3Limits.changedBytes
            }
            let chosen = together.isEmpty ? members.prefix(1) : together
            waiting[place] = Array(members.dropFirst(chosen.count))
            return chosen
        }
        next.first?.continuation.resume(returning: .send(Array(next.dropFirst())))
    }
}
