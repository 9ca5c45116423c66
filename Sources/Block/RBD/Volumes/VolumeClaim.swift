import Protocol
import RADOS
import Storage
import Wire

/// The Kubernetes claim of a volume. It is in the image's metadata, so backups and mirrors have it too.
package struct VolumeClaim: Hashable, Sendable, CustomStringConvertible {
    package var namespace: String
    package var name: String
    /// Nil for what was not recorded.
    package var storageClass: String?
    package var volumeMode: String?
    package var accessModes: [String] = []

    private static let prefix = "csi."
    /// The provisioner's parameters have the same names.
    private static let (namespaceKey, nameKey) = ("csi.storage.k8s.io/pvc/namespace", "csi.storage.k8s.io/pvc/name")
    private static let (classKey, modeKey, accessKey) = (
        "csi.nacre/storage-class", "csi.nacre/volume-mode", "csi.nacre/access-modes"
    )

    package init(namespace: String, name: String) { (self.namespace, self.name) = (namespace, name) }

    /// Nil unless the pairs name a claim.
    package init?(_ pairs: some Sequence<(key: String, value: String)>) {
        let values = Dictionary(pairs.map { ($0.key, $0.value) }) { $1 }
        guard let namespace = values[Self.namespaceKey], let name = values[Self.nameKey] else { return nil }
        self.init(namespace: namespace, name: name)
        (storageClass, volumeMode) = (values[Self.classKey], values[Self.modeKey])
        accessModes = values[Self.accessKey]?.split(separator: ",").map(String.init) ?? []
    }

    package init?(of info: ImageInfo, in store: ImageStore) async throws(RBDError) {
        let metadata = try await ImageMetadata(store).metadata(of: info, beginningWith: Self.prefix)
        self.init(metadata.map { (key: $0.key, value: $0.value) })
    }

    package var description: String { "\(namespace)/\(name)" }

    /// The steps that replace the claim in a header. A clone must not keep that of its parent.
    package static func steps(recording claim: VolumeClaim?) -> [ObjectOperation] {
        let values = [
            (namespaceKey, claim?.namespace), (nameKey, claim?.name), (classKey, claim?.storageClass),
            (modeKey, claim?.volumeMode), (accessKey, claim?.accessModes.joined(separator: ",")),
        ].map { (key: ImageNaming.metadataKey($0), value: $1) }
        let entries = values.compactMap { key, value in value.map { KeyValue(key, Bytes($0)) } }
        return [.removeOmap(keys: values.map(\.key))] + (entries.isEmpty ? [] : [.setOmap(entries: entries)])
    }
}
