import Synchronization
import Wire

/// The connections and the memory that the servers of one gateway share.
package final class ServerResources: Sendable {
    package let budget = ByteBudget(on: .current)
    /// The number of connections that are served.
    package let served = Atomic(0)
    /// The number of served connections that have lost their client.
    package let abandoned = Atomic(0)
    private let connections: Int

    package init(connections: Int) { self.connections = connections }

    /// An abandoned connection stays until its export has completed its requests. Such connections must not block
    /// clients of other exports.
    package var hasCapacity: Bool {
        let (served, abandoned) = (served.load(ordering: .relaxed), abandoned.load(ordering: .relaxed))
        if served < connections { return true }
        return served - abandoned < connections && abandoned < connections * Limits.abandonedPerConnection
    }

    /// Why a client is refused when there is no capacity.
    package var refusal: String { "the server has \(connections) connections, which is its limit: close some of them" }
}
