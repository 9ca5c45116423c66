import Backups
import ImageCommands
import ImageMirroring
import MonitorCommands
import Protocol
import RADOS
import RBD
import Reports
import Tasks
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
        let parent: Relative?
        /// The client that may write to the image.
        let owner: String?
        let snapshots: [Snapshot]
    }

    struct Snapshot: Codable {
        let name: Name
        let size: UInt64
        let created: UInt32
        let isProtected: Bool
    }

    /// A parent or a clone, and the snapshot that was cloned.
    struct Relative: Codable {
        /// Absent if the user does not see its pool.
        var image: Name?
        var snapshot: Name?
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
    let details: Reading<Details>
    let users: Reading<[User]>
    let clones: Reading<[Relative]>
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
        details = try await parts.details().requireAccessible()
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
                parent: try await parent(of: info), owner: header.owner?.name,
                snapshots: header.visibleSnapshots.map {
                    .init(
                        name: $0.name, size: $0.size.rawValue, created: $0.created.seconds, isProtected: $0.isProtected)
                })
        }
    }

    func users() async -> Reading<[ImageView.User]> {
        await read { info in
            let peers = try await images.users(of: info)
            return try await images.watchers(of: info).map { .init(name: $0.name, peers: peers[$0.cookie] ?? []) }
        }
    }

    func clones() async -> Reading<[ImageView.Relative]> {
        await read { info in
            try await images.children(of: info).concurrentMap(width: ClientLimits.administrativeRequests) { child in
                let snapshot = info.header.snapshots.first { $0.id == child.snap }
                var clone = ImageView.Relative(snapshot: snapshot?.formerName ?? snapshot?.name)
                if try await isVisible(child.pool, child.namespace) {
                    clone.image = Name(try await images.location(of: child).description)
                }
                return clone
            }
        }
    }

    func lastBackups() async -> Reading<[LastBackup]> { await read { try await LastBackup.all(of: $0, in: images) } }

    func mirror() async -> Reading<MirrorView.Image>? {
        let found = await read { info -> [MirrorView.Image] in
            guard let image = MirroredImage(info, in: images) else { return [] }
            return try await viewer.cluster.withMirror(in: spec.place) { try await $0.rows(of: [image]) }
        }
        return found.failure.map { Reading(found.value?.first, failure: $0) } ?? found.value?.first.map { Reading($0) }
    }

    private func parent(of info: ImageInfo) async throws -> ImageView.Relative? {
        guard let parent = info.header.parent else { return nil }
        guard try await isVisible(parent.pool, parent.namespace) else { return ImageView.Relative() }
        var location = try await images.location(of: parent)
        let snapshot = location.snapshot.take()
        return ImageView.Relative(image: Name(location.description), snapshot: snapshot)
    }

    private func isVisible(_ pool: PoolID, _ namespace: Name) async throws -> Bool {
        guard let name = try await viewer.cluster.map().pools[pool]?.name else { return false }
        return try await viewer.visibility().includes(PoolSpec(pool: name, namespace: namespace))
    }
}
