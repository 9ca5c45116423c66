import Protocol
import RADOS
import Wire

/// The pool, namespace and name of an image's parent or child.
public struct ImageLocation: Hashable, Sendable {
    /// The image's pool and namespace.
    public var place: PoolSpec
    /// The image's id.
    public var id: String
    /// The image's name; nil if it is not in the pool's directory.
    public var name: Name?
    /// For a parent in the trash, the name that it had.
    public var nameInTrash: Name?
    /// For a parent, the snapshot that was cloned.
    public var snapshot: Name?
    /// True if this snapshot was removed, but is kept for its clones.
    public var isHidden = false

    /// The spec for display, with the id if there is no name.
    public var description: String { "\(place)/\(name ?? nameInTrash ?? Name(id))" + (snapshot.map { "@\($0)" } ?? "") }
}

extension Images {
    /// The location and name of an image, for display.
    public func location(of info: ImageInfo) async throws(RBDError) -> ImageLocation {
        try await location(of: ImagePlace(info.id, in: store))
    }

    /// The pool, namespace and name of the image at `place`, for display.
    public func location(of place: ImagePlace) async throws(RBDError) -> ImageLocation {
        try await location(of: ImageChild(pool: place.pool, namespace: place.namespace, id: place.id, snap: .none))
    }

    /// The location and name of a parent.
    public func location(of parent: ImageParent) async throws(RBDError) -> ImageLocation {
        var (there, location) = try await locate(parent.pool, parent.namespace, parent.id)
        let snapshots = try await there.header(of: parent.id, Name(parent.id))?.snapshots ?? []
        if let snapshot = snapshots.first(where: { $0.id == parent.snap }) {
            location.snapshot = snapshot.formerName ?? snapshot.name
            location.isHidden = snapshot.isHidden
        }
        if location.name == nil { location.nameInTrash = try? await ImageTrash(there).trashEntry(parent.id).name }
        return location
    }

    /// The location and name of a child.
    public func location(of child: ImageChild) async throws(RBDError) -> ImageLocation {
        try await locate(child.pool, child.namespace, child.id).1
    }

    /// The clones of an image, or of one of its snapshots, by name. With `areAll`, also their clones, each after its parent.
    public func locations(
        ofChildrenOf info: ImageInfo, at snap: SnapID? = nil, areAll: Bool = false
    ) async throws(RBDError) -> [ImageLocation] {
        var result: [ImageLocation] = []
        // An image can be the child of several snapshots of another.
        var seen: Set<String> = []
        for child in try await children(of: info, at: snap) where seen.insert("\(child.pool) \(child.id)").inserted {
            let (there, location) = try await locate(child.pool, child.namespace, child.id)
            result.append(location)
            guard areAll, let header = try await there.header(of: child.id, Name(child.id)) else { continue }
            let info = ImageInfo(name: location.name ?? Name(child.id), id: child.id, header: header)
            result += try await Images(there).locations(ofChildrenOf: info, areAll: true)
        }
        return result
    }

    private func locate(
        _ pool: PoolID, _ namespace: Name, _ id: String
    ) async throws(RBDError) -> (ImageStore, ImageLocation) {
        let there = try await store.neighbour(pool, namespace, for: id)
        let place = try PoolSpec(parsing: there.pool.name.text)
        return (there, ImageLocation(place: place, id: id, name: try await there.name(of: id)))
    }
}

// Former names, which programs may still use.
extension ImageLocation {
    @available(*, deprecated, renamed: "isHidden")
    public var isOutOfSight: Bool {
        get { isHidden }
        set { isHidden = newValue }
    }
}
