/// Runs `work` for each item, up to `width` at once, and passes the results to `take` in the order of the items. At
/// most `width` results are in memory. The first failure cancels the rest.
package func pipeline<Item: Sendable, Output: Sendable>(
    _ items: some Sequence<Item>, width: Int, work: @escaping @Sendable (Item) async throws -> Output,
    take: (Item, Output) async throws -> Void = { _, _ in }
) async throws {
    try await withThrowingTaskGroup(of: (Int, Item, Output).self) { tasks in
        var remaining = items.makeIterator()
        var finished: [Int: (Item, Output)] = [:]
        var (begun, taken) = (0, 0)
        while true {
            try Task.checkCancellation()
            while begun - taken < width, let item = remaining.next() {
                tasks.addTask { [begun] in (begun, item, try await work(item)) }
                begun += 1
            }
            if let (item, output) = finished.removeValue(forKey: taken) {
                try await take(item, output)
                taken += 1
            } else {
                guard let (number, item, output) = try await tasks.next() else { return }
                finished[number] = (item, output)
            }
        }
    }
}

/// Runs `body`, and cancels it after `time`. Nil if the time was over first.
func within<Output: Sendable>(
    _ time: Duration, _ body: @escaping @Sendable () async throws -> Output
) async throws -> Output? {
    try await withThrowingTaskGroup(of: Output?.self) { tasks in
        tasks.addTask { .some(try await body()) }
        tasks.addTask {
            try await Task.sleep(for: time)
            return nil
        }
        defer { tasks.cancelAll() }
        return try await tasks.next() ?? nil
    }
}
