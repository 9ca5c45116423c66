import Protocol
import Wire

extension RADOSPool {
    /// The id of the pool's cluster.
    package func clusterID() async throws(RADOSError) -> UniqueID {
        let state = state
        guard let id = try? await loop.submit({ state.value.map?.cluster }).get() else {
            throw RADOSError(errno: Errno.timedOut, "the connection to the cluster was closed")
        }
        return id
    }
}
