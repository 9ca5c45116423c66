import Protocol
import RADOS
import Storage
import Wire

/// Images that only exist when they are complete: copies and imports. Until then, the name is taken, and the image
/// counts as one whose creation is in progress or was interrupted.
extension Images {
    /// Sets the size of the image that this actor is creating. No data may have been written beyond that size.
    package func setSizeOfFilled(_ size: ByteCount, _ name: Name) async throws(RBDError) {
        guard case .creator(let id) = actor else { preconditionFailure("\(actor) is not creating an image") }
        try SizeText.checkImageSize(size)
        try await perform(
            [.assertExists, .setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(size.rawValue))])],
            on: ImageNaming.header(id), name)
    }

    /// Removes an image that was never complete, and its name if that still refers to it.
    func removeUnfinished(_ id: String, _ name: Name) async throws(RBDError) {
        try await removeContent(ofUnfinished: id, name)
        _ = try await removeFromDirectory(name, id)
        _ = try await performGuarded(
            [.compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)), .remove], on: ImageNaming.idObject(name),
            name)
    }

    /// Removes the header of an image that was never complete. First removes everything that only the header refers to.
    func removeContent(ofUnfinished id: String, _ name: Name) async throws(RBDError) {
        guard let header = try await header(of: id, name) else { return }
        try await forget(header.snapshots, of: header, name)
        try await removeData(of: header, name, nil)
        try await removeHeader(id, name)
    }
}
