import NIOCore
import Protocol
import Wire

/// The problems that prevent a connection from serving its users.
package struct ClientProblems: Sendable {
    package var oldest: WaitingRequest?
    /// Recent request errors that were caused by the cluster.
    package var failures: [String] = []
}

extension Cluster {
    /// Returns the current problems. Call this every few seconds, because request ages are sampled at these calls.
    package func sampleProblems() async -> ClientProblems {
        let state = state
        return (try? await loop.submit { state.value.sampleTrouble() }.get()) ?? ClientProblems()
    }

    /// Records the failure of a gateway's request, so that `sampleProblems` reports it.
    package func recordFailure(_ text: String) { loop.execute { [state] in state.value.recordFailure(text) } }
}
