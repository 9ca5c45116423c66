import CSIVolumes
import RBD

/// The objects of Kubernetes that decide whether a volume is fenced, at one moment.
package struct Workloads: Sendable {
    package struct Pod: Hashable, Sendable {
        package var namespace: String
        package var name: String
        package var uid: String
        package var node: String
        /// The names of its claims.
        package var claims: [String]
        /// True if a controller would recreate it on another node, and it does not ask to stay on an unreachable one.
        package var isMovable = true
        /// A Job may replace its pod only once that has failed.
        package var isOfJob = false
        /// True if it has persistent storage without a claim, such as an iSCSI disk.
        package var hasOtherStorage = false
        /// Its grace period, once it is being deleted.
        package var graceSeconds: Int?

        package init(namespace: String, name: String, uid: String, node: String, claims: [String]) {
            (self.namespace, self.name, self.uid, self.node, self.claims) = (namespace, name, uid, node, claims)
        }
    }

    /// A bound PersistentVolume of this driver.
    package struct Volume: Hashable, Sendable {
        package var name: String
        package var id: VolumeID
        package var claim: VolumeClaim
        package var claimUID: String

        package init(name: String, id: VolumeID, claim: VolumeClaim, claimUID: String) {
            (self.name, self.id, self.claim, self.claimUID) = (name, id, claim, claimUID)
        }
    }

    /// A VolumeAttachment.
    package struct Attachment: Hashable, Sendable {
        package var name: String
        package var uid: String
        package var node: String
        package var volume: Volume
        /// True once a fence has begun. It must then be completed, even if the node returns.
        package var isMarked = false

        package init(name: String, uid: String, node: String, volume: Volume) {
            (self.name, self.uid, self.node, self.volume) = (name, uid, node, volume)
        }
    }

    /// Those that have not finished.
    package var pods: [Pod]
    package let attachments: [Attachment]
    private let claims: Set<String>

    package init(pods: [Pod], volumes: [Volume], attachments: [Attachment]) {
        (self.pods, self.attachments) = (pods, attachments)
        claims = Set(volumes.map(\.claim.description))
    }

    /// True if the pod would be recreated, and has persistent volumes, which are all ours.
    func mayMove(_ pod: Pod) -> Bool {
        pod.isMovable && !pod.hasOtherStorage && !pod.claims.isEmpty
            && pod.claims.allSatisfy { claims.contains("\(pod.namespace)/\($0)") }
    }

    func users(of attachment: Attachment) -> [Pod] {
        let claim = attachment.volume.claim
        return pods.filter {
            $0.node == attachment.node && $0.namespace == claim.namespace && $0.claims.contains(claim.name)
        }
    }
}
