import Protocol
import RADOS
import Storage
import Wire

extension Images {
    /// Renames an image, which may be open. Throws ENOENT when it does not exist, EEXIST when the other name is taken.
    public func rename(_ name: Name, to other: Name) async throws(RBDError) {
        try await ImageNames(self).rename(name, to: other)
    }

    /// Removes an image and all its data, with the snapshots that schedules have taken. Throws EBUSY, naming the clients,
    /// when the image is open somewhere, ENOENT when it does not exist. The remains of an interrupted creation or removal
    /// are removed, too.
    public func remove(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        try await ImageRemover(self).remove(name, progress: progress)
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
        try await ImageCreator(self).create(name, size: size, options: options, filling: filling)
    }

    /// Creates an image that appears only after `write` has written its contents.
    @discardableResult
    package func importImage(
        _ name: Name, size: ByteCount, options: ImageOptions, write: (Images) async throws(RBDError) -> Void
    ) async throws(RBDError) -> ImageInfo {
        try await ImageCreator(self).importImage(name, size: size, options: options, write: write)
    }

    /// Creates an image or a clone.
    package func create(
        _ name: Name, size: ByteCount, options: ImageOptions, parent: ImageParent?,
        prepare: (String) async throws(RBDError) -> Void
    ) async throws(RBDError) -> ImageInfo {
        try await ImageCreator(self).create(name, size: size, options: options, parent: parent, prepare: prepare)
    }

    /// Sets an image's size. Growing adds space that reads as zeros. Shrinking is refused (EINVAL) unless
    /// `allowShrink`, and frees everything beyond the new end. Returns the state of the image after that.
    @discardableResult
    public func resize(
        _ name: Name, to size: ByteCount, allowShrink: Bool = false, progress: Progress? = nil
    ) async throws(RBDError) -> ImageInfo {
        try await ImageResize(of: name, in: self, to: size, allowShrink: allowShrink, progress: progress).run()
    }

    /// Sets the size of the image that this actor is creating. No data may have been written beyond that size.
    package func setSizeOfImport(_ size: ByteCount, _ name: Name) async throws(RBDError) {
        guard case .creator(let id) = actor else { preconditionFailure("\(actor) is not creating an image") }
        try SizeText.checkImageSize(size)
        try await perform(
            [.assertExists, .setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(size.rawValue))])],
            on: ImageNaming.header(id), name)
    }
}
