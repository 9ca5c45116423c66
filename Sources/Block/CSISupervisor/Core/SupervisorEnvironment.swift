import CSIVolumes
import RBD

package enum PodDeletion: Sendable {
    /// Only asks whether the pod may be deleted. A policy or a webhook can refuse that.
    case dryRun
    case graceful
    /// Does not wait for the node.
    case forced
}

/// The API server of Kubernetes.
package protocol KubernetesAPI: Sendable {
    /// Whether each node is reachable.
    func nodes() async throws -> [String: Bool]
    func volumes() async throws -> [Workloads.Volume]
    /// The pods and attachments of one node, or of all.
    func workloads(on node: String?) async throws -> Workloads
    func nodesWithMarkedAttachments() async throws -> Set<String>
    func mark(_ attachment: Workloads.Attachment) async throws
    func delete(_ pod: Workloads.Pod, _ deletion: PodDeletion) async throws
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
