import Messenger
import Simulation
import Wire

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
    private var stateMachines: [WeakStateMachine] = []

    private struct WeakStateMachine { weak var object: (any InvariantChecking)? }

    init(id: Int, on host: SimulatedHost, stack: NetworkStack) {
        (self.id, self.host, self.stack, entity) = (id, host, stack, stack.entity)
    }

    func add(_ machine: any InvariantChecking) {
        stateMachines.removeAll { $0.object == nil }
        stateMachines.append(WeakStateMachine(object: machine))
    }

    /// Call this between two events: a thread is suspended only while it waits for its descriptors.
    func checkInvariants() { for machine in stateMachines { machine.object?.checkInvariants() } }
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
