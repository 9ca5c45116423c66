/// Completes the interrupted fences on nodes that are reachable. Their pods would otherwise keep failed volumes.
package struct FenceCompletion: SupervisorDuty {
    package let name = "completing a fence"
    package let interval = Duration.seconds(15)

    private let supervisor: Supervisor

    package init(_ supervisor: Supervisor) { self.supervisor = supervisor }

    package func pass(now: Duration) async throws {
        let (api, marked) = (supervisor.api, try await supervisor.api.nodesWithMarkedAttachments())
        guard !marked.isEmpty else { return }
        for (node, isReachable) in try await api.nodes() where isReachable && marked.contains(node) {
            let workloads = try await api.workloads(on: node)
            try await forEach(workloads.attachments.filter { $0.node == node && $0.isMarked }) { attachment in
                try await supervisor.fence(attachment)
                for pod in workloads.users(of: attachment) where pod.isMovable && pod.graceSeconds == nil {
                    try await api.delete(pod, .graceful)
                }
                try await supervisor.release(
                    attachment, reason: "Fenced", "node \(node) has lost the volume, so its pods must start again")
            }
        }
    }
}
