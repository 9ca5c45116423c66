import CSIVolumes

/// Tells claims why their writes wait, and fences the volumes of pods that a full pool keeps from ending.
package struct FullPoolWatch: SupervisorDuty {
    package let name = "the check for full pools"
    package let interval = Duration.seconds(15)

    /// Kubernetes keeps an event for an hour.
    private static let eventInterval = Duration.seconds(1800)
    /// How long after its grace period a pod may still use the reserve to end.
    private static let stopTimeout = Duration.seconds(30)

    private let supervisor: Supervisor
    private var terminating = Durations()
    private var warnings: [VolumeID: Duration] = [:]

    package init(_ supervisor: Supervisor) { self.supervisor = supervisor }

    package mutating func pass(now: Duration) async throws {
        let (api, volumes) = (supervisor.api, supervisor.volumes)
        guard try await volumes.hasFullPools() else { return (terminating, warnings) = (Durations(), [:]) }
        let (workloads, nodes) = (try await api.workloads(on: nil), try await api.nodes())
        let full = try await volumes.fullPools(of: workloads.attachments.map(\.volume.id))
        for volume in workloads.attachments.map(\.volume) {
            guard let pool = full[volume.id], warnings[volume.id].map({ now - $0 >= Self.eventInterval }) ?? true else {
                continue
            }
            // A namespace that is being deleted takes no events.
            try? await api.warn(about: volume, reason: "PoolFull", "writes wait, because \(pool.reason)")
            warnings[volume.id] = now
        }
        let stopping = workloads.pods.filter { $0.graceSeconds != nil && nodes[$0.node] == true }
        terminating.observe(stopping.map(\.uid), now: now)
        let overdue = Set(
            stopping.filter {
                terminating.has($0.uid, lasted: .seconds($0.graceSeconds ?? 0) + Self.stopTimeout, now: now)
            })
        let blockedNodes = Set(overdue.map(\.node))
        let blocked = workloads.attachments.filter { attachment in
            guard full[attachment.volume.id] != nil, blockedNodes.contains(attachment.node) else { return false }
            let users = workloads.users(of: attachment)
            return !users.isEmpty && overdue.isSuperset(of: users)
        }
        try await forEach(blocked) { [supervisor] attachment in
            try await supervisor.fence(attachment)
            try await supervisor.release(
                attachment, reason: "Fenced",
                "its pods could not stop on a full pool, so their writes have failed; what they had synced is kept")
        }
    }
}
