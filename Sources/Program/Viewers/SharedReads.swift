import CommandSupport
import Glibc
import Reports
import Tasks
import Wire

/// Limits the wait for reads that cannot be cancelled, such as those of an inactive PG.
///
/// Callers share a read while it runs, so polling does not pile up requests. A caller that runs out of time gets the
/// previous value with its age. A late result waits briefly for the next caller, so even a read that is always too
/// slow has one.
package actor SharedReads {
    private struct Key: Hashable {
        var subject: Name
        var type: ObjectIdentifier
    }

    private struct Read {
        let task: Task<any Sendable, any Error>
        var end: ContinuousClock.Instant?

        var isOutdated: Bool { end.map { $0 + .seconds(15) < .now } ?? false }
    }

    private let limit: Int
    /// The reads that run, and those whose result nobody has received yet.
    private var reads: [Key: Read] = [:]
    private var previous: [Key: (value: any Sendable, time: ContinuousClock.Instant)] = [:]

    /// `limit` is the maximum number of running reads, and of previous values.
    package init(limit: Int = 2048) { self.limit = limit }

    /// `subject` names what is read, as in "the trash of 'rbd'". Reads of one subject and type must be equivalent.
    package func read<Value: Sendable>(
        _ subject: String, timeout: Duration, _ operation: @escaping @Sendable () async throws -> Value
    ) async -> Reading<Value> {
        let key = Key(subject: Name(subject), type: ObjectIdentifier(Value.self))
        if let task = task(for: key, operation),
            let result = try? await withTimeout(timeout, then: .abandon, { await task.result })
        {
            if reads[key]?.task == task { reads[key] = nil }
            do { if let value = try result.get() as? Value { return Reading(value) } } catch {
                return Reading(failure: CommandError(error))
            }
        }
        let age = previous[key].map { TextFormat.duration(UInt64((.now - $0.time).components.seconds)) }
        let reason = "\(subject): no answer yet" + (age.map { "; the last one is \($0) old" } ?? "")
        return Reading(previous[key].flatMap { $0.value as? Value }, failure: CommandError(errno: ETIMEDOUT, reason))
    }

    /// Nil at the limit.
    private func task(for key: Key, _ operation: @escaping @Sendable () async throws -> any Sendable) -> Task<
        any Sendable, any Error
    >? {
        if let read = reads[key], !read.isOutdated { return read.task }
        if reads.count >= limit { reads = reads.filter { $0.value.end == nil } }
        if reads.count < limit { reads[key] = Read(task: Task { try await run(key, operation) }) }
        return reads[key]?.task
    }

    private func run(_ key: Key, _ operation: @Sendable () async throws -> any Sendable) async throws -> any Sendable {
        defer { reads[key]?.end = .now }
        let value = try await operation()
        if previous.count >= limit { previous.removeAll() }
        previous[key] = (value, .now)
        return value
    }
}
