import CSIVolumes
import RBD

/// The API server of Kubernetes.
package protocol KubernetesAPI: Sendable {
    /// Whether each node is reachable.
    func nodes() async throws -> [String: Bool]
    func volumes() async throws -> [Workloads.Volume]
    /// The pods and attachments of one node, or of all.
    func workloads(on node: String?) async throws -> Workloads
    /// Deletes the pod without waiting for its node.
    func delete(_ pod: Workloads.Pod) async throws
    func delete(_ attachment: Workloads.Attachment) async throws
    /// Adds a warning to the events of the volume's claim.
    func warn(about volume: Workloads.Volume, reason: String, _ message: String) async throws
}

/// What the supervisor does with volumes.
package protocol SupervisedVolumes: Sendable {
    /// When this returns, the node can never write to the volume again under its attachment.
    func fence(_ id: VolumeID, on node: String) async throws
    func hasFullPools() async throws -> Bool
    /// Those of the volumes whose pools are full.
    func fullPools(of ids: [VolumeID]) async throws -> [VolumeID: FullPool]
    func record(_ claim: VolumeClaim, of id: VolumeID) async throws
}
