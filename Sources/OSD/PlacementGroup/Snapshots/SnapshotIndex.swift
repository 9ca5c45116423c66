import Protocol
import Storage
import Wire

/// The PG's keys that list the clones of each snapshot.
struct SnapshotIndex<Host: PGHost> {
    let id: PGID
    let store: StoreView<Host>

    var isEmpty: Bool { store.host.pgKeys(id, from: PGKeys.snapsStart, to: PGKeys.snapsEnd, limit: 1).isEmpty }

    /// All keys, with their clones.
    var entries: [(key: Bytes, clone: ObjectID)] {
        store.host.pgKeys(id, from: PGKeys.snapsStart, to: PGKeys.snapsEnd).map { ($0.key, decode($0.key).clone) }
    }

    /// Removes a clone that this copy has, or is about to replace, from the index.
    func removal(of object: ObjectID) -> [Transaction.Operation] {
        guard object.snap != .head, let record = store.cloneRecord(of: object) else { return [] }
        return record.snaps.map { removal(of: object, $0) }
    }

    func removal(of clone: ObjectID, _ snap: SnapID) -> Transaction.Operation {
        PGKeys.removal(of: PGKeys.snapIndexKey(snap, clone), in: id)
    }

    /// Indexes a clone that another member sends.
    func addition(of part: ObjectPart) -> [Transaction.Operation] {
        guard part.object.snap != .head, part.exists,
            let value = part.attributes.first(where: { $0.name == Name.snapshotsAttribute })?.value,
            // Data from a peer may be malformed.
            let record = try? CloneRecord(decoding: value), !record.snaps.isEmpty
        else { return [] }
        return [.setPGKeys(id, entries: record.snaps.map { KeyValue(PGKeys.snapIndexKey($0, part.object), .empty) })]
    }

    /// The snapshot and the clone of a key of the snapshot index. A key that cannot be read means a broken store.
    func decode(_ key: Bytes) -> (snap: SnapID, clone: ObjectID) {
        do {
            return try PGKeys.clone(ofIndex: key)
        } catch {
            preconditionFailure("group \(id): a key of the snapshots' index cannot be read: \(error)")
        }
    }
}
