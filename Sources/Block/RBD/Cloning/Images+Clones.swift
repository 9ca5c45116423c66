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
        try await ImageClones(self).clone(snapshotName, of: name, to: child, in: target, options: options)
    }

    /// Makes a clone.
    package func clone(
        _ snapshotName: Name, of name: Name, to child: Name, in target: Images, options: ImageOptions?,
        prepare: (String) async throws(RBDError) -> Void
    ) async throws(RBDError) -> ImageInfo {
        try await ImageClones(self).clone(
            snapshotName, of: name, to: child, in: target, options: options, prepare: prepare)
    }

    /// The clones of a snapshot of an image, or of all.
    public func children(of info: ImageInfo, at snap: SnapID? = nil) async throws(RBDError) -> [ImageChild] {
        try await ImageClones(self).children(of: info, at: snap)
    }

    /// The pool and the name of a clone, for display.
    package func spec(ofChild child: ImageChild) async throws(RBDError) -> (pool: Name, name: Name?) {
        try await ImageClones(self).spec(ofChild: child)
    }

    /// Detaches an image whose last reference to its parent is about to go, if a Ceph client would not do so.
    package func detachForCephClient(_ id: String, releasing snap: SnapID) async throws(RBDError) {
        try await ImageClones(self).detachForCephClient(id, releasing: snap)
    }

    /// Copies all inherited data from the parent into a clone. The clone may be in use. Throws EINVAL if the image has
    /// no parent.
    public func flatten(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        try await CloneFlattener(self).flatten(name, progress: progress)
    }
}
