import Protocol
import RBD
import Reports
import Storage
import Wire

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

extension Backups {
    /// Notes in all images of a pool or namespace, also in the trash, that a target has no backup of them. Another place
    /// may get the target's name.
    static func forgetLastBackups(at target: String, in images: Images) async throws {
        let ids = await images.infos(try await images.list()).compactMap { try? $0.get().id }
        let (metadata, key) = (ImageMetadata(images.store), LastBackup.prefix + target)
        _ = try await (ids + images.trash().map(\.id)).concurrentMap { id throws(RBDError) in
            guard let note = try await metadata.annotation(key, ofID: id, Name(id)), !note.isEmpty else { return }
            _ = try await metadata.replaceAnnotation(key, note, with: .empty, ofID: id, Name(id))
        }
    }
}
