import FoundationEssentials
import GRPC
import JSONTree
import Wire

/// The requests of the supervisor, in the REST API of Kubernetes.
package struct KubernetesClient: KubernetesAPI {
    /// Sends a request with a path and an optional body of JSON. That of PATCH is a strategic merge.
    package typealias Transport =
        @Sendable (_ method: String, _ path: String, _ body: Bytes?) async throws -> (
            status: Int, body: Bytes
        )

    private static let attachments = "/apis/storage.k8s.io/v1/volumeattachments"
    private static let pageItems = 500

    private let driver: String
    private let transport: Transport

    package init(driver: String, transport: @escaping Transport) { (self.driver, self.transport) = (driver, transport) }

    package func nodes() async throws -> [String: Bool] {
        let all: [KubernetesObjects.Node] = try await list("/api/v1/nodes")
        return Dictionary(all.map { ($0.metadata.name, $0.isReachable) }) { $1 }
    }

    package func volumes() async throws -> [Workloads.Volume] {
        let all: [KubernetesObjects.PersistentVolume] = try await list("/api/v1/persistentvolumes")
        return all.compactMap { $0.summary(for: driver) }
    }

    /// Reads the pods last, so that it knows the users of each attachment.
    package func workloads(on node: String?) async throws -> Workloads {
        let attachments: [KubernetesObjects.VolumeAttachment] = try await list(Self.attachments)
        let volumes = try await volumes()
        let pods: [KubernetesObjects.Pod] = try await list(
            "/api/v1/pods", node.map { "&fieldSelector=spec.nodeName%3D\($0)" } ?? "")
        let byName = Dictionary(volumes.map { ($0.name, $0) }) { $1 }
        return Workloads(
            pods: pods.compactMap(\.summary), volumes: volumes,
            attachments: attachments.filter { [nil, $0.spec.nodeName].contains(node) }.compactMap { found in
                guard let volume = byName[found.spec.source.persistentVolumeName ?? ""] else { return nil }
                var attachment = Workloads.Attachment(
                    name: found.metadata.name, uid: found.metadata.uid, node: found.spec.nodeName, volume: volume)
                attachment.isMarked = isMarked(found)
                return attachment
            })
    }

    private var markKey: String { "\(driver)/fenced" }

    private func isMarked(_ attachment: KubernetesObjects.VolumeAttachment) -> Bool {
        attachment.metadata.annotations?[markKey] != nil && attachment.metadata.deletionTimestamp == nil
    }

    package func nodesWithMarkedAttachments() async throws -> Set<String> {
        let attachments: [KubernetesObjects.VolumeAttachment] = try await list(Self.attachments)
        return Set(attachments.filter(isMarked).map(\.spec.nodeName))
    }

    /// Like each change, it names the uid, and so spares a newer object of the same name.
    package func mark(_ attachment: Workloads.Attachment) async throws {
        let metadata = JSONValue.object([
            "uid": .text(attachment.uid), "annotations": .object([markKey: .text("true")]),
        ])
        _ = try await send("PATCH", "\(Self.attachments)/\(attachment.name)", .object(["metadata": metadata]))
    }

    package func delete(_ pod: Workloads.Pod, _ deletion: PodDeletion) async throws {
        let path = "/api/v1/namespaces/\(pod.namespace)/pods/\(pod.name)"
        switch deletion {
        case .dryRun: try await delete(path, uid: pod.uid, ["dryRun": .list([.text("All")])])
        case .graceful: try await delete(path, uid: pod.uid)
        case .forced:
            if pod.isOfJob { try await markAsDisrupted(path, uid: pod.uid) }
            try await delete(path, uid: pod.uid, ["gracePeriodSeconds": .number(0)])
        }
    }

    /// With this condition, the policy of a Job can ignore the failure.
    private func markAsDisrupted(_ path: String, uid: String) async throws {
        let condition = ["type": "DisruptionTarget", "status": "True", "reason": "NodeLost"].mapValues(JSONValue.text)
        let patch = JSONValue.object([
            "metadata": .object(["uid": .text(uid)]),
            "status": .object(["phase": .text("Failed"), "conditions": .list([.object(condition)])]),
        ])
        _ = try await send("PATCH", path + "/status", patch, accepting: [404])
    }

    package func delete(_ attachment: Workloads.Attachment) async throws {
        try await delete("\(Self.attachments)/\(attachment.name)", uid: attachment.uid)
    }

    private func delete(_ path: String, uid: String, _ options: [String: JSONValue] = [:]) async throws {
        let body = options.merging(["preconditions": .object(["uid": .text(uid)])]) { $1 }
        _ = try await send("DELETE", path, .object(body), accepting: [404, 409])
    }

    package func warn(about volume: Workloads.Volume, reason: String, _ message: String) async throws {
        let (claim, now) = (volume.claim, JSONValue.text(Date().formatted(.iso8601)))
        let subject = [
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": claim.namespace, "name": claim.name,
            "uid": volume.claimUID,
        ]
        let event = JSONValue.object([
            "metadata": .object(["generateName": .text("\(driver)-")]),
            "involvedObject": .object(subject.mapValues(JSONValue.text)), "type": .text("Warning"),
            "reason": .text(reason), "message": .text(message), "source": .object(["component": .text(driver)]),
            "firstTimestamp": now, "lastTimestamp": now, "count": .number(1),
        ])
        _ = try await send("POST", "/api/v1/namespaces/\(claim.namespace)/events", event)
    }

    private func list<Item: Decodable>(_ path: String, _ filter: String = "") async throws -> [Item] {
        var (items, token) = ([Item](), "")
        repeat {
            let query = "?limit=\(Self.pageItems)\(filter)" + (token.isEmpty ? "" : "&continue=\(token)")
            let body = try await send("GET", path + query)
            let page = try JSONDecoder().decode(KubernetesObjects.List<Item>.self, from: Data(body.array))
            items += page.items ?? []
            token = page.metadata.continue ?? ""
        } while !token.isEmpty
        return items
    }

    private func send(_ method: String, _ path: String, _ body: JSONValue? = nil, accepting: Set<Int> = []) async throws
        -> Bytes
    {
        let (status, answer) = try await transport(method, path, body?.bytes)
        guard (200..<300).contains(status) || accepting.contains(status) else {
            let reason = JSONValue(parsing: answer)?["message"]?.scalar ?? "status \(status)"
            throw RPCError(.unavailable, "Kubernetes refuses \(method) \(path.prefix { $0 != "?" }): \(reason)")
        }
        return answer
    }
}
