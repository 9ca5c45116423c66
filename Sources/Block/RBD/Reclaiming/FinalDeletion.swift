import Protocol
import RADOS
import Storage
import Wire

/// Marks a deleted parent as final: nobody can restore it, or read anything of it but its snapshots.
///
/// 1. The entry in the trash becomes final. A restore changes the same entry first, so only one of the two succeeds.
/// 2. The header gets the size 0, because librbd can open an image in the trash by its id. It also gets the feature
///    `attached`, so that Ceph's clients neither grow the image, nor remove it and leave its objects behind.
///
/// After a crash between the two steps, the image has all its data, and a repeated call completes the mark.
struct FinalDeletion: Sendable {
    private let store: ImageStore
    private var trash: ImageTrash { ImageTrash(store) }

    init(_ store: ImageStore) { self.store = store }

    /// True if the image has both marks now. False if it is not a deleted parent, or must stay whole for the present.
    func mark(_ id: String) async throws(RBDError) -> Bool {
        guard await store.pool.level.supports(.reclaimedParents), let entry = try await trash.findEntry(id),
            entry.isKeptForDependents, let info = try await store.info(withID: id, entry.name)
        else { return false }
        if info.header.formerSize != nil { return true }
        guard entry.isFinal || entry.state == .normal && entry.keptUntil <= store.now(), Self.allowsMark(info.header),
            try await store.name(of: id) == nil, try await store.watchers(of: info).isEmpty
        else { return false }
        do throws(RBDError) {
            return try await store.withLease(on: info) { lease throws(RBDError) in
                // A restore that has failed may have left a name. It held the lease until then.
                guard try await store.name(of: id) == nil, let info = try await store.info(withID: id, entry.name),
                    Self.allowsMark(info.header)
                else { return false }
                try await trash.replace(entry, by: entry.final, of: id)
                try await markHeader(of: info, lease)
                return true
            }
        } catch {
            // Another client uses, restores or removes the image.
            guard [Errno.busy, Errno.noEntry].contains(error.errno) else { throw error }
            return false
        }
    }

    /// The mirror keeps the copy of an image in the trash, so that both can be restored.
    private static func allowsMark(_ header: ImageHeader) -> Bool {
        !header.isBeingRemoved && !header.isImporting && !header.isInGroup && header.mirror == nil
            && header.move == nil && header.rollingBack == nil && header.attachments.all.isEmpty
    }

    private func markHeader(of info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        let header = info.header
        var entries = [
            KeyValue(ImageNaming.formerSize, ImageNaming.number(header.dataSize.rawValue)),
            KeyValue(ImageNaming.size, ImageNaming.number(0)),
            KeyValue(ImageNaming.features, ImageNaming.number(header.features | ImageFeature.attached)),
        ]
        if let parent = header.parent(within: .zero) { entries.append(KeyValue(ImageNaming.parent, parent.encoded)) }
        let steps: [ObjectOperation] = [
            .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
            .unwatch(cookie: lease.cookie), .assertUnwatched, .setOmap(entries: entries), lease.watchStep,
        ]
        try await ImageClients(store).performUnwatched(steps, info, but: lease.cookie)
    }
}
