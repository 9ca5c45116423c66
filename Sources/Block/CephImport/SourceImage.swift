import RBD
import Tasks
import Wire

/// An image in Ceph, by its id.
struct SourceImage: Sendable {
    let pool: CephPool
    let id: String
    /// The name of its copy.
    let name: Name
    /// True if it has the ending of a source whose last run has begun.
    let isRenamed: Bool

    var movedName: Name { Name(name.text + MoveNaming.movedEnding) }
    var label: String { "'\(pool.place)/\(ImageSpec.displayName(name))'" }
    /// What the header of its copy says.
    var origin: Bytes { Self.origin(of: id, in: pool.place, of: pool.cluster) }

    static func origin(of id: String, in place: PoolSpec, of cluster: CephCluster) -> Bytes {
        Bytes("\(cluster.id) \(place) \(id)")
    }

    func open(at snap: UInt64? = nil, isWritable: Bool = false) async throws -> CephImage {
        try await CephImage.open(id, named: name, in: pool, at: snap, isWritable: isWritable)
    }
}

/// An image in Nacre that a move has made.
struct MovedImage: Sendable {
    let info: ImageInfo
    let origin: Bytes
    let isComplete: Bool

    /// Nil if the name is free, or belongs to another image.
    init?(_ name: Name, in store: ImageStore) async throws {
        guard let claim = try await store.claim(name), let header = try await store.header(of: claim.id, name),
            !header.isBeingRemoved,
            let origin = try await ImageMetadata(store).annotation(MoveRecord.sourceAnnotation, ofID: claim.id, name)
        else { return nil }
        (info, self.origin, isComplete) = (
            ImageInfo(name: name, id: claim.id, header: header), origin, !claim.isCreating
        )
    }

    /// Those of a pool by their origins, also if they were renamed.
    static func all(in store: ImageStore) async throws -> [Bytes: MovedImage] {
        let found = try await Images(store).list().concurrentMap { try await MovedImage($0, in: store) }
        return Dictionary(found.compactMap(\.self).map { ($0.origin, $0) }) { $1 }
    }
}
