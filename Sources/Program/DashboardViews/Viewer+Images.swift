import ClusterMap
import ImageCommands
import RADOS
import RBD
import Tasks
import Viewers
import Wire

extension Viewer {
    package func visibility() async throws -> Visibility {
        let pools = try await cluster.pools().map { ($0.name, $0.application) }
        return Visibility(capabilities, applications: Dictionary(pools) { $1 })
    }

    /// Throws EACCES for a pool or namespace that the user does not see. Reads nothing from the OSDs.
    func images(in place: PoolSpec) async throws -> Images {
        guard try await visibility().includes(place) else { throw Visibility.denied }
        return Images(pool: try await cluster.pool(place))
    }

    /// Reads something from each visible namespace of all pools, or of one. Returns a reading for each pool, so that
    /// an inactive pool does not hide the others.
    func readEachPool<Element: Sendable>(
        _ subject: String, only pool: Name?, _ body: @escaping @Sendable (PoolSpec, Images) async throws -> [Element]
    ) async throws -> [(pool: Name, reading: Reading<[Element]>)] {
        let visibility = try await visibility()
        return await (try visibility.imagePools(only: pool)).concurrentMap(width: .max) { pool in
            let reading = await read("\(subject) of pool '\(pool)'") {
                let places = try await cluster.poolAndNamespaces(in: pool).filter { visibility.includes($0) }
                return try await places.concurrentMap(width: ClientLimits.administrativeRequests) {
                    try await body($0, Images(pool: try await cluster.pool($0)))
                }.flatMap(\.self)
            }
            return (pool, reading)
        }
    }

    /// Like `readEachPool`, as one list.
    func readAllPools<Element: Sendable>(
        _ subject: String, only pool: Name?, _ body: @escaping @Sendable (PoolSpec, Images) async throws -> [Element]
    ) async throws -> Reading<[Element]> {
        Reading(joining: try await readEachPool(subject, only: pool, body).map(\.reading))
    }
}

extension ImageHeader {
    /// The unfinished work that keeps clients from opening the image.
    var problem: String? {
        if isImporting { return "Ceph's rbd is importing it, so only Ceph's clients can open it." }
        guard let rollingBack else { return nil }
        let name = snapshots.first { $0.id == rollingBack }?.name ?? ""
        return "It is being rolled back to '\(name)', and cannot be opened. If that was interrupted, repeat it."
    }
}
