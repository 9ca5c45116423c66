import Protocol
import RADOS
import Storage
import Wire

/// Reads the metadata and settings of images and pools. Also keeps the annotations that services store in an image's
/// header: users do not see them, and copies do not get them.
package struct ImageMetadata: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// The ids of the backups that an image was restored from, separated by spaces.
    package static let originsAnnotation = "restored_from"

    package static func annotationKey(_ annotation: String) -> Bytes { Bytes("nacre_" + annotation) }

    /// Nil if the image has no such annotation, or does not exist.
    package func annotation(_ annotation: String, ofID id: String, _ name: Name) async throws(RBDError) -> Bytes? {
        let key = Self.annotationKey(annotation)
        return try await store.entries(of: ImageNaming.header(id), prefix: key, "image '\(store.displayName(name))'") {
            $0
        }
        .first { $0.key == key }?.value
    }

    /// Compares and swaps an annotation. False if its value is not `old`, or the image does not exist.
    package func replaceAnnotation(
        _ annotation: String, _ old: Bytes?, with new: Bytes, ofID id: String, _ name: Name
    ) async throws(RBDError) -> Bool {
        let key = Self.annotationKey(annotation)
        return try await store.performGuarded(
            .swap(key, from: old, to: new, after: [.assertExists]),
            on: ImageNaming.header(id), name)
    }

    package func metadata(of info: ImageInfo, beginningWith prefix: String) async throws(RBDError) -> [Metadata] {
        try await metadata(in: info.headerObject, prefix, "image '\(store.displayName(info.name))'")
    }

    /// The metadata of the pool, which all its namespaces share.
    package func poolMetadata(beginningWith prefix: String = "") async throws(RBDError) -> [Metadata] {
        try await metadata(in: ImageNaming.poolSettings, prefix, "pool '\(store.pool.name)'")
    }

    private func metadata(in object: ObjectName, _ prefix: String, _ what: String) async throws(RBDError) -> [Metadata]
    {
        let own = ImageNaming.metadataPrefix.count
        return try await store.entries(of: object, prefix: ImageNaming.metadataKey(prefix), what) {
            entry throws(WireError) in
            Metadata(key: String(entry.key[own..<entry.key.count]), value: String(entry.value))
        }
    }

    /// The settings of an image itself, by name.
    package func settings(of name: Name) async throws(RBDError) -> [String: String] {
        Self.settings(try await metadata(of: store.info(name), beginningWith: ImageSetting.prefix))
    }

    /// The settings of an image that was already looked up, and may have been renamed since.
    package func settings(of info: ImageInfo) async throws(RBDError) -> [String: String] {
        Self.settings(try await metadata(of: info, beginningWith: ImageSetting.prefix))
    }

    /// The settings for all images of the pool, which must be in its default namespace.
    package func poolSettings() async throws(RBDError) -> [String: String] {
        Self.settings(try await poolMetadata(beginningWith: ImageSetting.prefix))
    }

    /// The time until which a removed image stays in the trash; nil if removed images are deleted immediately.
    package func trashTime(
        ofRemoved name: Name, poolSettings: [String: String]
    ) async throws(RBDError) -> Timestamp? {
        var settings = poolSettings
        do { settings.merge(try await self.settings(of: name)) { $1 } } catch {
            // An image that was never complete, or has lost data already, is useless in the trash.
            guard error.errno == Errno.noEntry else { throw error }
            return nil
        }
        guard settings[ImageSetting.moveToTrashOnRemove.name].flatMap(ImageSetting.isOn) == true else { return nil }
        let seconds = settings[ImageSetting.trashSeconds.name].flatMap(ImageSetting.number) ?? 0
        var time = store.now()
        time.seconds = UInt32(clamping: UInt64(time.seconds) + min(seconds, UInt64(UInt32.max)))
        return time
    }

    /// Whether the pool's clones copy whole objects; nil if this is not set.
    func clonesWholeObjects() async throws(RBDError) -> Bool? {
        try await poolSettings()[ImageSetting.clonesWholeObjects.name].flatMap(ImageSetting.isOn)
    }

    private static func settings(_ metadata: [Metadata]) -> [String: String] {
        let pairs = metadata.map { (String($0.key.dropFirst(ImageSetting.prefix.count)), $0.value) }
        return Dictionary(pairs) { $1 }
    }
}
