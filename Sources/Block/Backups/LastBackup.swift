import Protocol
import RBD
import Reports
import Storage
import Wire

/// An image's newest backup at a target. It is noted in the image's header, for users who may not read the target.
///
/// The annotation `last_backup_TARGET` has it as JSON, from level 11 on. An empty one means that there is no backup.
/// Only displays use it: after a crash, it may be outdated until the next backup.
package struct LastBackup: Report, Sendable {
    let target: String
    /// Both are absent if a backup was begun, but none is noted, as with an earlier release.
    var name: Name?
    package var time: UInt64?

    fileprivate static let prefix = "last_backup_"

    /// One for each target to which the image was backed up.
    package static func all(of info: ImageInfo, in images: Images) async throws -> [LastBackup] {
        func annotations(_ prefix: String) async throws -> [(target: String, value: Bytes)] {
            let key = ImageMetadata.annotationKey(prefix)
            return try await images.store.entries(of: info.headerObject, prefix: key, "the backups of an image") {
                (String($0.key[key.count..<$0.key.count]), $0.value)
            }
        }
        let targets = try await annotations(ClusterImage.recordPrefix).map(\.target)
        let notes = targets.isEmpty ? [] : try await annotations(prefix)
        return targets.compactMap { target in
            guard let note = notes.first(where: { $0.target == target }) else { return LastBackup(target: target) }
            return try? LastBackup(json: note.value)
        }
    }
}

extension ClusterImage {
    /// Stores the `LastBackup`. A failure is ignored, because no backup depends on it.
    func noteLastBackup(_ head: BackupHead?) async {
        guard await pool.level.supports(.dashboard) else { return }
        let note = head.map { LastBackup(target: targetName, name: $0.name, time: $0.snapshotTime ?? $0.time).json() }
        let entry = KeyValue(ImageMetadata.annotationKey(LastBackup.prefix + targetName), note ?? .empty)
        _ = try? await images.store.performGuarded(
            [.assertExists, .setOmap(entries: [entry])], on: info.headerObject, info.name)
    }
}
