import Protocol
import RADOS
import Storage
import Wire

/// The mark "not formatted yet" of a volume. An image with the mark contains nothing but the work of `mkfs`.
///
/// Only images that require attachments have it, so every writer must claim the image first. That claim removes the
/// mark, unless `beginFormatting` has named the writer's attachment (`OwnershipRecords`).
package struct UnformattedMark: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// The mark of an image that nobody is formatting.
    static var entry: KeyValue { KeyValue(ImageNaming.unformatted, ImageNaming.number(0)) }

    /// True if the image has only zeros, because nobody has begun to format it or its origin.
    package static func isBlank(_ header: ImageHeader) -> Bool {
        header.unformatted == entry.value && header.parent == nil && header.lastRollback == nil
    }

    /// Lets the writes of an attachment keep the mark. False if the image must not be formatted. That includes shared
    /// images, to which others may write meanwhile. Throws EBUSY if the header has changed since it was read.
    package func beginFormatting(_ info: ImageInfo, as attachment: UInt64) async throws(RBDError) -> Bool {
        guard info.header.unformatted != nil, info.header.hasExclusiveLock else { return false }
        try await change(info, .setOmap(entries: [KeyValue(ImageNaming.unformatted, ImageNaming.number(attachment))]))
        return true
    }

    /// Removes the mark. Throws EBUSY if the header has changed since it was read.
    package func clear(_ info: ImageInfo) async throws(RBDError) {
        if info.header.unformatted != nil { try await change(info, .removeOmap(keys: [ImageNaming.unformatted])) }
    }

    private func change(_ info: ImageInfo, _ step: ObjectOperation) async throws(RBDError) {
        let guards: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.unformatted, expected: info.header.unformatted),
            .compareOmap(key: ImageNaming.attachments, expected: info.header.attachments.stored),
            .compareOmap(key: ImageNaming.move, expected: info.header.move?.encoded),
        ]
        try await store.changeHeader(of: info, guards + [step])
    }

    // MARK: Snapshots

    /// The steps that record the mark in the request that adds a snapshot.
    static func steps(recording header: ImageHeader, at snap: SnapID) -> [ObjectOperation] {
        guard let mark = header.unformatted else { return [] }
        return [
            .compareOmap(key: ImageNaming.unformatted, expected: mark),
            .setOmap(entries: [KeyValue(ImageNaming.unformattedKey(snap), .empty)]),
        ]
    }

    func markedSnapshots(of info: ImageInfo) async throws(RBDError) -> [SnapID] {
        let label = "image '\(store.displayName(info.name))'"
        let keys = Set(
            try await store.entries(of: info.headerObject, prefix: ImageNaming.unformatted, label) { $0.key })
        return info.header.snapshots.map(\.id).filter { keys.contains(ImageNaming.unformattedKey($0)) }
    }

    /// The step that sets or removes the mark for a rollback. The caller must hold the lease.
    func step(restoring snap: SnapID, of info: ImageInfo) async throws(RBDError) -> ObjectOperation {
        guard info.header.attachments.areRequired, try await markedSnapshots(of: info).contains(snap) else {
            return .removeOmap(keys: [ImageNaming.unformatted])
        }
        return .setOmap(entries: [Self.entry])
    }
}
