import Protocol
import RADOS
import Storage
import Wire

/// The snapshot that was taken for an earlier clone of an image, and still has the image's data.
struct SharedSnapshot {
    let snapshot: ImageSnapshot
    /// One of its clones. A snapshot gets a clone only when all writers know it, so it cannot be torn.
    let clone: ImageChild

    /// Nil if there is no such snapshot, or if the OSDs have no index that could tell.
    init?(of info: ImageInfo, in store: ImageStore) async throws(RBDError) {
        let header = info.header
        let copies = header.snapshots.filter { ImageSnapshot.creatorCookie($0.formerName ?? $0.name) != nil }
        guard await store.pool.level.supports(.imageIndex), let newest = copies.max(by: { $0.id < $1.id }),
            !newest.isBeingRemoved, newest.size == header.size, newest.parent == header.parent,
            UnfinishedRollback(of: info, in: store) == nil,
            try await UnformattedMark(store).markedSnapshots(of: info).contains(newest.id)
                == (header.unformatted != nil),
            let clone = try await ImageClones(store).clones(of: info.id, info.name, at: newest.id, onlyFirst: true)
                .children.first,
            let snaps = SnapContext(sequence: newest.id, snaps: [newest.id])
        else { return nil }
        let data = DataObjects(try await store.usingDataPool(header, info.name))
        do throws(RBDError) {
            guard try await data.listObjectNumbers(of: info, .changed(since: snaps)).isEmpty else { return nil }
        } catch {
            // The snapshot was removed meanwhile.
            guard error.errno == Errno.stale else { throw error }
            return nil
        }
        (snapshot, self.clone) = (newest, clone)
    }
}
