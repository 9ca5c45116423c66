import RADOS
import Tasks

extension Sequence where Element: Sendable {
    /// `concurrentMap` with the limit for administrative requests to the cluster.
    package func concurrentMap<Output: Sendable, Failure: Error>(
        progress: (Int) -> Void = { _ in }, _ transform: @escaping @Sendable (Element) async throws(Failure) -> Output
    ) async throws(Failure) -> [Output] {
        try await concurrentMap(width: ClientLimits.administrativeRequests, progress: progress, transform)
    }
}
