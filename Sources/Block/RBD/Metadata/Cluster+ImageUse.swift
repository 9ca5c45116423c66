import Protocol
import RADOS
import Wire

/// One Ceph client's I/O on an image at one OSD.
package struct NamedImageUse: Sendable {
    /// The image's name.
    package var spec: ImageSpec
    package var osd: OSDID
    /// The time of the report, in microseconds of the OSD's clock.
    package var time: UInt64
    package var use: ImageUse

    package init(_ use: ImageUse, of spec: ImageSpec, at osd: OSDID, time: UInt64) {
        (self.use, self.spec, self.osd, self.time) = (use, spec, osd, time)
    }
}

/// The I/O of Ceph clients on images. Unlike Nacre clients, they do not report their own statistics
/// (`Images.statistics`). So the OSDs count their requests, and report them to the monitors.
extension Cluster {
    /// The reports of the OSDs. Fails if the monitors' release does not support this.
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
            throw RADOSError(errno: Errno.inputOutput, "the OSDs' reports on images cannot be read: \(error)")
        }
    }

    /// The OSDs' reports with image names, omitting images that are gone or that this client's key may not access. A
    /// gateway passes its name, and gets only the share that it exports to Prometheus.
    package func namedImageUses(for gateway: String? = nil) async throws(RADOSError) -> [NamedImageUse] {
        let reports = try await imageUses(for: gateway)
        let images = Array(Set(reports.flatMap { $0.uses.map(\.image) }))
        guard !images.isEmpty else { return [] }
        let map = try await map()
        let found = await images.concurrentMap { image async -> ImageSpec? in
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
