import Protocol
import RADOS
import Storage
import Wire

/// Brings back what is kept. The record goes last, so the repeated command completes it after a crash.
package struct UndoRestorer: Sendable {
    private let store: ImageStore
    private var index: UndoIndex { UndoIndex(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// The entry to restore; nil if there is none. An image counts although an interrupted command has given it its
    /// name already.
    package func find(_ id: String, period: UInt64? = nil) async throws(RBDError) -> UndoEntry? {
        guard let record = try await UndoIndex(store, period: period).record(id) else { return nil }
        if let entry = try await index.entry(record) { return entry }
        guard record.kind == .image, !record.isInTrash, let name = try await store.name(of: id),
            let info = try await store.info(withID: id, name)
        else { return nil }
        return UndoEntry(record: record, images: [info])
    }

    // MARK: Checking

    /// Throws the reason why the entry cannot be restored now. Changes nothing.
    package func requireRestorable(_ entry: UndoEntry) async throws(RBDError) {
        let record = entry.record
        let isWhole =
            !record.isBeingFreed && !entry.images.contains { $0.header.isBeingRemoved }
            && !entry.snapshots.contains { $0.snapshot.isBeingRemoved }
            && (!record.keepsState || entry.snapshots.count == entry.images.count)
        guard isWhole else {
            throw RBDError(
                errno: Errno.noEntry,
                "entry \(record.id) is not complete: free it with 'nacre undo forget \(record.id)'")
        }
        for info in entry.images {
            if record.keepsImage {
                try await requireData(of: info)
                if record.kind == .image { try await requireFreeName(for: info) }
            } else {
                try await requireNotRemoved(info, mayBeInTrash: !record.keepsState)
                try store.require(.lock, on: info)
            }
            if record.keepsState {
                try AttachmentRegistry(store).requireNoNVMeHost(of: info)
                try await ImageClients(store).refreshClients(of: info)
                try await ImageClients(store).requireNoWatchers(info.id, info.name)
            }
        }
        if record.kind == .groupSnapshot { try await ImageGroups(store).requireFreeNames(for: record) }
        if !record.keepsState {
            for (info, snapshot) in entry.snapshots { try requireFreeName(for: snapshot, of: info) }
        }
    }

    /// The data pool or a parent may have been destroyed since.
    package func requireData(of info: ImageInfo) async throws(RBDError) {
        _ = try await store.usingDataPool(info.header, info.name)
        for ancestor in try await store.ancestors(from: info.header.parent, info.name) {
            guard !ancestor.header.isBeingRemoved else { throw .contended(store.displayName(info.name)) }
        }
    }

    private func requireFreeName(for info: ImageInfo) async throws(RBDError) {
        guard let claim = try await store.claim(info.name), claim.id != info.id else { return }
        throw RBDError(
            errno: Errno.exists,
            "another image has the name '\(store.displayName(info.name))' now: rename that one first")
    }

    private func requireFreeName(for snapshot: ImageSnapshot, of info: ImageInfo) throws(RBDError) {
        guard let name = snapshot.formerName, info.header.snapshots.contains(where: { $0.name == name }) else { return }
        throw RBDError(
            errno: Errno.exists,
            "another snapshot has the name '\(store.displayName(info.name, at: name))' now: rename that one first")
    }

    private func requireNotRemoved(_ info: ImageInfo, mayBeInTrash: Bool) async throws(RBDError) {
        guard try await store.name(of: info.id) == nil else { return }
        let isKept = try await index.entry(ofImage: info.id) != nil
        guard isKept || !mayBeInTrash else { return }
        let command = isKept ? "nacre undo \(info.id)" : "rbd trash restore \(store.pool.name)/\(info.id)"
        throw RBDError(
            errno: Errno.noEntry, "image '\(store.displayName(info.name))' was removed: run '\(command)' first")
    }

    // MARK: Restoring

    /// The state that this overwrites is kept for `term`.
    package func restore(_ entry: UndoEntry, keeping term: UndoTerm, progress: Progress? = nil) async throws(RBDError) {
        try await requireRestorable(entry)
        let record = entry.record
        if record.isInTrash { return try await ImageTrash(store).restore(record.id) }
        switch record.kind {
        case .image:
            for info in entry.images { try await restoreName(of: info, record) }
        case .trashedImage:
            guard let trashEntry = record.trashEntry else { throw .contended(store.displayName(record.name)) }
            return try await index.putIntoTrash(record, as: trashEntry)
        case .snapshot, .groupSnapshot:
            if record.kind == .groupSnapshot { try await ImageGroups(store).restoreSnapshotEntry(record) }
            for (info, snapshot) in entry.snapshots { try await reveal(snapshot, of: info) }
        case .rollback, .groupRollback, .shrink:
            return try await restoreState(entry, keeping: term, progress)
        }
        try await index.remove(record)
    }

    private func restoreName(of info: ImageInfo, _ record: UndoRecord) async throws(RBDError) {
        try await store.withLease(on: info) { lease throws(RBDError) in
            // A command that frees the image marks the record under the lease.
            guard try await index.record(record.id) == record else { throw .contended(store.displayName(info.name)) }
            try await ImageTrash(store).giveName(info.name, to: info.id, lease)
        }
    }

    /// Needs the lease, so that no snapshot with the same name is made in the meantime.
    private func reveal(_ snapshot: ImageSnapshot, of seen: ImageInfo) async throws(RBDError) {
        try await store.withLease(on: seen, pausing: true) { lease throws(RBDError) in
            guard let info = try await store.info(withID: seen.id, seen.name) else {
                throw .notFound(store.displayName(seen.name))
            }
            try requireFreeName(for: snapshot, of: info)
            var revealed = snapshot
            revealed.reveal()
            try await store.performUncontended(
                .swap(snapshot, to: revealed, after: [lease.guardStep]), on: info.headerObject, info.name)
        }
        _ = try? await ImageClients(store).notifyHeaderChanged(of: seen)
    }

    private func restoreState(_ entry: UndoEntry, keeping term: UndoTerm, _ progress: Progress?) async throws(RBDError)
    {
        let record = entry.record
        let (kind, name): (UndoRecord.Kind, Name) =
            record.kind == .groupRollback ? (.groupRollback, record.name) : (.rollback, entry.images[0].name)
        try await UndoKeeper(store, term).keepState(kind, of: name, closed: entry.images, before: "")
        for (info, snapshot) in entry.snapshots {
            try await SnapshotRollback(of: info.name, in: store.pinned(to: info), to: snapshot.name, progress: progress)
                .run(toKept: true)
        }
        try await UndoReaper(store).free(record)
    }
}
