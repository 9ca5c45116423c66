import CSIVolumes
import CSIWire
import GRPC
import RBD
import Wire

/// Creates, finds and deletes the snapshots of volumes, also of deleted ones.
struct VolumeSnapshots: Sendable {
    let index: VolumeIndex

    private var finder: VolumeFinder { VolumeFinder(index.cluster) }

    func find(_ id: SnapshotID) async throws -> (store: ImageStore, info: ImageInfo, snapshot: ImageSnapshot)? {
        guard let found = try await finder.locate(id.volume), let info = found.info,
            let snapshot = entry(of: id, in: info), !snapshot.isBeingRemoved
        else { return nil }
        return (found.store, info, snapshot)
    }

    func create(_ id: SnapshotID) async throws -> VolumeSnapshot {
        if try await find(id) == nil {
            do { try await RPCError.translating { try await take(id) } } catch let error as RPCError where error.isFinal
            {
                if try await find(id) == nil {
                    try await index.remove(id)
                    throw error
                }
            }
        }
        guard let (store, info, snapshot) = try await find(id) else {
            throw RPCError(.aborted, "snapshot \(id) was removed meanwhile: try again")
        }
        try await VolumeImages(store).removeStaleSnapshots(of: info)
        return VolumeSnapshot(snapshot, of: id.volume)
    }

    private func take(_ id: SnapshotID) async throws {
        if let other = try await index.snapshot(namedLike: id), try await find(other) != nil {
            throw RPCError(.alreadyExists, "volume \(other.volume) has a snapshot of this name: choose another name")
        }
        let (store, info) = try await finder.image(of: id.volume)
        if let old = entry(of: id, in: info), old.isBeingRemoved {
            try await ImageSnapshots(store).removeSnapshot(old, of: info)
        }
        let count = info.header.snapshots.count { !$0.isTemporary && !$0.isKept && $0.name != id.name }
        if let limit = info.header.snapshotLimit, count >= limit {
            throw RPCError(
                .resourceExhausted, "image '\(store.displayName(info.name))' may have \(limit) snapshots: delete some")
        }
        if let problem = try await index.cluster.quotaProblem(ofPool: store.poolID) {
            throw RPCError(.resourceExhausted, problem)
        }
        try await index.addPlace(of: store)
        try await index.add(id)
        // The snapshot gets its name only when all writers know it, so a repeated call never finds a torn one.
        try await AtomicSnapshots(store).takeSealedSnapshots(of: [info], as: id.name)
    }

    func delete(_ id: SnapshotID) async throws {
        if let found = try await finder.locate(id.volume) {
            if let info = found.info, let snapshot = entry(of: id, in: info) {
                try await RPCError.translating(busy: snapshot.isProtected ? .failedPrecondition : .aborted) {
                    try await ImageSnapshots(found.store).removeSnapshot(snapshot, of: info)
                }
            }
            try await VolumeImages(found.store).finishDeletion(ofID: found.imageID)
        }
        try await index.remove(id)
    }

    private func entry(of id: SnapshotID, in info: ImageInfo) -> ImageSnapshot? {
        info.header.snapshots.first { $0.name == id.name && !$0.isTemporary && !$0.isOfGroup }
    }
}

extension VolumeSnapshot {
    init(_ snapshot: ImageSnapshot, of volume: VolumeID) {
        self.init(
            snapshotID: "\(SnapshotID(volume: volume, name: snapshot.name))", sourceVolumeID: "\(volume)",
            sizeBytes: Int64(snapshot.size.rawValue), creationSeconds: Int64(snapshot.created.seconds),
            creationNanoseconds: Int64(snapshot.created.nanoseconds))
    }
}
