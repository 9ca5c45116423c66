import CommandSupport
import Glibc
import RBD

/// For each volume, a PersistentVolume and a claim that can only be bound to each other, as YAML.
struct Bindings {
    private let volumes: [ClaimedVolume]
    private let instance: String

    /// Throws if two images name one claim. No value that passes needs escaping.
    init(_ volumes: [ClaimedVolume], instance: String) throws(CommandError) {
        (self.volumes, self.instance) = (volumes, instance)
        var seen: [String: ImageSpec] = [:]
        for volume in volumes {
            let claim = volume.claim
            let words =
                [claim.namespace, claim.name, claim.storageClass ?? "", claim.volumeMode ?? ""] + claim.accessModes
            guard !claim.namespace.isEmpty, !claim.name.isEmpty,
                words.joined().allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || ".-".contains($0)) })
            else {
                throw CommandError(
                    errno: EINVAL, "the claim of '\(volume.spec)' is not valid: correct it with 'rbd image-meta set'")
            }
            if let other = seen.updateValue(volume.spec, forKey: "\(claim)") {
                throw CommandError(
                    errno: EEXIST,
                    "'\(other)' and '\(volume.spec)' both name the claim \(claim): give the images to bind")
            }
        }
    }

    var text: String {
        let namespaces = Set(volumes.map(\.claim.namespace)).subtracting(["default"]).sorted().map {
            "apiVersion: v1\nkind: Namespace\nmetadata: {name: \"\($0)\"}"
        }
        return (namespaces + volumes.map(objects)).joined(separator: "\n---\n") + "\n"
    }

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
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {namespace: "\(claim.namespace)", name: "\(claim.name)"}
            spec:
            \(common)
              resources: {requests: {storage: "\(size)"}}
              volumeName: \(name)
            """
    }

    private static func escaped(_ scalar: Unicode.Scalar) -> String {
        let digits = String(scalar.value, radix: 16)
        return "\\U" + String(repeating: "0", count: 8 - digits.count) + digits
    }
}
