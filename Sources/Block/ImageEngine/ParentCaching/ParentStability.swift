import RADOS
import Wire

/// Decides whether a snapshot can still change.
///
/// A write changes a snapshot if its client does not know of that snapshot yet. A client reads the header after the
/// header lists it as a writer. So a snapshot is stable, for good, once its image has had no possible writer.
package struct ParentStability: Sendable {
    private let store: ImageStore

    /// `store` is that of any pool of the cluster.
    package init(_ store: ImageStore) { self.store = store }

    /// False after any error. A writer may be gone because it was blocklisted. So true holds only for reads with the
    /// map that is the newest when this returns: OSDs order these after that writer's last request.
    package func isStable(_ parent: ImageParent) async -> Bool {
        guard let there = try? await store.neighbour(parent.pool, parent.namespace),
            let header = try? await there.header(of: parent.id, Name(parent.id)),
            header.snapshots.contains(where: { $0.id == parent.snap && !$0.isBeingRemoved }),
            header.move == nil, !header.isImporting,
            let handles = try? await ImageClients(there).openHandles(ofHeader: parent.id, Name(parent.id))
        else { return false }
        var writers = handles.filter { $0.mayHaveWritten && ($0.watcher != nil || $0.needsBlocklisting(of: header)) }
            .map(\.client)
        // An owner that has left has closed the image, with no request in flight. One without a record was found
        // dead, and its entry in the blocklist expires soon.
        if let owner = header.owner, !owner.isShared, owner.leftAt == 0,
            owner.isOfCeph || handles.contains(where: { $0.client == owner.client })
        {
            writers.append(owner.client)
        }
        for writer in writers where await !there.pool.isBlocklisted(writer) { return false }
        return true
    }
}
