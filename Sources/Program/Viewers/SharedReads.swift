import CommandSupport
import Glibc
import Reports
import Tasks
import Wire

/// Limits the wait for reads that cannot be cancelled, such as those of an inactive PG.
///
/// Callers share a read while it runs, so polling does not pile up requests. A caller that runs out of time gets the
/// previous value with its age. So even a read that is always too slow shows a result.
package actor SharedReads {
    private struct Key: Hashable {
        var subject: Name
        var type: ObjectIdentifier
    }

    private let limit: Int
    private var running: [Key: Task<any Sendable, any Error>] = [:]
    private var previous: [Key: (value: any Sendable, time: ContinuousClock.Instant)] = [:]

    /// `limit` is the maximum number of running reads, and of previous values.
    package init(limit: Int = 2048) { self.limit = limit }

    /// `subject` names what is read, as in "the trash of 'rbd'". Reads of one subject and type must be equivalent.
    package func read<Value: Sendable>(
        _ subject: String, timeout: Duration, _ operation: @escaping @Sendable () async throws -> Value
    ) async -> Reading<Value> {
        let key = Key(subject: Name(subject), type: ObjectIdentifier(Value.self))
        if running[key] == nil, running.count < limit { running[key] = Task { try await run(key, operation) } }
        do {
            if let task = running[key],
                let result = try await withTimeout(timeout, then: .abandon, { try await task.value }),
                let value = result as? Value
            {
                return Reading(value)
            }
        } catch {
            return Reading(failure: CommandError(error))
        }
        let age = previous[key].map { TextFormat.duration(UInt64((.now - $0.time).components.seconds)) }
        let reason = "\(subject): no answer yet" + (age.map { "; the last one is \($0) old" } ?? "")
        return Reading(previous[key].flatMap { $0.value as? Value }, failure: CommandError(errno: ETIMEDOUT, reason))
    }

    private func run(_ key: Key, _ operation: @Sendable () async throws -> any Sendable) async throws -> any Sendable {
        defer { running[key] = nil }
        let value = try await operation()
        if previous.count >= limit { previous.removeAll() }
        previous[key] = (value, .now)
        return value
    }
}
