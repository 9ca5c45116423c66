extension Sequence where Element: Sendable {
    /// Maps the elements, `width` at a time, and keeps their order. `progress` receives the number of finished calls.
    /// The first failure cancels the running calls, and is thrown when they have ended.
    package func concurrentMap<Output: Sendable, Failure: Error>(
        width: Int, progress: (Int) -> Void = { _ in },
        _ transform: @escaping @Sendable (Element) async throws(Failure) -> Output
    ) async throws(Failure) -> [Output] {
        var outputs: [Int: Output] = [:]
        try await run(width: width, inOrder: false, transform) { index, output throws(Failure) in
            outputs[index] = output
            progress(outputs.count)
        }
        return (0..<outputs.count).compactMap { outputs[$0] }
    }

    /// Like `concurrentMap`, but a failure does not stop the other calls.
    package func concurrentResults<Output: Sendable, Failure: Error>(
        width: Int, _ transform: @escaping @Sendable (Element) async throws(Failure) -> Output
    ) async -> [Result<Output, Failure>] {
        await concurrentMap(width: width) { element async -> Result<Output, Failure> in
            do throws(Failure) { return .success(try await transform(element)) } catch { return .failure(error) }
        }
    }

    /// Like `concurrentMap`, but passes the results to `take` in order, so that at most `width` are in memory.
    /// Throws if the task is cancelled.
    package func pipeline<Output: Sendable>(
        width: Int, work: @escaping @Sendable (Element) async throws -> Output,
        take: (Element, Output) async throws -> Void = { _, _ in }
    ) async throws {
        try Task.checkCancellation()
        try await run(width: width, inOrder: true) {
            ($0, try await work($0))
        } receive: { _, result in
            try Task.checkCancellation()
            try await take(result.0, result.1)
            try Task.checkCancellation()
        }
    }

    /// Passes each index and result to `receive`. At most `width` elements are started and not yet received.
    private func run<Output: Sendable, Failure: Error>(
        width: Int, inOrder: Bool, _ work: @escaping @Sendable (Element) async throws(Failure) -> Output,
        receive: (Int, Output) async throws(Failure) -> Void
    ) async throws(Failure) {
        precondition(width > 0, "no element would be started")
        do {
            try await withThrowingTaskGroup(of: (Int, Output).self) { tasks in
                var remaining = makeIterator()
                var finished: [Int: Output] = [:]
                var (started, received) = (0, 0)
                while true {
                    while started - received < width, let element = remaining.next() {
                        tasks.addTask { [started] in (started, try await work(element)) }
                        started += 1
                    }
                    if let index = inOrder ? received : finished.keys.first,
                        let output = finished.removeValue(forKey: index)
                    {
                        try await receive(index, output)
                        received += 1
                    } else {
                        guard let (index, output) = try await tasks.next() else { return }
                        finished[index] = output
                    }
                }
            }
        } catch {
            guard let failure = error as? Failure else { preconditionFailure("\(error) is no \(Failure.self)") }
            throw failure
        }
    }
}
