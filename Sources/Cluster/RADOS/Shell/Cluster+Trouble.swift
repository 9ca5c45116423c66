import NIOCore
import Protocol
import Wire

/// What keeps a connection from serving its users.
package struct ClientTrouble: Sendable {
    package var oldest: WaitingRequest?
    /// The errors of requests that have recently failed for the cluster's reasons.
    package var failures: [String] = []
}

extension Cluster {
    /// Ask every few seconds, because the ages of requests are measured from these calls.
    package func trouble() async -> ClientTrouble {
        let state = state
        return (try? await loop.submit { state.value.trouble() }.get()) ?? ClientTrouble()
    }

    /// Adds a failure of a gateway's request to `trouble`.
    package func recordFailure(_ text: String) { loop.execute { [state] in state.value.recordFailure(text) } }
}
