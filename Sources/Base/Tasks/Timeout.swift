/// What `withTimeout` does with an operation that has not finished in time.
package enum Timeout: Sendable {
    /// Cancels the operation, and waits until it has ended.
    case cancel
    /// Lets the operation run on. Requests to an inactive PG need this, because they cannot be cancelled.
    case abandon
}

/// Returns the result of `operation`, or nil if the time is over first. Throws if the task is cancelled.
package func withTimeout<Output: Sendable>(
    _ time: Duration, then action: Timeout = .cancel, _ operation: @escaping @Sendable () async throws -> Output
) async throws -> Output? {
    try await withThrowingTaskGroup(of: Output?.self) { tasks in
        tasks.addTask { .some(action == .cancel ? try await operation() : try await inOwnTask(operation)) }
        tasks.addTask {
            try await Task.sleep(for: time)
            return nil
        }
        defer { tasks.cancelAll() }
        return try await tasks.next() ?? nil
    }
}

/// A cancellation ends the wait for the operation, but not the operation.
private func inOwnTask<Output: Sendable>(_ operation: @escaping @Sendable () async throws -> Output) async throws
    -> Output
{
    let (results, sink) = AsyncThrowingStream.makeStream(of: Output.self)
    Task { do { sink.yield(try await operation()) } catch { sink.finish(throwing: error) } }
    for try await result in results { return result }
    throw CancellationError()
}
