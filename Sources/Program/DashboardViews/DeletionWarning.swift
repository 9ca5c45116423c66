import Backups
import Protocol
import RBD
import Reports
import Viewers
import Wire

/// Says in a few sentences what a destructive step would lose. If the image cannot be read, a sentence says so.
package enum DeletionWarning {
    package static func ofTrashing(_ spec: ImageSpec, for viewer: Viewer) async throws -> [String] {
        try await describe("image '\(spec)'", in: spec.place, viewer) { images in
            let info = try await images.info(spec.image), schedule = try await images.purgeSchedules().first
            return [
                "\(spec) (\(contents(of: info))) cannot be used while it is in the trash.",
                schedule.map { "The trash is purged every \($0.intervalText). After that, it cannot be restored." }
                    ?? "It can be restored until it is removed from there.",
                try await dependents(of: info, images, viewer).map {
                    "It stays in the trash, and keeps its space, while it has \($0)."
                },
                try await backup(of: info, images), try await users(of: info, images),
            ]
        }
    }

    package static func ofRemoving(trashed id: String, in place: PoolSpec, for viewer: Viewer) async throws -> [String]
    {
        try await describe("'\(id)' in the trash of '\(place)'", in: place, viewer) { images in
            let name = try await images.trashEntry(id).name
            guard let header = try await images.trashedHeader(id) else {
                return ["The data of \(name) is gone already."]
            }
            let info = ImageInfo(name: name, id: id, header: header)
            if let dependents = try await dependents(of: info, images, viewer) {
                return [
                    "\(place)/\(name) cannot be removed while it has \(dependents). Restore it, and remove these first."
                ]
            }
            return [
                "All data of \(place)/\(name) (\(contents(of: info))) is lost.", try await backup(of: info, images),
            ]
        }
    }

    package static func ofRollback(to spec: ImageSpec, for viewer: Viewer) async throws -> [String] {
        try await describe("the changes since '\(spec)'", in: spec.place, viewer) { images in
            let info = try await images.info(spec.image), snapshot = try images.find(spec.snapshot ?? "", info)
            let (size, formerSize) = (
                TextFormat.bytes(info.header.size.rawValue), TextFormat.bytes(snapshot.size.rawValue)
            )
            return [
                "All that was written to \(spec.place)/\(spec.image) since \(time(snapshot.created.seconds)) is lost.",
                info.header.size == snapshot.size ? nil : "Its size changes from \(size) to \(formerSize).",
                "Its snapshots stay. To keep the present state, take another one first.",
                try await users(of: info, images),
            ]
        }
    }

    package static func ofRemoving(snapshot spec: ImageSpec, for viewer: Viewer) async throws -> [String] {
        try await describe("snapshot '\(spec)'", in: spec.place, viewer) { images in
            let info = try await images.info(spec.image), snapshot = try images.find(spec.snapshot ?? "", info)
            let hasClones = try await !ImageFamily(info: info, images: images, viewer: viewer).clones(of: snapshot.id)
                .isEmpty
            return [
                "The state that \(spec.place)/\(spec.image) had on \(time(snapshot.created.seconds)) is lost.",
                hasClones ? "The image and its clones keep their data." : "The image keeps its present data.",
            ]
        }
    }

    static func describe(
        _ subject: String, in place: PoolSpec, _ viewer: Viewer,
        _ body: @escaping @Sendable (Images) async throws -> [String?]
    ) async throws -> [String] {
        let images = try await viewer.images(in: place)
        let reading = try await viewer.read(subject) { try await body(images) }.requireAccessible()
        do { return try reading.get().compactMap(\.self) } catch { return ["What would be lost is unknown: \(error)."] }
    }

    /// What prevents the removal of an image.
    private static func dependents(of info: ImageInfo, _ images: Images, _ viewer: Viewer) async throws -> String? {
        let clones = try await ImageFamily(info: info, images: images, viewer: viewer).clones()
        let kinds = (info.header.visibleSnapshots.isEmpty ? [] : ["snapshots"]) + (clones.isEmpty ? [] : ["clones"])
        return kinds.isEmpty ? nil : kinds.joined(separator: " and ")
    }

    private static func contents(of info: ImageInfo) -> String {
        let count = info.header.visibleSnapshots.count
        return TextFormat.bytes(info.header.size.rawValue)
            + (count == 0 ? "" : ", \(count) snapshot\(count == 1 ? "" : "s")")
    }

    private static func backup(of info: ImageInfo, _ images: Images) async throws -> String {
        let newest = try await LastBackup.all(of: info, in: images).compactMap(\.time).max()
        return newest.map { "Its last backup is from \(time($0))." } ?? "No backup of it is recorded."
    }

    private static func users(of info: ImageInfo, _ images: Images) async throws -> String? {
        let watchers = Array(try await images.watchers(of: info).prefix(4))
        guard !watchers.isEmpty else { return nil }
        return
            "It is in use by \(await ImageClients(images.store).describeWatchers(watchers, ofHeader: info.id, info.name)): close it there first."
    }

    private static func time(_ seconds: some BinaryInteger) -> String {
        Text.time(UInt64(seconds)).prefix(16).replacing("T", with: " at ") + " UTC"
    }
}
