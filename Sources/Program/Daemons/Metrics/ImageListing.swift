import ClusterMap
import RADOS
import RBD
import Reports
import Wire

/// The images of pools, for the status page.
struct ImageListing: Report, Sendable {
    struct Image: Codable, Sendable {
        /// As `pool/image` or `pool/namespace/image`.
        var image: Name
        var size: UInt64
        var snapshots: Int
        /// The time of the newest snapshot, in seconds since 1970.
        var lastSnapshot: UInt64?
        var isClone: Bool
    }

    private(set) var images: [Image] = []
    /// Why images are missing from the list.
    private(set) var problems: [String] = []

    /// The most images of one pool.
    private static let limit = 100_000

    init(problems: [String] = []) { self.problems = problems }

    /// This waits while a PG of the pool is inactive.
    init(of pool: Name, in cluster: Cluster) async {
        do {
            let namespaces = try await Namespaces(pool: try await cluster.pool(named: pool)).list()
            for namespace in [Name("")] + namespaces {
                let spec = PoolSpec(pool: pool, namespace: namespace)
                try await add(try await cluster.images(in: spec), in: spec)
            }
        } catch {
            problems.append("pool '\(pool)' cannot be listed: \(error)")
        }
    }

    mutating func append(_ other: ImageListing) {
        images += other.images
        problems += other.problems
    }

    private mutating func add(_ place: Images, in spec: PoolSpec) async throws {
        let names = try await place.list(), formatted = Array(names.prefix(Self.limit - images.count))
        if formatted.count < names.count {
            problems.append("\(names.count - formatted.count) images of '\(spec)' are not listed")
        }
        for (name, result) in zip(formatted, await place.infos(formatted)) {
            switch result {
            case .success(let info):
                let snapshots = info.header.snapshots.filter { !$0.isHidden && !$0.isTemporary }
                images.append(
                    Image(
                        image: Name("\(spec)/\(name)"), size: info.header.size.rawValue, snapshots: snapshots.count,
                        lastSnapshot: snapshots.map { UInt64($0.created.seconds) }.max(),
                        isClone: info.header.parent != nil))
            case .failure(let error):
                if problems.count < 10 { problems.append("\(error)") }
            }
        }
    }
}
