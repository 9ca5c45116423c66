import RBD
import Reports
import Wire

extension LastBackup {
    /// One for each target to which the image was backed up.
    package static func all(of info: ImageInfo, in images: Images) async throws -> [LastBackup] {
        func annotations(_ prefix: String) async throws -> [(target: String, value: Bytes)] {
            let key = ImageMetadata.annotationKey(prefix)
            return try await images.store.entries(of: info.headerObject, prefix: key, "the backups of an image") {
                (String($0.key[key.count..<$0.key.count]), $0.value)
            }
        }
        let targets = try await annotations(recordPrefix).map(\.target)
        let notes = targets.isEmpty ? [] : try await annotations(prefix)
        return targets.compactMap { target in
            guard let note = notes.first(where: { $0.target == target }) else { return LastBackup(target: target) }
            return try? LastBackup(json: note.value)
        }
    }
}
