import RBD
import Reports
import Viewers
import Wire

package enum SpaceWarning {
    /// Warns unless all data of the image would fit into the pool. The image may exist only as a backup.
    package static func ofCopying(_ spec: ImageSpec, into pool: Name, for viewer: Viewer) async throws -> [String] {
        let space: SpaceReport = try await viewer.monitors.report("df")
        guard let usage = space.pools.first(where: { $0.name == pool })?.stats else { return [] }
        let belowQuota = usage.quotaBytes == 0 ? .max : usage.quotaBytes - min(usage.quotaBytes, usage.stored)
        let free = min(usage.maxAvail, belowQuota)
        let size = await viewer.read("the size of '\(spec)'") {
            try await viewer.images(in: spec.place).info(spec.image).header.size.rawValue
        }.value
        if let size, size <= free { return [] }
        return [
            "The image needs up to \(size.map { TextFormat.bytes($0) } ?? "its size"), and pool \(pool) can still store "
                + "\(TextFormat.bytes(free)).",
            "If the pool runs full, its other images cannot be written either.",
        ]
    }
}
