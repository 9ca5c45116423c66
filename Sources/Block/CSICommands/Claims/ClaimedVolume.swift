import CSIVolumes
import Protocol
import RADOS
import RBD
import Tasks
import Wire

/// An image whose metadata names a claim.
struct ClaimedVolume: Sendable {
    let spec: ImageSpec
    let id: VolumeID
    let claim: VolumeClaim
    let header: ImageHeader
    /// True for the copy of a volume that was never formatted. It lacks the mark, so the driver could not mount it.
    let lacksFileSystem: Bool

    /// Nil if the image names no claim.
    init?(_ spec: ImageSpec, in cluster: Cluster) async throws {
        let (images, info) = try await cluster.images(in: spec.place).leading(to: spec.image)
        guard let claim = try await VolumeClaim(of: info, in: images.store) else { return nil }
        (self.spec, self.claim, header) = (spec, claim, info.header)
        id = try await VolumeFinder(cluster).id(of: info, in: images.store)
        guard claim.volumeMode == "Filesystem", !Self.isMirrorCopy(header), header.unformatted == nil,
            header.parent == nil, header.move == nil
        else {
            lacksFileSystem = false
            return
        }
        let data = try await images.store.neighbour(header.dataPool ?? images.store.poolID, images.store.namespace)
        lacksFileSystem = try await !data.performGuarded([.assertExists], on: info.object(at: 0), info.name)
    }

    /// Those of a pool, in the order of their claims.
    static func all(in place: PoolSpec, of cluster: Cluster) async throws -> [ClaimedVolume] {
        let found = try await cluster.images(in: place).list().concurrentMap(width: 32) { name -> ClaimedVolume? in
            do { return try await ClaimedVolume(ImageSpec(in: place, image: name), in: cluster) } catch let error
                as RBDError where error.errno == Errno.noEntry
            {
                return nil
            }
        }
        return found.compactMap(\.self).sorted { ("\($0.claim)", $0.spec.image) < ("\($1.claim)", $1.spec.image) }
    }

    /// Its data may not have arrived yet.
    static func isMirrorCopy(_ header: ImageHeader) -> Bool { header.mirror.map { $0.role != .primary } == true }

    var nodes: [Name] { header.attachments.all.map(\.holder) }
}
