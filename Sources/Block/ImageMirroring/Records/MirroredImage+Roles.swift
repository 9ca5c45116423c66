import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Changes of who may write to an image. They hold its `ChangeLease`, so no command is in progress.
extension MirroredImage {
    /// The clients that must not have the image open during a change.
    enum Exclusion {
        case nobody
        case cephClients
        case everybody
    }

    /// Stores the next record, and returns when no client writes by the former one. `isWitnessed` sets or clears that
    /// feature. Throws EBUSY if the record has changed since it was read.
    @discardableResult
    func transition(
        excluding exclusion: Exclusion = .nobody, isWitnessed: Bool? = nil, _ change: (inout ImageMirror) -> Void
    ) async throws(RBDError) -> MirroredImage {
        var next = mirror
        change(&next)
        try await MirrorRecordWriter(images).storeMirror(next, of: info, excluding: exclusion, isWitnessed: isWitnessed)
        let image = try await reloaded()
        guard image.mirror == next else { throw .contended(label) }
        return image
    }

    /// Makes a copy equal one of its snapshots, or an empty image.
    func reset(to snapshot: ImageSnapshot?, as actor: ImageActor) async throws(RBDError) -> MirroredImage {
        guard mirror.content != .equal(snapshot?.created) || info.header.rollingBack != nil else { return self }
        let image = try await store { $0.content = .unknown }
        let images = images.acting(as: actor)
        // Nothing else is possible until an interrupted rollback is complete.
        if let target = snapshot ?? info.header.snapshots.first(where: { $0.id == info.header.rollingBack }) {
            try await images.rollBack(info.name, to: target.name)
        }
        if snapshot == nil { try await images.resize(info.name, to: .zero, allowShrink: true) }
        return try await image.store { $0.content = .equal(snapshot?.created) }
    }
}

