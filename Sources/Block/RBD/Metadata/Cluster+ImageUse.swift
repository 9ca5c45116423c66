import Protocol
import RADOS
import Wire

/// What one of Ceph's clients has done with an image at one OSD.
package struct NamedImageUse: Sendable {
    /// The image's name.
    package var spec: ImageSpec
    package var osd: OSDID
    /// When the OSD said it, in microseconds of its own clock.
    package var time: UInt64
    package var use: ImageUse

    package init(_ use: ImageUse, of spec: ImageSpec, at osd: OSDID, time: UInt64) {
        (self.use, self.spec, self.osd, self.time) = (use, spec, osd, time)
    }
}

/// How much Ceph's clients use images. They do not answer for themselves as ours do (`Images.statistics`). So the OSDs count
/// their requests, and report them to the monitors.
extension Cluster {
    /// What OSDs have reported. Fails where the monitors are of a release that does not know.
    package func imageUses(for gateway: String? = nil) async throws(RADOSError) -> [ImageUseReport] {
        let reply = try await command(
            ["osd", "images"], arguments: gateway.map { ["gateway": $0] } ?? [:], timeout: .seconds(10))
        guard reply.errno == 0 else { throw RADOSError(errno: reply.errno, reply.message) }
        do throws(WireError) {
            var reader = ByteReader(reply.output)
            return try reader.readArray(atMost: reader.remaining) { r throws(WireError) in
                try ImageUseReport(decoding: try r.readBytes(atMost: MonitorLimits.images))
            }
        } catch {
            throw RADOSError(errno: Errno.inputOutput, "what OSDs say of images cannot be read: \(error)")
        }
    }

    /// The same by the names of images, without those that are gone, and those that this client's key does not allow. A gateway
    /// gives its name, and gets only what it has to tell to Prometheus.
    package func namedImageUses(for gateway: String? = nil) async throws(RADOSError) -> [NamedImageUse] {
        let reports = try await imageUses(for: gateway)
        let images = Array(Set(reports.flatMap { $0.uses.map(\.image) }))
        guard !images.isEmpty else { return [] }
        let map = try await map()
        let found = await sideBySide(images) { image async -> ImageSpec? in
            guard let pool = map.pools[image.pool] else { return nil }
            let place = PoolSpec(pool: pool.name, namespace: image.namespace)
            guard let images = try? await Images(pool: self.pool(place)),
                let name = try? await images.name(of: image.id)
            else { return nil }
            return try? ImageSpec(in: place, image: name)
        }
        let specs = Dictionary(uniqueKeysWithValues: zip(images, found))
        return reports.flatMap { report in
            report.uses.compactMap { use in
                (specs[use.image] ?? nil).map { NamedImageUse(use, of: $0, at: report.osd, time: report.time) }
            }
        }
    }
}
