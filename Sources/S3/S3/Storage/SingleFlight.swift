import Synchronization

/// Lets concurrent tasks that need the same result share one computation.
final class SingleFlight<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let tasks = Mutex<[Key: Task<Result<Value, S3Error>, Never>]>([:])

    func run(_ key: Key, _ find: @escaping @Sendable () async throws(S3Error) -> Value) async throws(S3Error)
        -> Value
    {
        let task = tasks.withLock { tasks in
            if let task = tasks[key] { return task }
            let task = Task { [self] in
                let result: Result<Value, S3Error>
                do throws(S3Error) { result = .success(try await find()) } catch { result = .failure(error) }
                forget(key)
                return result
            }
            tasks[key] = task
            return task
        }
        return try await task.value.get()
    }

    private func forget(_ key: Key) { tasks.withLock { $0[key] = nil } }
}
