import Protocol
import RADOS
import Storage
import Wire

/// The records of `nacre undo` in one pool or namespace.
package struct UndoIndex: Sendable {
    private let store: ImageStore
    /// `undo_period`, for the images that Ceph's clients have removed since the last `recordExpiries`. Without it, they stay.
    private let period: UInt64?

    package init(_ store: ImageStore, period: UInt64? = nil) { (self.store, self.period) = (store, period) }

    // MARK: Reading

    /// All records, the oldest first.
    package func records() async throws(RBDError) -> [UndoRecord] {
        let marked = try await ofCephClients(ImageTrash(store).listEntries())
        let stored = try await stored(beginningWith: "").filter { record in !marked.contains { $0.id == record.id } }
        return (stored + marked).sorted { ($0.created, $0.id) < ($1.created, $1.id) }
    }

    package func record(_ id: String) async throws(RBDError) -> UndoRecord? {
        guard id.utf8.count <= FormatLimits.idBytes else { return nil }
        if let entry = try await ImageTrash(store).findEntry(id) { return try await ofCephClients([(id, entry)]).first }
        return try await stored(beginningWith: id).first { $0.id == id }
    }

    /// All entries, the oldest first.
    package func entries() async throws(RBDError) -> [UndoEntry] {
        try await records().concurrentMap { record async throws(RBDError) -> UndoEntry? in
            try await entry(record)
        }.compactMap(\.self)
    }

    /// Nil if the record is stale.
    package func entry(_ record: UndoRecord) async throws(RBDError) -> UndoEntry? {
        var (images, isNamed) = ([ImageInfo](), false)
        for id in record.images {
            let name = try await store.name(of: id)
            isNamed = isNamed || name != nil
            if let info = try await store.info(withID: id, name ?? record.name) { images.append(info) }
        }
        let entry = UndoEntry(record: record, images: images)
        guard record.keepsImage else { return entry.snapshots.isEmpty ? nil : entry }
        guard !isNamed, !images.isEmpty else { return nil }
        let isInTrash = try await ImageTrash(store).findEntry(record.id) != nil
        return isInTrash == record.isInTrash ? entry : nil
    }

    /// The entry of a removed image; nil if the image is not kept.
    package func entry(ofImage id: String) async throws(RBDError) -> UndoEntry? {
        guard try await store.name(of: id) == nil, let record = try await record(id) else { return nil }
        return try await entry(record)
    }

    private func stored(beginningWith id: String) async throws(RBDError) -> [UndoRecord] {
        try await store.entries(of: ImageNaming.trash, prefix: UndoRecord.key(id), "the entries of undo") {
            entry throws(WireError) in try UndoRecord(decoding: entry.value)
        }
    }

    // MARK: Ceph's clients

    private func ofCephClients(_ trash: [(id: String, entry: TrashEntry)]) async throws(RBDError) -> [UndoRecord] {
        let marked = trash.filter(\.entry.hasUndoMark)
        guard !marked.isEmpty, try await hasOwnTrashSetting() == false else { return [] }
        return try await marked.concurrentMap { image async throws(RBDError) -> UndoRecord in
            let (id, entry) = image, isPermanent = try await hasSnapshotsOfUsers(id, entry.name)
            let expiry = try await recordedExpiry(of: id, entry) ?? period.map { UInt64(entry.deleted.seconds) + $0 }
            var record = UndoRecord(
                .image, id: id, name: entry.name, images: [id], created: entry.deleted,
                expires: (isPermanent ? nil : expiry) ?? UInt64(entry.keptUntil.seconds))
            (record.trashEntry, record.isInTrash, record.isPermanent) = (entry, true, isPermanent)
            return record
        }
    }

    private func hasSnapshotsOfUsers(_ id: String, _ name: Name) async throws(RBDError) -> Bool {
        guard let info = try await store.info(withID: id, name), !info.header.snapshots.isEmpty else { return false }
        return try await ImageRemover(store).snapshotsThatStay(of: info, cloned: []).contains { !$0.isOfCopy }
    }

    private func recordedExpiry(of id: String, _ entry: TrashEntry) async throws(RBDError) -> UInt64? {
        try await stored(beginningWith: id).first { $0.id == id && $0.created == entry.deleted }?.expires
    }

    /// Stores when the images of Ceph's clients expire, so that a later `undo_period` does not change that.
    func recordExpiries() async throws(RBDError) {
        guard period != nil else { return }
        for record in try await ofCephClients(ImageTrash(store).listEntries()) where !record.isPermanent {
            guard let entry = record.trashEntry, try await recordedExpiry(of: record.id, entry) == nil else { continue }
            let isThere = ObjectOperation.compareOmap(key: ImageNaming.idKey(record.id), expected: entry.encoded)
            _ = try await store.performGuarded(
                [isThere, .setOmap(entries: [record.keyValue])], on: ImageNaming.trash, record.name)
        }
    }

    /// True if the pool's own setting moves removed images to the trash. They then belong to the users. Nil if this
    /// key may not read the setting.
    private func hasOwnTrashSetting() async throws(RBDError) -> Bool? {
        do throws(RBDError) {
            let whole = try await store.neighbour(store.poolID, "", for: store.pool.name.text)
            let setting = try await ImageMetadata(whole).poolSettings()[ImageSetting.moveToTrashOnRemove.name]
            return setting.flatMap(ImageSetting.isOn) == true
        } catch {
            guard [Errno.notPermitted, Errno.accessDenied].contains(error.errno) else { throw error }
            return nil
        }
    }

    /// Lets images expire that have got the mark although the pool's own setting has moved them to the trash.
    func unmarkUsersTrash() async throws(RBDError) {
        let marked = try await ImageTrash(store).listEntries().filter(\.entry.hasUndoMark)
        guard !marked.isEmpty, try await hasOwnTrashSetting() == true else { return }
        for (id, entry) in marked {
            var unmarked = entry
            unmarked.keptUntil = entry.deleted
            try await ImageTrash(store).replace(entry, by: unmarked, of: id)
        }
    }

    // MARK: Changing

    func add(_ record: UndoRecord) async throws(RBDError) {
        try await store.perform(
            [.create(exclusive: false), .setOmap(entries: [record.keyValue])], on: ImageNaming.trash, record.name)
    }

    /// Leaves a later record with the same id alone.
    func remove(_ record: UndoRecord) async throws(RBDError) {
        _ = try await store.performGuarded([unchanged(record), removal(record)], on: ImageNaming.trash, record.name)
    }

    /// Replaces an image's entry in the trash by its record, in one step.
    func takeFromTrash(_ entry: TrashEntry, as record: UndoRecord) async throws(RBDError) {
        let key = ImageNaming.idKey(record.id)
        let steps: [ObjectOperation] = [
            .compareOmap(key: key, expected: entry.encoded), .removeOmap(keys: [key]),
            .setOmap(entries: [record.keyValue]),
        ]
        try await store.performUncontended(steps, on: ImageNaming.trash, record.name)
    }

    /// Replaces an image's record by an entry in the trash, in one step.
    func putIntoTrash(_ record: UndoRecord, as entry: TrashEntry) async throws(RBDError) {
        let steps: [ObjectOperation] = .swap(
            ImageNaming.idKey(record.id), from: nil, to: entry.encoded, after: [unchanged(record), removal(record)])
        try await store.performUncontended(steps, on: ImageNaming.trash, record.name)
    }

    /// Records that an image is being freed. Throws EBUSY if it has come back since the record was read.
    func markAsBeingFreed(_ record: UndoRecord) async throws(RBDError) -> UndoRecord {
        var marked = record
        (marked.isBeingFreed, marked.isInTrash) = (true, false)
        if record.isInTrash, let entry = record.trashEntry {
            try await takeFromTrash(entry, as: marked)
        } else {
            let steps: [ObjectOperation] = [
                unchanged(record), .compareOmap(key: ImageNaming.idKey(record.id), expected: nil),
                .setOmap(entries: [marked.keyValue]),
            ]
            try await store.performUncontended(steps, on: ImageNaming.trash, record.name)
        }
        return marked
    }

    private func unchanged(_ record: UndoRecord) -> ObjectOperation {
        .compareOmap(key: UndoRecord.key(record.id), expected: record.encoded)
    }

    private func removal(_ record: UndoRecord) -> ObjectOperation { .removeOmap(keys: [UndoRecord.key(record.id)]) }
}
