import GRPC
import Protocol
import RADOS
import RBD
import Wire

/// Translates between volumes and their images, which may have been renamed, moved or put in the trash.
package struct VolumeFinder: Sendable {
    /// Where the image of a volume is, or was last.
    package struct Location: Sendable {
        package let store: ImageStore
        package let imageID: String
        /// Nil once its removal has begun.
        package let info: ImageInfo?
        /// True if the image has no name any more.
        package let isDeleted: Bool
    }

    private let cluster: any VolumeCluster

    package init(_ cluster: any VolumeCluster) { self.cluster = cluster }

    /// The image of a volume. Throws NOT_FOUND if the volume was deleted.
    package func image(of id: VolumeID) async throws -> (store: ImageStore, info: ImageInfo) {
        guard let found = try await locate(id), !found.isDeleted, let info = found.info else {
            throw RPCError(.notFound, "volume \(id) does not exist")
        }
        return (found.store, info)
    }

    package func dataPool(of id: VolumeID) async throws -> PoolID {
        let (store, info) = try await image(of: id)
        return info.header.dataPool ?? store.poolID
    }

    /// Nil if the volume was deleted with its pool. A volume of another cluster is an error, since it may still exist.
    package func locate(_ id: VolumeID) async throws -> Location? {
        let own = try await cluster.clusterID()
        guard id.identity.cluster == own else {
            throw RPCError(.failedPrecondition, "volume \(id) is not in cluster \(own): check the driver's monitors")
        }
        var place = ImagePlace(pool: id.identity.pool, namespace: id.namespace, id: id.identity.id)
        for _ in 0...ImageLimits.maxMigrationHops {
            guard let store = try await cluster.store(ofPoolID: place.pool, namespace: place.namespace) else {
                guard let next = try await findMovedImage(id.identity) else { return nil }
                place = next
                continue
            }
            let name = try await store.name(of: place.id)
            let label = name ?? Name(place.id)
            let header = try await store.header(of: place.id, label)
            if let move = header?.move, move.isOld, move.state == .moved {
                place = move.other
            } else if header == nil, let next = try await store.newLocation(afterMigrationOf: place.id) {
                place = next
            } else {
                let info = header.flatMap { $0.isBeingRemoved ? nil : ImageInfo(name: label, id: place.id, header: $0) }
                return Location(store: store, imageID: place.id, info: info, isDeleted: name == nil)
            }
        }
        throw RPCError(.failedPrecondition, "volume \(id) was moved more than \(ImageLimits.maxMigrationHops) times")
    }

    /// The id of an image as a volume.
    package func id(of info: ImageInfo, in store: ImageStore) async throws -> VolumeID {
        let identity = ImageIdentity(info, of: store.poolID, clusterID: try await cluster.clusterID())
        guard info.header.origin != nil else { return VolumeID(identity: identity, namespace: store.namespace) }
        // The header of a moved image lacks its first namespace, but that has a record of the move.
        let records = try await moveRecords(of: identity, in: identity.pool)
        let first = records.first { $0.namespace != $0.target.namespace } ?? records.first
        return VolumeID(identity: identity, namespace: first?.namespace ?? store.namespace)
    }

    /// Searches all pools for an image that was moved from a pool which no longer exists.
    private func findMovedImage(_ identity: ImageIdentity) async throws -> ImagePlace? {
        for pool in try await cluster.poolNames().keys.sorted() {
            for (_, place) in try await moveRecords(of: identity, in: pool) {
                let store = try await cluster.store(ofPoolID: place.pool, namespace: place.namespace)
                if try await store?.header(of: place.id, Name(place.id)) != nil { return place }
            }
        }
        return nil
    }

    /// What the namespaces of a pool have recorded about an image's moves, as far as our key may read them.
    private func moveRecords(of identity: ImageIdentity, in pool: PoolID) async throws -> [(
        namespace: Name, target: ImagePlace
    )] {
        guard let whole = try await cluster.store(ofPoolID: pool, namespace: "") else { return [] }
        var records: [(namespace: Name, target: ImagePlace)] = []
        do {
            for namespace in try await [""] + Namespaces(pool: whole.pool).list() {
                let target = try await whole.neighbour(pool, namespace).newLocation(afterMigrationOf: identity.id)
                if let target { records.append((namespace, target)) }
            }
        } catch let error as RBDError where error.errno == Errno.notPermitted {}
        return records
    }
}
