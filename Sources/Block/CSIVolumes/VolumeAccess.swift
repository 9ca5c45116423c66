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
    /// True if it has only zeros.
    package var isBlank = false
    /// True if the attachment is a reader's, and may write only to replay the journal.
    package var mustReplay = false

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
    /// Records that the journal was replayed, and makes the attachment read-only.
    func markReplayed(_ id: VolumeID, as attachment: UInt64) async throws
    /// Nil if the pool of the volume's data has space.
    func fullPool(of id: VolumeID) async throws -> FullPool?
}

package struct ClusterVolumes: VolumeAccess {
    private let cluster: any VolumeCluster
    private var finder: VolumeFinder { VolumeFinder(cluster) }

    package init(_ cluster: any VolumeCluster) { self.cluster = cluster }

    package func attached(_ id: VolumeID, as attachment: UInt64) async throws -> AttachedVolume? {
        try await RPCError.translating {
            let (store, info) = try await finder.image(of: id)
            guard let entry = info.header.attachments[attachment], !entry.isBeingRemoved else { return nil }
            var volume = AttachedVolume(
                spec: try ImageSpec(in: PoolSpec(parsing: store.pool.name.text), image: info.name),
                size: info.header.size.rawValue, isReadOnly: entry.isReadOnly,
                isUnformatted: info.header.unformatted != nil)
            volume.isBlank = UnformattedMark.isBlank(info.header)
            if !entry.isReadOnly {
                volume.mustReplay = try await JournalReplay(store).state(of: info) == .running(entry)
            }
            return volume
        }
    }

    package func size(of id: VolumeID) async throws -> UInt64 {
        try await RPCError.translating { try await finder.image(of: id).info.header.size.rawValue }
    }

    package func beginFormatting(_ id: VolumeID, as attachment: UInt64) async throws -> Bool {
        try await changeHeader(of: id, as: attachment) {
            try await UnformattedMark($0).beginFormatting($1, as: attachment)
        }
    }

    package func markUsed(_ id: VolumeID, as attachment: UInt64) async throws {
        try await changeHeader(of: id, as: attachment) { try await UnformattedMark($0).clear($1) }
    }

    package func markReplayed(_ id: VolumeID, as attachment: UInt64) async throws {
        try await changeHeader(of: id, as: attachment) { try await JournalReplay($0).complete($1, as: attachment) }
    }

    package func fullPool(of id: VolumeID) async throws -> FullPool? {
        try await RPCError.translating {
            let full = try await cluster.fullPools()
            return full.isEmpty ? nil : full[try await finder.dataPool(of: id)]
        }
    }

    private func changeHeader<Result>(
        of id: VolumeID, as attachment: UInt64, _ change: (ImageStore, ImageInfo) async throws -> Result
    ) async throws -> Result {
        try await RPCError.translating {
            let (store, info) = try await finder.image(of: id)
            guard info.header.attachments.allowWrites(of: attachment) else {
                throw RPCError(
                    .failedPrecondition,
                    "attachment \(attachment) of volume \(id) may not write: attach the volume again")
            }
            return try await change(store, info)
        }
    }
}
