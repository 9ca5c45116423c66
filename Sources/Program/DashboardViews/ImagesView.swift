import Backups
import MonitorCommands
import RADOS
import RBD
import Reports
import Tasks
import Viewers
import Wire

/// One page of the list of images. It reads the pools' directories, but only the headers of this page's images.
package struct ImagesView: Report, Sendable {
    package static let rowLimit = 200

    struct Row: Codable {
        let image: Name
        /// Absent unless the image is among the busiest of the gateways.
        let load: Overview.Image?
        let details: Reading<Details>
    }

    struct Details: Codable {
        let size: UInt64
        let snapshots: Int
        let lastSnapshot: UInt32?
        let isClone: Bool
        /// The client that may write to the image.
        let owner: String?
        /// Why the image cannot be opened.
        let problem: String?
        let lastBackup: UInt64?
        /// The namespace and name of its claim in Kubernetes.
        let claim: String?
    }

    /// The number of images that match the filter.
    let total: Int
    /// Why images or their load may be missing.
    let problems: [String]
    let images: [Row]

    package init(pool: Name?, filter: String, order: ImageOrder, offset: Int, limit: Int, for viewer: Viewer)
        async throws
    {
        async let reported = viewer.imageLoads()
        let listings = try await viewer.readEachPool("the images", only: pool) { place, images in
            let prefix = "\(place)/"
            return try await images.list().map { Name(prefix + $0.text) }
        }.map(\.reading)
        let filter = TextFilter(filter)
        let names = listings.flatMap { $0.value ?? [] }.filter { filter.matches($0.text) }
        let loads = await reported.value ?? []
        let busy = order == .name ? [] : order.sorted(loads).map(\.image).filter(Set(names).contains)
        let idle = names.lazy.filter { [busy = Set(busy)] in !busy.contains($0) }.prefix(offset + limit)
        images = await (busy + idle).dropFirst(offset).prefix(limit).concurrentMap(width: Self.rowLimit) { image in
            let details = await viewer.read("image '\(image)'") { try await Details(of: image, in: viewer.cluster) }
            return Row(image: image, load: loads.first { $0.image == image }, details: details)
        }
        total = names.count
        problems = (listings.map(\.unknown) + [await reported.unknown]).compactMap(\.self)
    }
}

extension ImagesView.Details {
    fileprivate init(of image: Name, in cluster: Cluster) async throws {
        let spec = try ImageSpec(parsing: image.text), images = Images(pool: try await cluster.pool(spec.place))
        let info = try await images.info(spec.image), snapshots = info.header.visibleSnapshots
        self.init(
            size: info.header.size.rawValue, snapshots: snapshots.count, lastSnapshot: snapshots.last?.created.seconds,
            isClone: info.header.parent != nil, owner: info.header.owner?.name, problem: info.header.problem,
            lastBackup: try await LastBackup.all(of: info, in: images).compactMap(\.time).max(),
            claim: try await VolumeClaim(of: info, in: images.store)?.description)
    }
}

extension Viewer {
    func imageLoads() async -> Reading<[Overview.Image]> {
        await read("the load of the images") { try await monitors.report(Overview.imagesCommand) }
    }
}
