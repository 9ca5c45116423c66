import Messenger
import Simulation

/// A process that runs unchanged code with tasks, threads and sockets. After its end, none of its code runs any more:
/// no `defer`, no cancellation handler, no `deinit`.
package final class SimulatedProcess: NetworkNode {
    package let entity: Entity
    package let host: SimulatedHost
    let id: Int
    package internal(set) var isAlive = true
    /// Gets what it writes to its standard output or error.
    package var output: (String) -> Void = { _ in }
    /// Its sockets outlive it.
    let stack: NetworkStack

    init(id: Int, on host: SimulatedHost, stack: NetworkStack) {
        (self.id, self.host, self.stack, entity) = (id, host, stack, stack.entity)
    }
}

/// The part of a kernel that has the sockets of some processes.
package final class NetworkStack: NetworkNode {
    package let entity: Entity
    let host: SimulatedHost
    let network: SimulatedNetwork
    package var isAlive: Bool { true }

    package init(_ entity: Entity, on host: SimulatedHost, in network: SimulatedNetwork) {
        (self.entity, self.host, self.network) = (entity, host, network)
    }
}
