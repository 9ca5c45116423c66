import CSIVolumes
import RBD

/// The fields of Kubernetes' objects that the supervisor reads.
enum KubernetesObjects {
    struct List<Item: Decodable>: Decodable {
        struct Position: Decodable { var `continue`: String? }
        var metadata: Position
        var items: [Item]?
    }

    struct Metadata: Decodable {
        struct Owner: Decodable {
            var apiVersion: String
            var kind: String
            var controller: Bool?
        }
        var name: String
        var namespace: String?
        var uid: String
        var deletionTimestamp: String?
        var deletionGracePeriodSeconds: Int?
        var ownerReferences: [Owner]?
        var annotations: [String: String]?
    }

    struct Node: Decodable {
        struct Status: Decodable {
            struct Condition: Decodable {
                var type: String
                var status: String
            }
            var conditions: [Condition]?
        }
        var metadata: Metadata
        var status: Status?

        /// A node that reports that it is not ready can end its pods itself.
        var isReachable: Bool { status?.conditions?.first { $0.type == "Ready" }?.status != "Unknown" }
    }

    struct Pod: Decodable {
        struct Spec: Decodable {
            var nodeName: String?
            var volumes: [PodVolume]?
            var tolerations: [Toleration]?
        }
        struct Toleration: Decodable {
            var key: String?
            var effect: String?
            var tolerationSeconds: Int?

            var keepsOnUnreachableNode: Bool {
                tolerationSeconds == nil && [nil, "", "node.kubernetes.io/unreachable"].contains(key)
                    && [nil, "", "NoExecute"].contains(effect)
            }
        }
        struct Status: Decodable { var phase: String? }
        var metadata: Metadata
        var spec: Spec
        var status: Status?

        private static let controllers: Set = [
            "apps/v1 ReplicaSet", "apps/v1 StatefulSet", "v1 ReplicationController", "batch/v1 Job",
        ]

        /// Nil unless it may run on a node.
        var summary: Workloads.Pod? {
            guard let node = spec.nodeName, !["Succeeded", "Failed"].contains(status?.phase) else { return nil }
            let volumes = spec.volumes ?? []
            var pod = Workloads.Pod(
                namespace: metadata.namespace ?? "", name: metadata.name, uid: metadata.uid, node: node,
                claims: volumes.compactMap {
                    $0.sources.contains("ephemeral") ? "\(metadata.name)-\($0.name)" : $0.claim
                })
            let owner = metadata.ownerReferences?.first { $0.controller == true }
            pod.isMovable =
                owner.map { Self.controllers.contains("\($0.apiVersion) \($0.kind)") } == true
                && spec.tolerations?.contains(where: \.keepsOnUnreachableNode) != true
            pod.isOfJob = owner?.kind == "Job"
            pod.hasOtherStorage = volumes.contains { !$0.sources.isSubset(of: PodVolume.knownSources) }
            pod.graceSeconds = metadata.deletionTimestamp.map { _ in metadata.deletionGracePeriodSeconds ?? 0 }
            return pod
        }
    }

    struct PodVolume: Decodable {
        /// Claims, and what ends with the pod or stays on its node.
        static let knownSources: Set = [
            "persistentVolumeClaim", "ephemeral", "configMap", "csi", "downwardAPI", "emptyDir", "hostPath", "image",
            "projected", "secret",
        ]

        let name: String
        let claim: String?
        let sources: Set<String>

        private struct Claim: Decodable { var claimName: String }
        private struct Key: CodingKey {
            let stringValue: String
            var intValue: Int? { nil }
            init(stringValue: String) { self.stringValue = stringValue }
            init?(intValue: Int) { nil }
        }

        init(from decoder: any Decoder) throws {
            let fields = try decoder.container(keyedBy: Key.self)
            name = try fields.decode(String.self, forKey: Key(stringValue: "name"))
            claim = try fields.decodeIfPresent(Claim.self, forKey: Key(stringValue: "persistentVolumeClaim"))?.claimName
            sources = Set(fields.allKeys.map(\.stringValue)).subtracting(["name"])
        }
    }

    struct PersistentVolume: Decodable {
        struct Spec: Decodable {
            var csi: Source?
            var claimRef: Claim?
            var storageClassName: String?
            var volumeMode: String?
            var accessModes: [String]?
        }
        struct Source: Decodable {
            var driver: String
            var volumeHandle: String
        }
        struct Claim: Decodable {
            var namespace: String?
            var name: String?
            var uid: String?
        }
        struct Status: Decodable { var phase: String? }
        var metadata: Metadata
        var spec: Spec
        var status: Status?

        /// Nil unless it is the driver's, and bound. The claim of a released one may be another's by now.
        func summary(for driver: String) -> Workloads.Volume? {
            guard let source = spec.csi, source.driver == driver, let id = VolumeID(source.volumeHandle),
                status?.phase == "Bound", let namespace = spec.claimRef?.namespace, let name = spec.claimRef?.name
            else { return nil }
            var claim = VolumeClaim(namespace: namespace, name: name)
            (claim.storageClass, claim.volumeMode) = (spec.storageClassName ?? "", spec.volumeMode)
            claim.accessModes = spec.accessModes ?? []
            return Workloads.Volume(name: metadata.name, id: id, claim: claim, claimUID: spec.claimRef?.uid ?? "")
        }
    }

    struct VolumeAttachment: Decodable {
        struct Spec: Decodable {
            struct Source: Decodable { var persistentVolumeName: String? }
            var nodeName: String
            var source: Source
        }
        var metadata: Metadata
        var spec: Spec
    }
}
