import Protocol
import RADOS
import Storage
import Wire

extension Images {
    /// Renames an image, which may be open. Throws ENOENT when it does not exist, EEXIST when the other name is taken.
    public func rename(_ name: Name, to other: Name) async throws(RBDError) {
        try await ImageNames(store).rename(name, to: other)
    }

    /// Removes an image and all its data, with the snapshots that schedules have taken. Throws EBUSY, naming the clients,
    /// when the image is open somewhere, ENOENT when it does not exist. The remains of an interrupted creation or removal
    /// are removed, too.
    public func remove(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        if try await UndoKeeper.current(for: store)?.keepImage(name) == true { return progress?(1, 1) ?? () }
        guard let parent = try await ImageRemover(store).remove(name, progress: progress) else { return }
        // The image is gone in any case, and the next purge frees what is left.
        try? await DeletedParents(store).reclaim(from: parent)
    }

    /// Makes an image that reads as zeros and takes no space. Throws EEXIST when there is one with this name, EINVAL
    /// when the size or layout is not possible.
    ///
    /// `filling` may open the image and write its contents. Other tasks see the image only after it has returned.
    @discardableResult
    public func create(
        _ name: Name, size: ByteCount, options: ImageOptions = ImageOptions(),
        filling: () async throws(RBDError) -> Void = {}
    ) async throws(RBDError) -> ImageInfo {
        try await ImageCreator(store).importImage(name, size: size, options: options) { creator throws(RBDError) in
            try await LibraryCallback.run(as: creator.actor, filling)
        }
    }

    /// Sets an image's size. Growing adds space that reads as zeros. Shrinking is refused (EINVAL) unless
    /// `allowShrink`, and frees everything beyond the new end. Returns the state of the image after that.
    @discardableResult
    public func resize(
        _ name: Name, to size: ByteCount, allowShrink: Bool = false, progress: Progress? = nil
    ) async throws(RBDError) -> ImageInfo {
        try await ImageResize(of: name, in: store, to: size, allowShrink: allowShrink, progress: progress)
            .run(keeping: allowShrink ? UndoTerm.current(for: store) : nil)
    }
}
