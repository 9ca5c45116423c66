extension Array where Element: Sendable {
    /// Maps the elements, `width` at a time, and keeps their order.
    func map<Value: Sendable>(
        width: Int, _ transform: @escaping @Sendable (Element) async throws(S3Error) -> Value
    ) async -> [Result<Value, S3Error>] {
        await withTaskGroup(of: (Int, Result<Value, S3Error>).self) { group in
            var results: [(index: Int, result: Result<Value, S3Error>)] = []
            for (index, element) in enumerated() {
                if index >= width, let ended = await group.next() { results.append(ended) }
                group.addTask {
                    do throws(S3Error) { return (index, .success(try await transform(element))) } catch {
                        return (index, .failure(error))
                    }
                }
            }
            for await ended in group { results.append(ended) }
            return results.sorted { $0.index < $1.index }.map(\.result)
        }
    }
}
