import Protocol
import RADOS
import Storage
import Wire

/// One rollback of an image to a snapshot.
///
/// It alone sets and clears the header's rollback mark, which prevents all opens. After a crash the mark stays, until a
/// repeated rollback completes.
package struct SnapshotRollback: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }
    private let name: Name
    private let snapshotName: Name
    private let progress: Progress?

    package init(of name: Name, in store: ImageStore, to snapshotName: Name, progress: Progress? = nil) {
        (self.store, self.name, self.snapshotName, self.progress) = (store, name, snapshotName, progress)
    }

    /// Restores an image to its state at a snapshot, including its size, and returns the sizes before and after.
    /// With `toKept`, the snapshot is a hidden one of `nacre undo`. With a term, the present state is kept.
    @discardableResult
    package func run(toKept: Bool = false, keeping term: UndoTerm? = nil) async throws(RBDError) -> (
        before: ByteCount, after: ByteCount
    ) {
        let seen = try await store.info(name)
        let wanted = try findSnapshot(of: seen, isKept: toKept)
        try await clients.refreshClients(of: seen)
        return try await store.withLease(on: seen) { lease throws(RBDError) in
            var info = try await store.reload(seen)
            let snapshot = try findSnapshot(of: info, isKept: toKept)
            guard snapshot.id == wanted.id else { throw .replaced("\(store.displayName(name))@\(snapshotName)") }
            try AttachmentRegistry(store).requireNoNVMeHost(of: info)
            var kept: UndoRecord?
            if let term {
                try await clients.requireNoWatchers(info.id, name, but: lease.cookie)
                kept = try await UndoKeeper(store, term).keepState(
                    .rollback, of: name, [(info, lease)], before: snapshotName)
                info = try await store.reload(seen)
            }
            try await RollbackIndex(store).add(info, lease)
            do throws(RBDError) { try await beginRollback(to: snapshot, info, lease) } catch {
                if let kept, [Errno.busy, Errno.noEntry].contains(error.errno) {
                    try? await UndoReaper(store).free(kept)
                }
                throw error
            }
            // The image cannot be opened now.
            try await clients.blocklist(try await clients.openHandles(of: info), of: info, for: lease)
            try await rollObjectsBack(to: snapshot, info, lease)
            let steps: [ObjectOperation] = [
                lease.guardStep, .removeOmap(keys: [ImageNaming.rollingBack]),
                .removeOmapRange(from: ImageNaming.openHandlePrefix, to: ImageNaming.openHandleEnd),
            ]
            guard try await lease.commit(steps) else {
                throw .contended(store.displayName(name))
            }
            try? await RollbackIndex(store).remove(info.id, addedUnder: lease.value)
            try await ImageClones(store).detachFromParent(info.header.parents, info.id, name)
            try await store.requireWithVote(.write, on: info)
            progress?(1, 1)
            return (info.header.size, snapshot.size)
        }
    }

    private func findSnapshot(of info: ImageInfo, isKept: Bool) throws(RBDError) -> ImageSnapshot {
        guard isKept else { return try ImageSnapshots(store).find(snapshotName, info) }
        guard let snapshot = info.header.snapshots.first(where: { $0.name == snapshotName }) else {
            throw .contended(store.displayName(name))
        }
        return snapshot
    }

    /// Sets the mark, in a request that also checks that only this command watches the image. A client that opens an
    /// image checks that there is no mark, in the request that creates its watch. So an image in use never has the
    /// mark.
    private func beginRollback(
        to snapshot: ImageSnapshot, _ info: ImageInfo, _ lease: ChangeLease
    ) async throws(RBDError) {
        guard !snapshot.isBeingRemoved else {
            throw RBDError(
                errno: Errno.noEntry,
                "snapshot '\(store.displayName(info.name, at: snapshot.name))' is being removed: repeat the removal"
            )
        }
        let before = info.header.rollingBack.map { ImageNaming.number($0.rawValue) }
        let steps: [ObjectOperation] =
            [
                .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
                .compareOmap(key: ImageNaming.rollingBack, expected: before),
                .compareOmap(key: ImageNaming.attachments, expected: info.header.attachments.stored),
                .compareOmap(key: ImageNaming.snapshotKey(snapshot.id), expected: snapshot.encoded),
                .unwatch(cookie: lease.cookie), .assertUnwatched,
                .setOmap(entries: [
                    KeyValue(ImageNaming.rollingBack, ImageNaming.number(snapshot.id.rawValue)),
                    // Unlike the rollback mark, this value stays after the rollback. A client that was suspended during
                    // the whole rollback uses it to detect the rollback.
                    KeyValue(ImageNaming.lastRollback, ImageNaming.number(lease.cookie)),
                    KeyValue(ImageNaming.size, ImageNaming.number(snapshot.size.rawValue)),
                ]),
                // A disconnected device still caches the old contents, so the rollback displaces it.
                .removeOmap(
                    keys: [ImageNaming.flattened, ImageNaming.lastDevice]
                        + (snapshot.parent == nil ? [ImageNaming.parent] : [])),
                lease.watchStep,
            ] + (snapshot.parent.map { [.setOmap(entries: [KeyValue(ImageNaming.parent, $0.encoded)])] } ?? [])
        let mark = try await UnformattedMark(store).step(restoring: snapshot.id, of: info)
        try await clients.performUnwatched(steps + [mark], info, but: lease.cookie)
    }

    private func rollObjectsBack(
        to snapshot: ImageSnapshot, _ info: ImageInfo, _ lease: ChangeLease
    ) async throws(RBDError) {
        let scope = SnapshotScope(context: info.header.context)
        let prefix = info.header.objectPrefix
        let dataStore = try await store.usingDataPool(info.header, name)
        let selections = await Self.objectsThatMayDiffer(from: snapshot.id, in: dataStore)
        try await DataObjects(dataStore).forEachPart(name, progress) { part throws(RBDError) in
            for selection in selections {
                try await DataObjects(dataStore).forEachObject(prefix: prefix, in: part, name, lease, selection) {
                    object throws(RBDError) in
                    try await dataStore.perform([.rollback(to: snapshot.id)], on: object, name, in: scope)
                }
            }
        }
    }

    private static func objectsThatMayDiffer(from snap: SnapID, in store: ImageStore) async -> [DataObjects.Selection] {
        if await store.pool.level.supports(.imageIndex), let snaps = SnapContext(sequence: snap, snaps: [snap]) {
            return [.changed(since: snaps)]
        }
        // Existing objects come first, because the objects that the rollback creates already have the snapshot's state.
        return [.existing(at: .head), .existing(at: snap)]
    }
}
