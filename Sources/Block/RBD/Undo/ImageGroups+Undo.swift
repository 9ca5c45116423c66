import Protocol
import RADOS
import Storage
import Wire

/// Brings back the snapshots of groups.
extension ImageGroups {
    /// Throws EEXIST if another snapshot has the name, or if the group was removed and another one has its name.
    func requireFreeNames(for record: UndoRecord) async throws(RBDError) {
        guard let name = try await name(ofID: record.group) else {
            guard try await list().contains(record.name) else { return }
            throw RBDError(
                errno: Errno.exists,
                "another group has the name '\(displayName(record.name))' now: rename that one first")
        }
        guard
            try await snapshots(ofID: record.group).contains(where: { $0.name == record.snapshot && $0.id != record.id }
            )
        else { return }
        throw RBDError(
            errno: Errno.exists,
            "another snapshot has the name '\(store.displayName(name, at: record.snapshot))' now: rename that one first"
        )
    }

    /// Lists the snapshot in its group again. A removed group comes back with those of its images that are in no other.
    func restoreSnapshotEntry(_ record: UndoRecord) async throws(RBDError) {
        if try await name(ofID: record.group) == nil {
            try await create(record.name, id: record.group)
            for id in record.images {
                guard let name = try await store.name(of: id), try await store.header(of: id, name)?.isInGroup == false
                else { continue }
                try await ImageGroups(store.pinned(name, toID: id)).add(name, to: record.name)
            }
        }
        let snapshot = GroupSnapshot(id: record.id, name: record.snapshot, isComplete: true, images: record.images)
        let entries = [KeyValue(nameKey(snapshot.name), Bytes(snapshot.id)), KeyValue(key(snapshot), snapshot.encoded)]
        for holder in [nil, Bytes(snapshot.id)] as [Bytes?] {
            let steps: [ObjectOperation] = [
                .create(exclusive: false), .compareOmap(key: nameKey(snapshot.name), expected: holder),
                .setOmap(entries: entries),
            ]
            if try await store.performGuarded(steps, on: Self.header(record.group), record.name) { return }
        }
        throw .contended(displayName(record.name))
    }
}
