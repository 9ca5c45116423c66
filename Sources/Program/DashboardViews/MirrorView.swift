import ImageCommands
import ImageMirroring
import RBD
import Reports
import Sites
import Viewers
import Wire

/// The mirrored pools and namespaces, and how far their copies lag.
package struct MirrorView: Report, Sendable {
    struct Pool: Codable {
        let pool: Name
        let status: Reading<Status>
    }

    struct Status: Codable {
        let mode: String
        /// The other site's name. The monitors tell it only to keys that may write to the pool.
        let peer: String?
        let services: [String]
        let total: Int
        /// Those with errors first, and then those that lag the most.
        let images: [Image]
    }

    struct Image: Codable {
        let image: Name
        let role: String
        /// Such as `up+replaying`.
        let state: String
        let description: String
        /// The age of the newest complete copy; absent before the first.
        let lagSeconds: UInt64?
    }

    let pools: [Pool]

    package init(for viewer: Viewer) async throws {
        let readings = try await viewer.readEachPool("the mirror", only: nil) { place, images -> [Pool] in
            guard let mode = try await MirrorDirectory(images.store).mode() else { return [] }
            return try await viewer.cluster.withMirror(in: place) { mirror in
                let rows = try await mirror.rows(of: try await mirror.mirroredImages())
                let status = Status(
                    mode: mode.rawValue, peer: try? await mirror.network.link(.voters)?.peer?.name,
                    services: try await mirror.directory.services(), total: rows.count,
                    images: Array(rows.prefix(ImagesView.rowLimit)))
                return [Pool(pool: Name(place.description), status: Reading(status))]
            }
        }
        pools = readings.flatMap { name, reading in
            guard let failure = reading.failure else { return reading.value ?? [] }
            return reading.value?.map { Pool(pool: $0.pool, status: Reading($0.status.value, failure: failure)) }
                ?? [Pool(pool: name, status: Reading(failure: failure))]
        }
    }
}

extension PoolMirror {
    /// The state of these images, the worst first. A read-only key is enough.
    func rows(of images: [MirroredImage]) async throws -> [MirrorView.Image] {
        func rank(_ status: MirrorStatus) -> (Int, UInt64) {
            (status.summary.activity == .error ? 0 : 1, status.copiedTime ?? 0)
        }
        let statuses = try await statuses(of: images, hasPeer: try await directory.contact() != nil)
        let now = UInt64(Images.systemTime().seconds)
        return statuses.sorted { rank($0) < rank($1) }.map { status in
            let (image, state) = (status.image, status.summary)
            return MirrorView.Image(
                image: Name("\(image.store.pool.name)/\(image.info.name)"), role: "\(image.mirror.role)",
                state: state.text, description: state.activity == .replaying ? "" : state.description,
                lagSeconds: status.copiedTime.map { now - min(now, $0) })
        }
    }
}
