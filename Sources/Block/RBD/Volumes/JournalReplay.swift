import Protocol
import RADOS
import Storage
import Wire

/// Lets the first reader of a restored volume replay the journal of its file system. That reader's attachment is the
/// only one, and may write until the replay is complete.
package struct JournalReplay: Sendable {
    package enum State: Hashable, Sendable {
        case notBegun
        case running(ImageAttachment)
        case complete
    }

    /// The number of the attachment that replays, or `complete`.
    private static let annotation = "csi_replay"
    private static let complete = Bytes("complete")

    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// A replay whose attachment was removed counts as not begun.
    package func state(of info: ImageInfo) async throws(RBDError) -> State {
        let value = try await ImageMetadata(store).annotation(Self.annotation, ofID: info.id, info.name)
        guard value != Self.complete else { return .complete }
        return value.flatMap { UInt64(String($0)) }.flatMap { info.header.attachments[$0] }.map(State.running)
            ?? .notBegun
    }

    /// Adds the attachment to an image that has none. Throws EBUSY if the header has changed since it was read.
    package func begin(for holder: Name, on info: ImageInfo) async throws(RBDError) -> ImageAttachment {
        var attachments = info.header.attachments
        precondition(attachments.areRequired && attachments.all.isEmpty, "others may use '\(info.name)'")
        try AttachmentRegistry.check(holder: holder)
        let added = attachments.add(holder, isReadOnly: false)
        try await record(Bytes("\(added.number)"), attachments, in: info)
        return added
    }

    /// Makes the attachment read-only. Its device must be unmapped. Throws EBUSY if the header has changed since it
    /// was read.
    package func complete(_ info: ImageInfo, as attachment: UInt64) async throws(RBDError) {
        var attachments = info.header.attachments
        attachments.makeReadOnly(attachment)
        try await record(Self.complete, attachments, in: info)
    }

    private func record(_ value: Bytes, _ attachments: ImageAttachments, in info: ImageInfo) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.trashed, expected: nil),
            .compareOmap(key: ImageNaming.removing, expected: nil),
            .setOmap(entries: [KeyValue(ImageMetadata.annotationKey(Self.annotation), value)]),
        ]
        guard try await AttachmentRegistry(store).replaceAttachments(of: info, by: attachments, and: steps) else {
            throw .contended(store.displayName(info.name))
        }
    }
}
