/// A program of Kubernetes' storage group that turns objects of the API into calls of the controller.
struct Sidecar {
    /// What a sidecar may do with a resource in all namespaces.
    struct Right {
        let group: String
        let resource: String
        let verbs: [String]

        static func core(_ resource: String, _ verbs: [String]) -> Right {
            Right(group: "", resource: resource, verbs: verbs)
        }

        static func storage(_ resource: String, _ verbs: [String]) -> Right {
            Right(group: "storage.k8s.io", resource: resource, verbs: verbs)
        }

        static func snapshot(_ resource: String, _ verbs: [String]) -> Right {
            Right(group: "snapshot.storage.k8s.io", resource: resource, verbs: verbs)
        }
    }

    let name: String
    /// The version that the suite `kubernetes` requires, and that the manual names.
    let version: String
    var options: [String] = []
    let rights: [Right]

    private static let read = ["get", "list", "watch"]

    static let provisioner = Sidecar(
        name: "csi-provisioner", version: "v6.3.0", options: ["--default-fstype=ext4", "--extra-create-metadata"],
        rights: [
            .core("persistentvolumes", read + ["create", "patch", "delete"]),
            .core("persistentvolumeclaims", read + ["update"]),
            .storage("storageclasses", read),
            .storage("volumeattachments", read),
            .storage("volumeattributesclasses", ["get"]),
            .snapshot("volumesnapshots", read + ["update"]),
            .snapshot("volumesnapshotcontents", ["get"]),
        ])

    static let attacher = Sidecar(
        name: "csi-attacher", version: "v4.12.0",
        rights: [
            .core("persistentvolumes", read + ["patch"]),
            .storage("csinodes", read),
            .storage("volumeattachments", read + ["patch"]),
            .storage("volumeattachments/status", ["patch"]),
        ])

    /// Volumes grow while they are in use, so it need not watch all pods.
    static let resizer = Sidecar(
        name: "csi-resizer", version: "v2.2.1", options: ["--handle-volume-inuse-error=false"],
        rights: [
            .core("persistentvolumes", read + ["patch"]),
            .core("persistentvolumeclaims", read),
            .core("persistentvolumeclaims/status", ["patch"]),
            .storage("volumeattributesclasses", read),
        ])

    static let snapshotter = Sidecar(
        name: "csi-snapshotter", version: "v8.6.0",
        rights: [
            .snapshot("volumesnapshotclasses", read),
            .snapshot("volumesnapshotcontents", read + ["update", "patch"]),
            .snapshot("volumesnapshotcontents/status", ["update", "patch"]),
        ])
}
