import Protocol
import RADOS
import Wire

extension Images {
    /// Makes an image that has the contents of this snapshot, and takes no space until it is written. It may be in
    /// another pool. Throws ENOENT when the snapshot does not exist, EEXIST when there is an image with the new name.
    ///
    /// Objects are as large as the parent's unless `options` says otherwise, and the clone gets the parent's metadata.
    /// If the command is interrupted, it leaves at most an image that cannot be opened. Repeating the command completes it.
    @discardableResult
    public func clone(
        _ snapshotName: Name, of name: Name, to child: Name, in target: Images, options: ImageOptions? = nil
    ) async throws(RBDError) -> ImageInfo {
        try await ImageClones(store).clone(snapshotName, of: name, to: child, in: target.store, options: options)
    }

    /// The clones of a snapshot of an image, or of all.
    public func children(of info: ImageInfo, at snap: SnapID? = nil) async throws(RBDError) -> [ImageChild] {
        try await ImageClones(store).children(of: info, at: snap)
    }

    /// Copies all inherited data from the parent into a clone. The clone may be in use. Throws EINVAL if the image has
    /// no parent.
    public func flatten(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        try await CloneFlattener(store).flatten(name, progress: progress)
    }
}
