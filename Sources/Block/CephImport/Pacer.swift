/// Keeps the reads from Ceph below a rate.
actor Pacer {
    private let bytesPerSecond: UInt64?
    private var next = ContinuousClock.now

    init(bytesPerSecond: UInt64?) { self.bytesPerSecond = bytesPerSecond }

    /// Waits until so many bytes may be read.
    func admit(_ bytes: Int) async throws {
        try Task.checkCancellation()
        guard let bytesPerSecond else { return }
        next = max(next, .now) + .seconds(Double(bytes) / Double(bytesPerSecond))
        try await Task.sleep(until: next)
    }
}
