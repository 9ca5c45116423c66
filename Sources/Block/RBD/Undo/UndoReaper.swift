import Protocol
import RADOS
import Storage
import Wire

/// Frees what is kept. What a clone needs stays, as a hidden snapshot or a deleted parent, until that clone is gone.
///
/// Each step can be repeated after a crash, and several clients may do this at once.
package struct UndoReaper: Sendable {
    /// A stale record stays for this many seconds, because its command may still be about to keep something.
    private static let staleSeconds: UInt32 = 3600

    private let store: ImageStore
    private var index: UndoIndex { UndoIndex(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// Frees the entries that have expired by `now`, and completes interrupted frees. Returns the failures. An entry
    /// whose image is in use waits for the next call.
    package func freeExpired(period: UInt64?, now: UInt64) async throws(RBDError) -> [RBDError] {
        try await index.unmarkUsersTrash()
        try await UndoIndex(store, period: period).recordExpiries()
        var failures: [RBDError] = []
        for record in try await UndoIndex(store, period: period).records()
        where (record.expires <= now || record.isBeingFreed) && !Task.isCancelled {
            do throws(RBDError) {
                let isOld = UInt64(record.created.seconds) + UInt64(Self.staleSeconds) <= now
                if try await index.entry(record) != nil || record.isBeingFreed || isOld { try await free(record) }
            } catch {
                if ![Errno.busy, Errno.noEntry].contains(error.errno) { failures.append(error) }
            }
        }
        return failures
    }

    /// Frees all entries, and the kept clones that depend on them. A new namespace of this name must not find them.
    func freeAll() async throws(RBDError) {
        for record in try await index.records() {
            for info in try await index.entry(record)?.images ?? [] { try await KeptClones(store).giveUp(of: info) }
            // It may have been one of those clones.
            if try await index.record(record.id) != nil { try await free(record) }
        }
    }

    /// Frees what is kept for a record, if anything, and removes the record.
    package func free(_ record: UndoRecord, progress: Progress? = nil) async throws(RBDError) {
        guard let entry = try await index.entry(record) else { return try await index.remove(record) }
        if record.keepsImage { return try await freeImage(entry.images[0], record, progress) }
        for (info, snapshot) in entry.snapshots {
            try await ImageSnapshots(store).deleteSnapshot(snapshot, info)
            _ = try? await ImageClients(store).notifyHeaderChanged(of: info)
            try await ImageTrash(store).removeIfUnneeded(info.id)
        }
        try await index.remove(record)
    }

    private func freeImage(_ info: ImageInfo, _ seen: UndoRecord, _ progress: Progress?) async throws(RBDError) {
        let record = seen.isBeingFreed ? seen : try await markAsBeingFreed(info, seen)
        try await ImageTrash(store).releaseName(record.name, of: info.id)
        if !info.header.isBeingRemoved {
            for var snapshot in info.header.snapshots {
                if snapshot.isProtected {
                    let before = snapshot
                    snapshot.isProtected = false
                    try await store.performUncontended(.swap(before, to: snapshot), on: info.headerObject, info.name)
                }
                try await ImageSnapshots(store).deleteSnapshot(snapshot, info)
            }
            if try await ImageClones(store).hasClones(info.id, at: nil) { return try await leaveToClones(record) }
        }
        try await ImageRemover(store).removeContent(of: .init(id: info.id, isCreating: false), info.name, progress)
        try await index.remove(record)
        // The image is gone in any case, and the next purge frees what is left.
        if let parent = info.header.parents.first { try? await DeletedParents(store).reclaim(from: parent) }
    }

    /// A command that restores the image holds the lease.
    private func markAsBeingFreed(_ info: ImageInfo, _ record: UndoRecord) async throws(RBDError) -> UndoRecord {
        // A removed image needs no vote of a witness.
        let store = info.header.mirror == nil ? store : store.acting(as: .mirror)
        return try await store.withLease(on: info) { lease throws(RBDError) in
            guard try await store.name(of: info.id) == nil else { throw .contended(store.displayName(info.name)) }
            try await ImageClients(store).requireNoWatchers(info.id, info.name, but: lease.cookie)
            return try await index.markAsBeingFreed(record)
        }
    }

    /// Makes the image a deleted parent.
    private func leaveToClones(_ record: UndoRecord) async throws(RBDError) {
        let entry = TrashEntry(
            name: record.name, deleted: record.created, keptUntil: record.created, isKeptForDependents: true)
        try await index.putIntoTrash(record, as: entry)
        try await ImageTrash(store).removeIfUnneeded(record.id)
        if let failure = await DeletedParents(store).reclaim([record.id]).first { throw failure }
    }
}
