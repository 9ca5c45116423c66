import Protocol
import RADOS
import Storage
import Wire

/// A clone's entry in the header of its parent, which a Ceph client is about to remove.
package struct ChildEntry: Sendable {
    private let store: ImageStore
    private let id: String
    private let parent: (pool: PoolID, header: Bytes, snap: SnapID)

    /// The clone with this id is in `store`. `header` is the name of the parent's header.
    package init(of id: String, in store: ImageStore, parentPool: PoolID, header: Bytes, snap: SnapID) {
        (self.store, self.id, parent) = (store, id, (parentPool, header, snap))
    }

    /// True if the clone has detached from the parent, but a cloned snapshot of it still depends on the parent.
    package func isNeededByClones() async throws(RBDError) -> Bool {
        guard let header = try await store.header(of: id, Name(id)), !isParent(header.parent) else { return false }
        for snapshot in header.snapshots where isParent(snapshot.parent) {
            if try await ImageClones(store).hasClones(id, at: snapshot.id) { return true }
        }
        return false
    }

    /// Removes the entry if the parent is a clone by blocks. Ceph clients cannot change such a parent, so they would
    /// leave a hidden snapshot behind.
    package func removeIfParentIsByBlocks() async throws(RBDError) {
        guard let parent = try await store.header(of: id, Name(id))?.parents.first(where: isParent),
            let there = try? await store.neighbour(parent.pool, parent.namespace),
            try await there.header(of: parent.id, Name(parent.id))?.hasWholeObjects == false
        else { return }
        try await ImageClones(store).detachFromParent(parent, id, Name(id))
    }

    private func isParent(_ other: ImageParent?) -> Bool {
        guard let other, other.pool == parent.pool, other.snap == parent.snap else { return false }
        return ImageNaming.header(other.id).bytes == parent.header.array
    }
}
