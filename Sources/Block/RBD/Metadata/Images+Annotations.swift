import Protocol
import RADOS
import Storage
import Wire

/// Annotations that services keep in the header of an image. Users do not see them, and copies do not get them.
extension Images {
    /// The ids of the backups that an image was restored from, separated by spaces.
    package static let originsAnnotation = "restored_from"

    package static func annotationKey(_ annotation: String) -> Bytes { Bytes("nacre_" + annotation) }

    /// Nil if the image has no such annotation, or does not exist.
    package func annotation(_ annotation: String, ofID id: String, _ name: Name) async throws(RBDError) -> Bytes? {
        let key = Self.annotationKey(annotation)
        return try await entries(of: ImageNaming.header(id), prefix: key, "image '\(displayName(name))'") { $0 }
            .first { $0.key == key }?.value
    }

    /// Compares and swaps an annotation. False if its value is not `old`, or the image does not exist.
    package func replaceAnnotation(
        _ annotation: String, _ old: Bytes?, with new: Bytes, ofID id: String, _ name: Name
    ) async throws(RBDError) -> Bool {
        let key = Self.annotationKey(annotation)
        return try await performGuarded(
            [.assertExists, .compareOmap(key: key, expected: old), .setOmap(entries: [KeyValue(key, new)])],
            on: ImageNaming.header(id), name)
    }
}
