/// Moves pods away from lost nodes.
package struct Failover: SupervisorDuty {
    package let name = "failover"
    package let interval = Duration.seconds(2)

    /// A node can stay lost for weeks.
    private static let revisitInterval = Duration.seconds(15)

    private let supervisor: Supervisor
    private let delay: Duration
    private var unreachable = Durations()
    private var nextVisits: [String: Duration] = [:]

    package init(_ supervisor: Supervisor, delay: Duration) { (self.supervisor, self.delay) = (supervisor, delay) }

    package mutating func pass(now: Duration) async throws {
        // Time without an answer does not count: the nodes may not have reached the API server either.
        var durations = unreachable
        unreachable = Durations()
        let nodes = try await supervisor.api.nodes()
        let silent = nodes.filter { !$0.value }.keys.sorted()
        // The fault is then more likely in the control plane or its network.
        durations.observe(silent.count * 2 > nodes.count ? [] : silent, now: now)
        unreachable = durations
        nextVisits = nextVisits.filter { $0.value > now }
        let lost = silent.filter { unreachable.has($0, lasted: delay, now: now) && nextVisits[$0] == nil }
        for node in lost { nextVisits[node] = now + Self.revisitInterval }
        try await forEach(lost) { [self] in try await evacuate($0) }
    }

    private func evacuate(_ node: String) async throws {
        var workloads = try await supervisor.api.workloads(on: node)
        var refusal: (any Error)?
        // A pod that cannot be deleted keeps its volumes.
        for (index, pod) in workloads.pods.enumerated() where pod.node == node && workloads.mayMove(pod) {
            do { try await supervisor.api.delete(pod, .dryRun) } catch {
                (workloads.pods[index].isMovable, refusal) = (false, error)
            }
        }
        try await forEach(FailoverPlan.all(for: node, in: workloads)) { plan in
            try await forEach(plan.attachments) { try await supervisor.fence($0) }
            // A finalizer can keep a pod that was deleted already.
            for pod in plan.pods where pod.graceSeconds != 0 {
                try await supervisor.api.delete(pod, .forced)
                supervisor.log("pod \(pod.namespace)/\(pod.name) was deleted, because node \(node) is unreachable")
            }
            for attachment in plan.attachments {
                try await supervisor.release(
                    attachment, reason: "NodeLost", "node \(node) is unreachable, so it has lost the volume")
            }
        }
        if let refusal { throw refusal }
    }
}
