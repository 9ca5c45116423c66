import CSISupervisor
import GRPC
import Testing
import Wire

@Suite struct KubernetesClientTests {
    private static let owner = #""ownerReferences": [{"apiVersion": "apps/v1", "kind": "KIND", "controller": true}]"#

    private static func pod(_ name: String, kind: String = "StatefulSet", spec: String = "", phase: String = "Running")
        -> String
    {
        """
        {"metadata": {"name": "\(name)", "namespace": "n", "uid": "u", \(owner.replacing("KIND", with: kind))},
         "spec": {\(spec) "nodeName": "a"}, "status": {"phase": "\(phase)"}}
        """
    }

    @Test func podsAreReadFromAllPages() async throws {
        let volumes = """
            "volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "data"}}, {"name": "b", "ephemeral": {}},
              {"name": "c", "projected": {}}],
            "tolerations": [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "tolerationSeconds": 300}],
            """
        let first = [Self.pod("plain", spec: volumes), Self.pod("done", phase: "Succeeded")]
        let second = [
            Self.pod("daemon", kind: "DaemonSet"),
            Self.pod("tolerant", spec: #""tolerations": [{"operator": "Exists"}],"#),
            Self.pod("inline", spec: #""volumes": [{"name": "a", "iscsi": {}}],"#),
        ]
        let client = KubernetesClient(driver: "csi.nacre") { _, path, _ in
            let items = !path.hasPrefix("/api/v1/pods") ? [] : path.hasSuffix("continue=next") ? second : first
            let position = items == first ? #""continue": "next""# : ""
            return (200, Bytes(#"{"metadata": {\#(position)}, "items": [\#(items.joined(separator: ","))]}"#))
        }
        let pods = try await client.workloads(on: "a").pods
        #expect(pods.map(\.name) == ["plain", "daemon", "tolerant", "inline"])
        #expect(pods.map(\.isMovable) == [true, false, false, true])
        #expect(pods.map(\.hasOtherStorage) == [false, false, false, true] && pods[0].claims == ["data", "plain-b"])
    }

    @Test func refusalIsAnErrorWithItsReason() async {
        let client = KubernetesClient(driver: "csi.nacre") { _, _, _ in (403, Bytes(#"{"message": "forbidden"}"#)) }
        let error = await #expect(throws: RPCError.self) { try await client.nodes() }
        #expect(error?.message == "Kubernetes refuses GET /api/v1/nodes: forbidden")
    }
}
