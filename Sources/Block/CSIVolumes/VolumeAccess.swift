import GRPC
import RADOS
import RBD
import Wire

/// A volume as the holder of an attachment sees it.
package struct AttachedVolume: Sendable {
    package var spec: ImageSpec
    package var size: UInt64
    package var isReadOnly: Bool
    package var isUnformatted: Bool

    package init(spec: ImageSpec, size: UInt64, isReadOnly: Bool, isUnformatted: Bool) {
        (self.spec, self.size, self.isReadOnly, self.isUnformatted) = (spec, size, isReadOnly, isUnformatted)
    }
}

/// What a node does with the headers of volumes. Each method throws NOT_FOUND for a deleted volume. Those that change
/// the header throw FAILED_PRECONDITION unless the attachment may write.
package protocol VolumeAccess: Sendable {
    /// Nil once the removal of the attachment has begun.
    func attached(_ id: VolumeID, as attachment: UInt64) async throws -> AttachedVolume?
    func size(of id: VolumeID) async throws -> UInt64
    /// True if the volume is not formatted yet. It stays so while this attachment writes, until `markUsed`.
    func beginFormatting(_ id: VolumeID, as attachment: UInt64) async throws -> Bool
    /// Records that the volume must never be formatted again.
    func markUsed(_ id: VolumeID, as attachment: UInt64) async throws
}

package struct ClusterVolumes: VolumeAccess {
    private let finder: VolumeFinder

    package init(_ cluster: any VolumeCluster) { finder = VolumeFinder(cluster) }

    package func attached(_ id: VolumeID, as attachment: UInt64) async throws -> AttachedVolume? {
        try await RPCError.translating {
            let (store, info) = try await finder.image(of: id)
            guard let entry = info.header.attachments[attachment], !entry.isBeingRemoved else { return nil }
            return AttachedVolume(
                spec: try ImageSpec(in: PoolSpec(parsing: store.pool.name.text), image: info.name),
                size: info.header.size.rawValue, isReadOnly: entry.isReadOnly,
                isUnformatted: info.header.unformatted != nil)
        }
    }

    package func size(of id: VolumeID) async throws -> UInt64 {
        try await RPCError.translating { try await finder.image(of: id).info.header.size.rawValue }
    }

    package func beginFormatting(_ id: VolumeID, as attachment: UInt64) async throws -> Bool {
        try await changeMark(of: id, as: attachment) { try await $0.beginFormatting($1, as: attachment) }
    }

    package func markUsed(_ id: VolumeID, as attachment: UInt64) async throws {
        try await changeMark(of: id, as: attachment) { try await $0.clear($1) }
    }

    private func changeMark<Result>(
        of id: VolumeID, as attachment: UInt64, _ change: (UnformattedMark, ImageInfo) async throws -> Result
    ) async throws -> Result {
        try await RPCError.translating {
            let (store, info) = try await finder.image(of: id)
            guard info.header.attachments.allowWrites(of: attachment) else {
                throw RPCError(
                    .failedPrecondition,
                    "attachment \(attachment) of volume \(id) may not write: attach the volume again")
            }
            return try await change(UnformattedMark(store), info)
        }
    }
}
