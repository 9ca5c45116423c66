import Wire

/// A name that must stand for one image. See `ImageStore.pinned(to:)`.
struct NamePin: Sendable {
    let name: Name
    let place: ImagePlace
    /// A snapshot of the image whose name must stand for it, too.
    var snapshot: ImageSnapshot?

    /// True if the name has passed to this other image.
    func excludes(_ other: ImagePlace, named name: Name) -> Bool {
        name == self.name && other.pool == place.pool && other.namespace == place.namespace && other.id != place.id
    }
}
