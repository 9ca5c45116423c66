import Glibc
import RADOS
import RBD
import Reports
import SecureTransport
import Wire

/// A disk of an NVMe host whose attachment exists.
package struct AttachedDisk: Sendable {
    let record: NVMeDisk
    /// The current name of the image or snapshot.
    package let spec: ImageSpec
    package let info: ImageInfo
    package let attachment: ImageAttachment

    /// Follows renames and migrations. Nil if the attachment, its snapshot or its image is gone. After an error, the
    /// disk may still exist.
    package static func find(_ record: NVMeDisk, of host: String, in cluster: Cluster) async throws -> AttachedDisk? {
        guard let identity = ImageIdentity(record.identity) else { return nil }
        let place = ImagePlace(pool: PoolID(record.pool), namespace: record.namespace, id: record.imageId)
        guard let name = try await identity.name(lastSeenAt: place, of: cluster) else { return nil }
        let (images, info) = try await Images(pool: cluster.pool(name.place)).leading(to: name.image)
        guard try await ImageIdentity(info, of: images.poolID, in: cluster) == identity else {
            throw RBDError(errno: EAGAIN, "'\(name)' is being renamed: try again")
        }
        guard let attachment = info.header.listedAttachments.first(where: { $0.number == record.attachment }),
            attachment.holder == Name(host), !attachment.isBeingRemoved
        else { return nil }
        let pool = try await cluster.map().pools[images.poolID]?.name ?? name.pool
        let spec = try ImageSpec(
            in: PoolSpec(pool: pool, namespace: images.namespace), image: info.name,
            snapshot: info.header.attachableSnapshot(attachment.snapshot)?.name)
        return AttachedDisk(record: record, spec: spec, info: info, attachment: attachment)
    }

    /// Approximately what `rbd du` shows. The cost does not depend on the disk's size.
    package func usedBytes(in cluster: Cluster) async throws -> UInt64 {
        let images = try await cluster.images(in: spec.place)
        return try await DataObjects(images.store).estimatedUsage(
            of: info, at: info.header.attachableSnapshot(attachment.snapshot))
    }
}

extension NVMeDisk {
    /// An image has the same UUID for all hosts. That of a snapshot depends on the attachment, because a migration
    /// changes the ids of snapshots.
    init(_ attachment: ImageAttachment, of info: ImageInfo, in images: Images, _ cluster: Cluster) async throws {
        let identity = try await ImageIdentity(info, of: images.poolID, in: cluster).description
        var digest = ByteReader(
            Digest.of(Bytes(identity + (attachment.snapshot == nil ? "" : " \(attachment.number)"))))
        var uuid = try UniqueID(from: &digest)
        // Version 8 of RFC 9562.
        (uuid.high, uuid.low) = (uuid.high & ~0xf000 | 0x8000, uuid.low & ~(3 << 62) | 2 << 62)
        self.init(
            uuid: "\(uuid)", identity: identity, pool: images.poolID.rawValue, namespace: images.namespace,
            imageId: info.id, attachment: attachment.number)
    }
}
