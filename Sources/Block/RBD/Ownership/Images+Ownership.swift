import Protocol
import RADOS
import Wire

extension Images {
    /// The attachments of an image, and whether it requires them.
    public func attachments(of name: Name) async throws(RBDError) -> (all: [ImageAttachment], areRequired: Bool) {
        let attachments = try await store.leading(to: name).info.header.attachments
        return (attachments.all, attachments.areRequired)
    }

    /// Sets whether only clients with an attachment may write. Throws EBUSY while another client writes, or if the
    /// requirement is lifted while there are attachments.
    public func requireAttachments(_ areRequired: Bool, of name: Name) async throws(RBDError) {
        try await AttachmentRegistry(store).requireAttachments(areRequired, of: name)
    }

    /// Adds an attachment, or returns the one that the holder has. The image requires attachments from then on. Throws
    /// EEXIST if the holder has one with other rights, and EBUSY for a second writer of an image with `exclusive-lock`.
    public func addAttachment(
        for holder: Name, isReadOnly: Bool = false, to name: Name
    ) async throws(RBDError) -> ImageAttachment {
        try await AttachmentRegistry(store).addAttachment(for: holder, isReadOnly: isReadOnly, to: name)
    }

    /// Removes an attachment. When this returns, no write of its holder is applied any more. An attachment that is
    /// already gone is no error, so an interrupted call can be repeated. Throws ENOENT for a number that was never given.
    public func removeAttachment(_ number: UInt64, of name: Name) async throws(RBDError) {
        try await AttachmentRegistry(store).removeAttachment(number, of: name)
    }

    /// The locks of an image. The first is that of its owner.
    public func locks(of name: Name) async throws(RBDError) -> [ImageLock] {
        try await ImageLocks(store).locks(of: name)
    }

    /// Takes an advisory lock. If the image has `exclusive-lock`, the advisory lock blocks writes by Ceph clients, but
    /// not by Nacre clients. Holders that give the same tag share the lock. Throws EBUSY with the writer's name if a
    /// client writes to the image, because a lock promises exclusive access.
    public func addLock(_ id: Name, sharing tag: Name?, on name: Name) async throws(RBDError) {
        try await ImageLocks(store).addLock(id, sharing: tag, on: name)
    }

    /// Breaks a lock. When this returns, the holder can no longer write to the image, unless the holder is
    /// unresponsive. Clients that the holder had displaced may take the image over again, except for devices.
    public func removeLock(_ id: Name, of client: UInt64, on name: Name) async throws(RBDError) {
        try await ImageLocks(store).removeLock(id, of: client, on: name)
    }
}
