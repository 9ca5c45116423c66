import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Role changes. Each holds the image's `ChangeLease`, so no other command runs at the same time.
extension MirroredImage {
    /// The clients that must not have the image open during a change.
    enum Exclusion {
        case nobody
        case cephClients
        case everybody
    }

    /// Changes the mirror record, and returns once every writer has applied it or is blocklisted. `isWitnessed` sets or
    /// clears the witness feature. Throws EBUSY if the record has changed since it was read.
    @discardableResult
    func transition(
        excluding exclusion: Exclusion = .nobody, isWitnessed: Bool? = nil, _ change: (inout ImageMirror) -> Void
    ) async throws(RBDError) -> MirroredImage {
        var next = mirror
        change(&next)
        precondition(next.globalID == mirror.globalID, "\(label) changes its global id: \(mirror) to \(next)")
        precondition(mirror.role != .primary || !next.isCopy, "the primary \(label) becomes a copy without a demotion")
        precondition(next.role != .demoted || !mirror.isCopy, "the copy \(label) is demoted")
        precondition(next.role != .takingOver || mirror.isCopy, "\(label) takes over, but is \(mirror.role)")
        try await MirrorRecordWriter(store).storeMirror(next, of: info, excluding: exclusion, isWitnessed: isWitnessed)
        let image = try await reloaded()
        guard image.mirror == next else { throw .contended(label) }
        return image
    }

    /// Rolls a copy back to one of its snapshots. With nil, empties the copy.
    func reset(to snapshot: ImageSnapshot?, as actor: ImageActor) async throws(RBDError) -> MirroredImage {
        precondition(mirror.isCopy, "a reset would destroy the writes of \(label), which is \(mirror.role)")
        guard mirror.content != .equal(snapshot?.created) || info.header.rollingBack != nil else { return self }
        let image = try await updateRecord { $0.content = .unknown }
        let store = store.acting(as: actor).pinned(to: info)
        // An interrupted rollback must be finished first, even if the copy is then emptied.
        if let target = snapshot ?? info.header.snapshots.first(where: { $0.id == info.header.rollingBack }) {
            try await SnapshotRollback(of: info.name, in: store, to: target.name).run()
        }
        if snapshot == nil { try await ImageResize(of: info.name, in: store, to: .zero, allowShrink: true).run() }
        return try await image.updateRecord { $0.content = .equal(snapshot?.created) }
    }
}
