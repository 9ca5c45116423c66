import Protocol
import RADOS
import Wire

/// Identifies an image or a snapshot independently of its name. A reconnecting client uses this to detect that the name
/// now belongs to another image or snapshot. A migrated image keeps its identity, but its snapshots do not.
public struct ImageIdentity: Hashable, Sendable, CustomStringConvertible {
    package let cluster: String
    package let pool: PoolID
    package let id: String
    package let snapshot: SnapID?

    /// An image of a pool of the cluster, or a snapshot of it.
    public init(_ info: ImageInfo, at snapshot: SnapID? = nil, of pool: PoolID, in cluster: Cluster) async throws {
        self.init(info, at: snapshot, of: pool, clusterID: try await cluster.map().cluster.description)
    }

    package init(_ info: ImageInfo, at snapshot: SnapID? = nil, of pool: PoolID, clusterID: String) {
        cluster = clusterID
        self.snapshot = snapshot
        let first = info.header.origin?.split(separator: ".").map(String.init) ?? []
        if first.count == 2, let number = Int64(first[0]) {
            (self.pool, id) = (PoolID(number), first[1])
        } else {
            (self.pool, id) = (pool, info.id)
        }
    }

    /// Parses a `description`. Nil for any other text.
    public init?(_ text: String) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 3 || parts.count == 4, let pool = Int64(parts[1]), !parts[2].isEmpty else { return nil }
        (cluster, self.pool, id) = (parts[0], PoolID(pool), parts[2])
        guard parts.count == 4 else {
            snapshot = nil
            return
        }
        guard let number = UInt64(parts[3]) else { return nil }
        snapshot = SnapID(number)
    }

    /// Cluster, pool, image and snapshot, separated by dots.
    public var description: String {
        "\(cluster).\(pool.rawValue).\(id)" + (snapshot.map { ".\($0.rawValue)" } ?? "")
    }

    /// The current name of the image, whose namespace must be known. Throws ENOENT when it does not exist any more.
    public func spec(in namespace: Name, of cluster: Cluster) async throws -> ImageSpec {
        try await spec(at: ImagePlace(pool: pool, namespace: namespace, id: id), snapshot: snapshot, of: cluster)
    }

    /// The current name of the image that was last seen at `known`, or of its snapshot with the id that it had there.
    package func spec(at known: ImagePlace, snapshot: SnapID?, of cluster: Cluster) async throws -> ImageSpec {
        let gone = RBDError(
            errno: Errno.noEntry, "image \(self) does not exist, or belongs to another namespace or cluster")
        guard let spec = try await name(lastSeenAt: known, of: cluster) else { throw gone }
        guard let snapshot else { return spec }
        let info = try await ImageStore(pool: try await cluster.pool(spec.place)).info(spec.image)
        guard let found = info.header.snapshots.first(where: { $0.id == snapshot }) else { throw gone }
        return try ImageSpec(in: spec.place, image: spec.image, snapshot: found.name)
    }

    /// The current name of the image; nil if it was removed, or is in the trash.
    package func name(lastSeenAt known: ImagePlace, of cluster: Cluster) async throws -> ImageSpec? {
        let map = try await cluster.map()
        guard map.cluster.description == self.cluster else { return nil }
        var at = known
        for _ in 0...ImageLimits.maxMigrationHops {
            guard let pool = map.pools[at.pool]?.name else {
                // The pool's records of migrated images were deleted with it, so search the other pools.
                guard let place = try await findMovedImage(in: map.namedPools.map(\.name), of: cluster) else {
                    return nil
                }
                at = place
                continue
            }
            let place = PoolSpec(pool: pool, namespace: at.namespace)
            let store = ImageStore(pool: try await cluster.pool(place))
            if let name = try await store.name(of: at.id) {
                return try ImageSpec(in: place, image: name)
            }
            guard let next = try await store.newLocation(afterMigrationOf: at.id) else { return nil }
            at = next
        }
        return nil
    }

    /// Searches the directories of these pools for the new location of a migrated image.
    private func findMovedImage(in pools: [Name], of cluster: Cluster) async throws -> ImagePlace? {
        for pool in pools {
            do {
                let whole = try await cluster.pool(named: pool)
                for namespace in try await [""] + Namespaces(pool: whole).list() {
                    let store = ImageStore(pool: try await cluster.pool(named: pool, namespace: namespace))
                    guard let place = try await store.newLocation(afterMigrationOf: id) else { continue }
                    if try await store.name(of: place.id) != nil { return place }
                }
            } catch let error as RBDError where error.errno == Errno.notPermitted {
                // The image may be in another pool that this client can read.
                continue
            }
        }
        return nil
    }
}
