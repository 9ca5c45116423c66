import Protocol
import RADOS
import Wire

extension Images {

    /// The ranges of an image that have objects, now or at one of `snaps`, in order. Returns the whole image in two
    /// cases: querying each possible object is cheaper than listing the pool, or the image might inherit data from a
    /// parent.
    public func occupied(
        _ info: ImageInfo, at snaps: [SnapID] = [.head]
    ) async throws(RBDError) -> [Range<UInt64>] {
        try await DataObjects(store).occupied(info, at: snaps)
    }

    /// The ranges that may differ between `base` and a later snapshot or the image itself, in order. Without a base,
    /// those that may have data.
    public func changed(
        _ info: ImageInfo, since base: ImageSnapshot?, until end: ImageSnapshot?
    ) async throws(RBDError) -> [Range<UInt64>] {
        try await DataObjects(store).changed(info, since: base, until: end)
    }

    /// Frees the space of stored zeros, in blocks of `grain` bytes. The image may be in use: the request that frees a
    /// block also compares its bytes, so new data in the block is kept. Returns how many bytes were freed.
    @discardableResult
    public func sparsify(
        _ name: Name, grain: Int = ImageLimits.sparseBlock, progress: Progress? = nil
    ) async throws(RBDError) -> UInt64 {
        try await DataObjects(store).sparsify(name, grain: grain, progress: progress)
    }

    /// The space that an image takes at `pointsInTime`, oldest first, where nil is the image itself. Each result counts the
    /// data that was not there at the previous moment. The first counts the data that `since` did not have, or all
    /// data. With a `census` of all images, no image is asked for objects that it does not have.
    public func usage(
        of info: ImageInfo, at pointsInTime: [ImageSnapshot?], since: ImageSnapshot? = nil, census: ObjectCensus? = nil,
        progress: Progress? = nil
    ) async throws(RBDError) -> [ImageUsage] {
        try await DataObjects(store).usage(of: info, at: pointsInTime, since: since, census: census, progress: progress)
    }

    /// Lists the objects of these images, if that is cheaper than querying each possible object.
    public func census(of infos: [ImageInfo]) async throws(RBDError) -> ObjectCensus {
        try await DataObjects(store).census(of: infos)
    }
}
