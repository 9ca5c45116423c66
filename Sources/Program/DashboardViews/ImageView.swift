import Backups
import ImageCommands
import ImageMirroring
import MonitorCommands
import Protocol
import RADOS
import RBD
import Reports
import Viewers
import Wire

/// An image with its users, snapshots, clones, backups and mirror. Each part is read separately, because the parts are
/// in different PGs.
package struct ImageView: Report, Sendable {
    struct Details: Codable {
        let id: String
        let size: UInt64
        let created: UInt32?
        let features: [String]
        let parent: ImageFamily.Relative?
        /// The client that may write to the image.
        let owner: String?
        /// Why the image cannot be opened.
        let problem: String?
        let snapshots: [Snapshot]
        /// The namespace and name of its claim in Kubernetes.
        let claim: String?
    }

    struct Snapshot: Codable {
        let name: Name
        let size: UInt64
        let created: UInt32
        let isProtected: Bool
    }

    /// A process that has the image open, and the clients that it serves.
    struct User: Codable {
        let name: String
        let peers: [String]
    }

    let image: Name
    /// With the namespace, if there is one.
    let pool: Name
    let load: Overview.Image?
    /// True while the image is being created, restored or removed, also if that was interrupted. All parts are unknown.
    let isIncomplete: Bool
    let details: Reading<Details>
    let users: Reading<[User]>
    let clones: Reading<[ImageFamily.Relative]>
    let lastBackups: Reading<[LastBackup]>
    /// Absent if the image is not mirrored.
    let mirror: Reading<MirrorView.Image>?

    package init(_ spec: ImageSpec, for viewer: Viewer) async throws {
        let parts = ImageParts(spec: spec, images: try await viewer.images(in: spec.place), viewer: viewer)
        async let loads = viewer.imageLoads()
        async let users = parts.users()
        async let clones = parts.clones()
        async let lastBackups = parts.lastBackups()
        async let mirror = parts.mirror()
        let details = await parts.details()
        isIncomplete = details.failure?.errno == Errno.noEntry ? try await parts.isNameTaken().get() : false
        self.details = isIncomplete ? details : try details.requireAccessible()
        (image, pool) = (Name(spec.description), Name(spec.place.description))
        load = await loads.value?.first { $0.image == Name(spec.description) }
        (self.users, self.clones, self.lastBackups, self.mirror) = await (users, clones, lastBackups, mirror)
    }
}

/// Reads the parts of an `ImageView`.
private struct ImageParts {
    let spec: ImageSpec
    let images: Images
    let viewer: Viewer

    private func read<Part: Sendable>(_ body: @escaping @Sendable (ImageInfo) async throws -> Part) async -> Reading<
        Part
    > {
        await viewer.read("image '\(spec)'") { try await body(try await images.info(spec.image)) }
    }

    func details() async -> Reading<ImageView.Details> {
        await read { info in
            let header = info.header
            return ImageView.Details(
                id: info.id, size: header.size.rawValue, created: header.created?.seconds,
                features: ImageFeature.all(in: ImageFeature.reported(for: header.features)).map(\.name),
                parent: try await family(of: info).parent(), owner: header.owner?.name, problem: header.problem,
                snapshots: header.visibleSnapshots.map {
                    .init(
                        name: $0.name, size: $0.size.rawValue, created: $0.created.seconds, isProtected: $0.isProtected)
                }, claim: try await VolumeClaim(of: info, in: images.store)?.description)
        }
    }

    func isNameTaken() async -> Reading<Bool> {
        await viewer.read("image '\(spec)'") { try await images.store.storedClaim(spec.image) != nil }
    }

    func users() async -> Reading<[ImageView.User]> {
        await read { info in
            let peers = try await images.users(of: info)
            return try await images.watchers(of: info).map { .init(name: $0.name, peers: peers[$0.cookie] ?? []) }
        }
    }

    func clones() async -> Reading<[ImageFamily.Relative]> { await read { try await family(of: $0).clones() } }

    func lastBackups() async -> Reading<[LastBackup]> { await read { try await LastBackup.all(of: $0, in: images) } }

    func mirror() async -> Reading<MirrorView.Image>? {
        let found = await read { info -> [MirrorView.Image] in
            guard let image = MirroredImage(info, in: images.store) else { return [] }
            return try await viewer.cluster.withMirror(in: spec.place) { try await $0.rows(of: [image]) }
        }
        return found.failure.map { Reading(found.value?.first, failure: $0) } ?? found.value?.first.map { Reading($0) }
    }

    private func family(of info: ImageInfo) -> ImageFamily { ImageFamily(info: info, images: images, viewer: viewer) }
}
