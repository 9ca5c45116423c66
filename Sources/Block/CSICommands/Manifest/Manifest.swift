import ClusterMap
import Wire

/// The objects of an installation, as YAML.
struct Manifest {
    /// It must have passed its `check`.
    let installation: Installation
    let access: ClusterAccess

    /// The snapshot class is last, because it is the only object whose type Kubernetes may lack.
    var text: String {
        let objects = [namespace, quota, secret, account, driver, controller, nodes, storageClass]
        return (objects + (installation.noSnapshots ? [] : [snapshotClass])).joined(separator: "\n---\n") + "\n"
    }

    private var sidecars: [Sidecar] {
        [.provisioner, .attacher, .resizer] + (installation.noSnapshots ? [] : [.snapshotter])
    }

    private var namespace: String {
        """
        apiVersion: v1
        kind: Namespace
        metadata:
          name: \(installation.namespace)
          labels: {pod-security.kubernetes.io/enforce: privileged}
        """
    }

    /// Some clusters admit the critical priorities only in a namespace that has a quota for them.
    private var quota: String {
        """
        apiVersion: v1
        kind: ResourceQuota
        metadata: {name: critical-pods, namespace: \(installation.namespace)}
        spec:
          hard: {pods: 1M}
          scopeSelector:
            matchExpressions:
            - {scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}
        """
    }

    private var secret: String {
        """
        apiVersion: v1
        kind: Secret
        metadata: {name: cluster, namespace: \(installation.namespace)}
        stringData:
          nacre.conf: |
            [global]
            mon_host = \(access.monitors.map(\.description).joined(separator: ","))
          keyring: |
            [\(installation.entity)]
            key = \(access.key)
        """
    }

    private var supervisorRights: [Sidecar.Right] {
        let forFailover: [Sidecar.Right] = [.core("pods", ["delete"]), .core("pods/status", ["patch"])]
        return [
            .core("events", ["create", "patch"]), .core("nodes", ["list"]), .core("pods", ["list"]),
            .storage("volumeattachments", ["delete"]),
        ] + (installation.failover.failoverAfter == nil ? [] : forFailover)
    }

    /// Only the controller's pod uses the API. OpenShift also asks for the right to run privileged pods.
    private var account: String {
        let rights = supervisorRights + sidecars.flatMap(\.rights)
        let rules = rights.map {
            "- {apiGroups: \(list([$0.group])), resources: \(list([$0.resource])), verbs: \(list($0.verbs))}"
        }
        let namespace = installation.namespace
        return """
            apiVersion: v1
            kind: ServiceAccount
            metadata: {name: controller, namespace: \(namespace)}
            ---
            apiVersion: v1
            kind: ServiceAccount
            metadata: {name: node, namespace: \(namespace)}
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: privileged, namespace: \(namespace)}
            rules:
            - apiGroups: [security.openshift.io]
              resources: [securitycontextconstraints]
              resourceNames: [privileged]
              verbs: [use]
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: privileged, namespace: \(namespace)}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: privileged}
            subjects:
            - {kind: ServiceAccount, name: controller, namespace: \(namespace)}
            - {kind: ServiceAccount, name: node, namespace: \(namespace)}
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: \(namespace)}
            rules:
            \(rules.joined(separator: "\n"))
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: \(namespace)}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: \(namespace)}
            subjects: [{kind: ServiceAccount, name: controller, namespace: \(namespace)}]
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: leader-election, namespace: \(namespace)}
            rules: [{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}]
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: leader-election, namespace: \(namespace)}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: leader-election}
            subjects: [{kind: ServiceAccount, name: controller, namespace: \(namespace)}]
            """
    }

    private var driver: String {
        """
        apiVersion: storage.k8s.io/v1
        kind: CSIDriver
        metadata: {name: \(installation.driver)}
        spec: {attachRequired: true, fsGroupPolicy: File, seLinuxMount: true}
        """
    }

    /// There is one replica, because each sidecar elects its own leader, and only calls to the same process exclude
    /// each other. The election stops the sidecars of a lost node, and keeps those of an upgrade waiting until the
    /// former pod has ended.
    private var controller: String {
        let delay = installation.failover.failoverAfter.map { "\n        - --failover-after=\($0)" } ?? ""
        return """
            apiVersion: apps/v1
            kind: Deployment
            metadata: {name: controller, namespace: \(installation.namespace)}
            spec:
              replicas: 1
              strategy: \(Self.rollout)
              selector: {matchLabels: {app: controller}}
              template:
                metadata: {labels: {app: controller}}
                spec:
                  serviceAccountName: controller\(pullSecret)
                  priorityClassName: system-cluster-critical
                  nodeSelector: \(Self.platform)
                  tolerations:
                  - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
                  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
                  securityContext: {runAsUser: 0, seccompProfile: {type: RuntimeDefault}}
                  volumes:
                  - \(Self.secretVolume)
                  - {name: crashes, emptyDir: {}}
                  - {name: socket, emptyDir: {}}
                  containers:
                  - name: driver
                    image: "\(installation.containerImage)"
                    args:
                    - csi
                    - controller
                    - --socket=/csi/csi.sock
                    - --driver-name=\(installation.driver)
                    - --pool=\(installation.pool)
                    - --name=\(installation.entity)
                    - --service-account=/var/run/secrets/kubernetes.io/serviceaccount\(delay)
                    readinessProbe: \(Self.probe("[test, -S, /csi/csi.sock]"))
                    securityContext: \(Self.unprivileged)
                    volumeMounts: [\(Self.secretMount), \(Self.crashMount), {name: socket, mountPath: /csi}]
            \(sidecars.map(container).joined(separator: "\n"))
            """
    }

