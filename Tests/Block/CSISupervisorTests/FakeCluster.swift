import CSISupervisor
import CSIVolumes
import GRPC
import RBD
import Synchronization

/// Kubernetes and the volumes of its claims. Each claim has a volume, unless its name begins with "foreign".
final class FakeCluster: KubernetesAPI, SupervisedVolumes {
    struct State {
        var nodes = ["a": true, "b": true, "c": true]
        var pods: [Workloads.Pod] = []
        var attachments: [Workloads.Attachment] = []
        var isFull = false
        /// Steps that fail.
        var failing: Set<String> = []
        var steps: [String] = []
    }

    private let stored = Mutex(State())

    var state: State {
        get { stored.withLock { $0 } }
        set { stored.withLock { $0 = newValue } }
    }

    static func volume(_ name: String) throws -> Workloads.Volume {
        var claim = VolumeClaim(namespace: "n", name: name)
        claim.accessModes = [name.hasPrefix("shared") ? "ReadWriteMany" : "ReadWriteOnce"]
        let id = try VolumeID(existing: "00000000-0000-0000-0000-000000000000.1.\(name)")
        return Workloads.Volume(name: name, id: id, claim: claim, claimUID: name)
    }

    func add(
        _ name: String, on node: String = "a", _ claims: String..., change: (inout Workloads.Pod) -> Void = { _ in }
    )
        throws
    {
        var pod = Workloads.Pod(namespace: "n", name: name, uid: name, node: node, claims: claims)
        change(&pod)
        state.pods.append(pod)
        for claim in claims where !claim.hasPrefix("foreign") {
            let new = Workloads.Attachment(
                name: "\(claim)@\(node)", uid: "", node: node, volume: try Self.volume(claim))
            if !state.attachments.contains(new) { state.attachments.append(new) }
        }
    }

    /// The steps since the last call.
    func takeSteps() -> [String] {
        defer { state.steps = [] }
        return state.steps
    }

    private func step(_ name: String, _ change: (inout State) -> Void = { _ in }) throws {
        try stored.withLock { state in
            guard !state.failing.contains(name) else { throw RPCError(.unavailable, name) }
            state.steps.append(name)
            change(&state)
        }
    }

    func nodes() throws -> [String: Bool] {
        guard !state.failing.contains("nodes") else { throw RPCError(.unavailable, "no answer") }
        return state.nodes
    }

    func volumes() throws -> [Workloads.Volume] {
        try Set(state.pods.flatMap(\.claims)).filter { !$0.hasPrefix("foreign") }.map(Self.volume)
    }

    func workloads(on node: String?) throws -> Workloads {
        Workloads(pods: state.pods, volumes: try volumes(), attachments: state.attachments)
    }

    func nodesWithMarkedAttachments() -> Set<String> { Set(state.attachments.filter(\.isMarked).map(\.node)) }

    func mark(_ attachment: Workloads.Attachment) {
        stored.withLock { state in
            if let index = state.attachments.firstIndex(of: attachment) { state.attachments[index].isMarked = true }
        }
    }

    func delete(_ pod: Workloads.Pod, _ deletion: PodDeletion) throws {
        guard !state.failing.contains("policy for \(pod.name)") else { throw RPCError(.unavailable, "denied") }
        guard deletion != .dryRun else { return }
        try step("\(deletion == .forced ? "delete" : "stop") \(pod.name)") { $0.pods.removeAll { $0 == pod } }
    }

    func delete(_ attachment: Workloads.Attachment) throws {
        try step("delete \(attachment.name)") { $0.attachments.removeAll { $0.name == attachment.name } }
    }

    func warn(about volume: Workloads.Volume, reason: String, _ message: String) throws {
        try step("\(reason) \(volume.name)")
    }

    func fence(_ id: VolumeID, on node: String) throws { try step("fence \(id.identity.id)@\(node)") }
    func hasFullPools() -> Bool { state.isFull }
    func record(_ claim: VolumeClaim, of id: VolumeID) {}

    func fullPools(of ids: [VolumeID]) -> [VolumeID: FullPool] {
        let full = ids.filter { !$0.identity.id.hasPrefix("roomy") }
        return Dictionary(full.map { ($0, FullPool(reason: "", hasReserve: true)) }) { $1 }
    }
}
