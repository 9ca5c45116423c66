import CommandSupport
import Glibc
import RBD

/// For each volume, a PersistentVolume and a claim that can only be bound to each other, as YAML.
struct Bindings {
    let volumes: [ClaimedVolume]
    /// Why the other images are left out.
    private(set) var problems: [CommandError] = []
    private let instance: String

    init(_ candidates: [ClaimedVolume], instance: String) {
        self.instance = instance
        var volumes: [ClaimedVolume] = []
        for (claim, group) in Dictionary(grouping: candidates, by: \.claim.description).sorted(by: { $0.key < $1.key })
        {
            let names = group.map { "'\($0.spec)'" }.joined(separator: " and ")
            if !group.allSatisfy({ Self.needsNoEscaping($0.claim) }) {
                problems.append(
                    CommandError(
                        errno: EINVAL, "the claim of \(names) is not valid: correct it with 'rbd image-meta set'"))
            } else if group.count > 1 {
                problems.append(CommandError(errno: EEXIST, "\(names) name the claim \(claim): give the image to bind"))
            } else {
                volumes += group
            }
        }
        self.volumes = volumes
    }

    private static func needsNoEscaping(_ claim: VolumeClaim) -> Bool {
        let words = [claim.namespace, claim.name, claim.storageClass ?? "", claim.volumeMode ?? ""] + claim.accessModes
        return !claim.namespace.isEmpty && !claim.name.isEmpty
            && words.joined().allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-".contains($0)) }
    }

    /// It has no namespaces: applying one would remove the labels of an existing one.
    var text: String { volumes.map { objects(of: $0) + "\n" }.joined(separator: "---\n") }

    /// The image is retained, because it may be the only copy, and a mistake in the new cluster must not delete it.
    private func objects(of volume: ClaimedVolume) -> String {
        let (claim, size) = (volume.claim, volume.header.size.rawValue)
        let name = "\(instance)-\(volume.id.identity.pool.rawValue)-\(volume.id.identity.id.lowercased())"
        let mode = claim.volumeMode ?? "Filesystem"
        let access = (claim.accessModes.isEmpty ? ["ReadWriteOnce"] : claim.accessModes).map { "\"\($0)\"" }
        let common = """
              storageClassName: "\(claim.storageClass ?? instance)"
              accessModes: [\(access.joined(separator: ", "))]
              volumeMode: "\(mode)"
            """
        let claimObject = """
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {namespace: "\(claim.namespace)", name: "\(claim.name)"}
            spec:
            \(common)
              resources: {requests: {storage: "\(size)"}}
            """
        guard !volume.lacksFileSystem else { return claimObject }
        let handle = "\(volume.id)".unicodeScalars.map {
            (32..<127).contains($0.value) && $0 != "\"" && $0 != "\\" ? "\($0)" : Self.escaped($0)
        }
        return """
            apiVersion: v1
            kind: PersistentVolume
            metadata:
              name: \(name)
              annotations: {pv.kubernetes.io/provisioned-by: csi.\(instance)}
            spec:
            \(common)
              capacity: {storage: "\(size)"}
              claimRef: {namespace: "\(claim.namespace)", name: "\(claim.name)"}
              persistentVolumeReclaimPolicy: Retain\(mode == "Block" ? "" : "\n  mountOptions: [discard]")
              csi: {driver: csi.\(instance), volumeHandle: "\(handle.joined())"}
            ---
            \(claimObject)
              volumeName: \(name)
            """
    }

    private static func escaped(_ scalar: Unicode.Scalar) -> String {
        let digits = String(scalar.value, radix: 16)
        return "\\U" + String(repeating: "0", count: 8 - digits.count) + digits
    }
}