    private func container(of sidecar: Sidecar) -> String {
        let common = ["--csi-address=/csi/csi.sock", "--leader-election", "--timeout=2m", "--retry-interval-max=30s"]
        return """
                  - name: \(sidecar.name)
                    image: "\(installation.sidecarRegistry)/\(sidecar.name):\(sidecar.version)"
                    args: \(list(common + sidecar.options))
                    securityContext: \(Self.unprivileged)
                    volumeMounts: [{name: socket, mountPath: /csi}]
            """
    }

    /// With the host's name and process ids, a new gateway sees that its predecessor has ended, and need not wait for
    /// it. The nbd driver answers only in the host's network. Memory limits, liveness probes and evictions would stall
    /// all volumes of the node. /run/nacre may belong to the user of the Debian package.
    ///
    /// An upgrade starts the new pod beside the old one, where it waits. The old one ends once the new one has reached
    /// the cluster. Readiness must not depend on the cluster afterwards: an old pod that is not ready ends at once.
    private var nodes: String {
        """
        apiVersion: apps/v1
        kind: DaemonSet
        metadata: {name: node, namespace: \(installation.namespace)}
        spec:
          updateStrategy: \(Self.rollout)
          selector: {matchLabels: {app: node}}
          template:
            metadata: {labels: {app: node}}
            spec:
              serviceAccountName: node\(pullSecret)
              automountServiceAccountToken: false
              priorityClassName: system-node-critical
              nodeSelector: \(Self.platform)
              tolerations: [{operator: Exists}]
              hostNetwork: true
              hostPID: true
              volumes:
              - \(Self.secretVolume)
              - {name: crashes, emptyDir: {}}
              - {name: run, hostPath: {path: /run/nacre, type: DirectoryOrCreate}}
              - {name: dev, hostPath: {path: /dev, type: Directory}}
              - {name: modules, hostPath: {path: /lib/modules}}
              - {name: kubelet, hostPath: {path: "\(installation.kubeletDir)", type: Directory}}
              containers:
              - name: gateway
                image: "\(installation.containerImage)"
                args:
                - nbd
                - --socket=\(installation.gatewaySocket)
                - --wait
                - --listen=none
                - --metrics-listen=none
                - --name=\(installation.entity)
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  seLinuxOptions: {type: spc_t}
                  capabilities: {drop: [ALL], add: [DAC_OVERRIDE, IPC_LOCK, SYS_RESOURCE]}
                readinessProbe: \(Self.probe("[test, -S, \(installation.gatewaySocket)]"))
                resources: {requests: {cpu: 250m, memory: 256Mi}}
                volumeMounts: [\(Self.secretMount), \(Self.crashMount), {name: run, mountPath: /run/nacre}]
              - name: keep
                image: "\(installation.containerImage)"
                args: [rbd, device, keep, --wait]
                securityContext: {privileged: true}
                volumeMounts:
                - {name: run, mountPath: /run/nacre}
                - {name: dev, mountPath: /dev}
                - {name: modules, mountPath: /lib/modules, readOnly: true}
              - name: driver
                image: "\(installation.containerImage)"
                args:
                - csi
                - node
                - --socket=\(installation.nodeSocket)
                - --registration-socket=\(installation.registrationSocket)
                - --driver-name=\(installation.driver)
                - --wait
                - --node-id=$(NODE)
                - --gateway=\(installation.gatewaySocket)
                - --name=\(installation.entity)
                startupProbe: \(Self.probe("[nacre, df, --name=\(installation.entity)]", failures: 1_000_000))
                env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
                securityContext: {privileged: true}
                volumeMounts:
                - \(Self.secretMount)
                - \(Self.crashMount)
                - {name: run, mountPath: /run/nacre}
                - {name: dev, mountPath: /dev}
                - {name: kubelet, mountPath: "\(installation.kubeletDir)", mountPropagation: Bidirectional}
        """
    }

    private var storageClass: String {
        """
        apiVersion: storage.k8s.io/v1
        kind: StorageClass
        metadata: {name: "\(installation.instance)"}
        provisioner: \(installation.driver)
        allowVolumeExpansion: true
        mountOptions: [discard]
        """
    }

    private var snapshotClass: String {
        """
        apiVersion: snapshot.storage.k8s.io/v1
        kind: VolumeSnapshotClass
        metadata:
          name: "\(installation.instance)"
          annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}
        driver: \(installation.driver)
        deletionPolicy: Delete
        """
    }

    private var pullSecret: String {
        installation.imagePullSecret.map { "\n      imagePullSecrets: [{name: \"\($0)\"}]" } ?? ""
    }

    private static func probe(_ command: String, failures: Int = 3) -> String {
        "{exec: {command: \(command)}, periodSeconds: 10, timeoutSeconds: 60, failureThreshold: \(failures)}"
    }

    /// A pod stays until its successor is ready, so a missing image stops nothing.
    private static let rollout = "{type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}"
    private static let platform = "{kubernetes.io/os: linux, kubernetes.io/arch: amd64}"
    private static let secretVolume = "{name: cluster, secret: {secretName: cluster, defaultMode: \(0o400)}}"
    private static let secretMount = "{name: cluster, mountPath: /etc/nacre, readOnly: true}"
    /// Crash reports outlive their container there, so that the next one sends them to the monitors.
    private static let crashMount = "{name: crashes, mountPath: /root/.local/state}"
    private static let unprivileged =
        "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}"

    private func list(_ words: [String]) -> String { "[" + words.map { "\"\($0)\"" }.joined(separator: ", ") + "]" }
}
