import RADOS
import RBD
import Viewers
import Wire

/// Finds the parent and the clones of an image. It writes nothing, and reads no pool that the user does not see.
struct ImageFamily {
    /// A parent or a clone, and the snapshot that was cloned.
    struct Relative: Codable {
        /// Absent if the user does not see its pool.
        var image: Name?
        var snapshot: Name?
        /// If it is in the trash, another image may have its name by now.
        var isTrashed: Bool?
    }

    let info: ImageInfo
    let images: Images
    let viewer: Viewer

    func parent() async throws -> Relative? {
        guard let parent = info.header.parent else { return nil }
        guard let there = try await visibleImages(in: parent.pool, parent.namespace) else { return Relative() }
        return try await relative(parent.id, in: there, snapshot: try await images.location(of: parent).snapshot)
    }

    func clones(of snap: SnapID? = nil) async throws -> [Relative] {
        let children = try await images.store.entries(
            of: info.headerObject, prefix: ImageNaming.children(of: snap), "the clones"
        ) {
            entry throws(WireError) in try ImageChild(decoding: entry.value)
        }
        let pools = try await viewer.cluster.map().pools
        return try await children.filter { pools[$0.pool] != nil }.concurrentMap { child -> Relative? in
            let snapshot = info.header.snapshots.first { $0.id == child.snap }.map { $0.formerName ?? $0.name }
            guard let there = try await visibleImages(in: child.pool, child.namespace) else {
                return Relative(snapshot: snapshot)
            }
            // The entry may be left over from an interrupted command.
            let parents = try await there.store.header(of: child.id, Name(child.id))?.parents ?? []
            return parents.contains { $0.id == info.id }
                ? try await relative(child.id, in: there, snapshot: snapshot) : nil
        }.compactMap(\.self)
    }

    private func relative(_ id: String, in images: Images, snapshot: Name?) async throws -> Relative {
        let name = try await images.name(of: id), trashed = name == nil ? try? await images.trashEntry(id).name : nil
        return Relative(
            image: Name("\(images.store.pool.name)/\(name ?? trashed ?? Name(id))"), snapshot: snapshot,
            isTrashed: trashed == nil ? nil : true)
    }

    private func visibleImages(in pool: PoolID, _ namespace: Name) async throws -> Images? {
        guard let name = try await viewer.cluster.map().pools[pool]?.name else { return nil }
        let place = PoolSpec(pool: name, namespace: namespace)
        return try await viewer.visibility().includes(place) ? Images(pool: try await viewer.cluster.pool(place)) : nil
    }
}
