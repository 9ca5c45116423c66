import Protocol
import RADOS
import Storage
import Wire

/// The pool of an image that has its data in another pool. Requests go to the pool of their object, and snapshots get
/// their ids from the data pool.
final class SplitDataPool: ObjectPool {
    /// The pool that has the header.
    let headerPool: any ObjectPool
    private let data: any ObjectPool

    init(_ headerPool: any ObjectPool, data: any ObjectPool) { (self.headerPool, self.data) = (headerPool, data) }

    var name: Name { headerPool.name }
    var id: PoolID { headerPool.id }
    var namespace: Name { headerPool.namespace }
    var level: FormatLevel { get async { await headerPool.level } }

    func neighbour(_ id: PoolID, namespace: Name) async throws(RADOSError) -> any ObjectPool {
        try await headerPool.neighbour(id, namespace: namespace)
    }

    func number(ofPool name: Name) async throws(RADOSError) -> PoolID { try await headerPool.number(ofPool: name) }

    func perform(
        _ steps: [ObjectOperation], on object: ObjectName, in scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes] {
        try await (ImageNaming.isOfData(object) ? data : headerPool).perform(steps, on: object, in: scope)
    }

    // Only data objects are listed, PG by PG, and have snapshots.

    func groupCount() async throws(RADOSError) -> UInt32 { try await data.groupCount() }

    func list(
        from position: ListingPosition, prefix: Bytes, at snap: SnapID
    ) async throws(RADOSError) -> ObjectListing {
        try await data.list(from: position, prefix: prefix, at: snap)
    }

    func list(
        from position: ListingPosition, prefix: Bytes, changedSince snaps: SnapContext
    ) async throws(RADOSError) -> ObjectListing {
        try await data.list(from: position, prefix: prefix, changedSince: snaps)
    }

    func createSnapshot() async throws(RADOSError) -> SnapID { try await data.createSnapshot() }
    func removeSnapshot(_ snap: SnapID) async throws(RADOSError) { try await data.removeSnapshot(snap) }

    func client() async throws(RADOSError) -> UInt64 { try await headerPool.client() }

    func blocklist(_ client: UInt64, seconds: UInt64) async throws(RADOSError) {
        try await headerPool.blocklist(client, seconds: seconds)
    }
}

extension ImageStore {
    /// This store, with access to the data pool that `header` names. Throws ENOENT if that pool no longer exists.
    func usingDataPool(_ header: ImageHeader, _ name: Name) async throws(RBDError) -> ImageStore {
        let headerPool = (pool as? SplitDataPool)?.headerPool ?? pool
        guard let id = header.dataPool else { return with(headerPool) }
        do {
            return with(
                SplitDataPool(headerPool, data: try await headerPool.neighbour(id, namespace: headerPool.namespace)))
        } catch {
            throw RBDError(error, "\(displayName(name)), its data")
        }
    }

    /// Asks the monitors to remove snapshots of an image. If its data pool no longer exists, they are gone already.
    func releaseSnapshotIDs(_ snapshots: [ImageSnapshot], of header: ImageHeader, _ name: Name) async throws(RBDError) {
        guard !snapshots.isEmpty, let data = try await usingDataPoolIfItExists(header, name) else { return }
        for snapshot in snapshots {
            do { try await data.pool.removeSnapshot(snapshot.id) } catch {
                throw RBDError(error, displayName(name, at: snapshot.name))
            }
        }
    }

    func usingDataPoolIfItExists(_ header: ImageHeader, _ name: Name) async throws(RBDError) -> ImageStore? {
        do throws(RBDError) { return try await usingDataPool(header, name) } catch {
            guard error.errno == Errno.noEntry else { throw error }
            return nil
        }
    }
}
