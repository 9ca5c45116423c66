import Protocol
import RADOS
import Wire

extension Images {
    /// The attachments of an image, and whether it requires them.
    public func attachments(of name: Name) async throws(RBDError) -> (all: [ImageAttachment], areRequired: Bool) {
        try await AttachmentRegistry(self).attachments(of: name)
    }

    /// Sets whether only clients with an attachment may write. Throws EBUSY while another client writes, or if the
    /// requirement is lifted while there are attachments.
    public func requireAttachments(_ areRequired: Bool, of name: Name) async throws(RBDError) {
        try await AttachmentRegistry(self).requireAttachments(areRequired, of: name)
    }

    /// Adds an attachment, or returns the one that the holder has. The image requires attachments from then on. Throws
    /// EEXIST if the holder has one with other rights, and EBUSY for a second writer of an image with `exclusive-lock`.
    public func addAttachment(
        for holder: Name, isReadOnly: Bool = false, to name: Name
    ) async throws(RBDError) -> ImageAttachment {
        try await AttachmentRegistry(self).addAttachment(for: holder, isReadOnly: isReadOnly, to: name)
    }

    /// Removes an attachment. When this returns, no write of its holder is applied any more. An attachment that is
    /// already gone is no error, so an interrupted call can be repeated. Throws ENOENT for a number that was never given.
    public func removeAttachment(_ number: UInt64, of name: Name) async throws(RBDError) {
        try await AttachmentRegistry(self).removeAttachment(number, of: name)
    }
}
