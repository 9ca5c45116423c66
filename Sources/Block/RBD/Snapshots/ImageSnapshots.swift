import Protocol
import RADOS
import Storage
import Wire

/// Creates, renames, protects and removes the snapshots of images.
///
/// A snapshot is an id that the monitors have allocated, and an entry in the image's header that names it. Writers send
/// the header's snapshot ids with every write. An entry is marked as being removed before its id is released, so a
/// snapshot that can be opened has all its data.
package struct ImageSnapshots: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// Makes a snapshot.
    @discardableResult
    func createSnapshot(
        _ snapshotName: Name, of name: Name, progress: Progress? = nil
    ) async throws(RBDError) -> ImageSnapshot {
        try ImageSpec.checkSnapshotName(snapshotName)
        guard !ImageSnapshot.isOfGroup(snapshotName), ImageSnapshot.creatorCookie(snapshotName) == nil,
            ImageSnapshot.service(named: snapshotName) == nil
        else {
            throw .invalid("snapshot name '\(snapshotName)' is reserved for groups and copies: choose another")
        }
        try await removeStaleCopySnapshots(of: try await store.info(name))
        return try await makeSnapshot(snapshotName, of: name, progress: progress)
    }

    /// Creates a snapshot with any name, optionally for a schedule.
    @discardableResult
    func makeSnapshot(
        _ snapshotName: Name, of name: Name, by schedule: ScheduledMark? = nil, progress: Progress? = nil
    ) async throws(RBDError) -> ImageSnapshot {
        let seen = try await store.info(name)
        try requireCanAdd(snapshotName, seen)
        let snapshot = try await store.withLease(on: seen, pausing: true) { lease throws(RBDError) in
            let snapshot = try await addSnapshotToHeader(snapshotName, seen, lease, by: schedule)
            do throws(RBDError) {
                let silent = try await clients.notifyWriters(
                    of: seen, for: lease, progress,
                    undone: "snapshot '\(store.displayName(name, at: snapshotName))' was not made"
                )
                // Unresponsive clients' requests in transit could land in the snapshot after it was copied, and no
                // later diff would show them.
                if store.actor == .migration { try await clients.blocklist(silent, of: seen, for: lease) }
            } catch {
                try? await deleteSnapshot(snapshot, seen)
                throw error
            }
            return snapshot
        }
        progress?(1, 1)
        return snapshot
    }

    private func requireCanAdd(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) {
        guard !info.header.snapshots.contains(where: { $0.name == snapshotName }) else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(store.displayName(info.name, at: snapshotName))' already exists: choose another name or "
                    + "remove it first")
        }
        let own = info.header.snapshots.count { !$0.isTemporary && !$0.isKept }
        if let limit = info.header.snapshotLimit, own >= limit, store.actor != .migration,
            ImageSnapshot.creatorCookie(snapshotName) == nil
        {
            throw RBDError(
                errno: Errno.quota,
                "image '\(store.displayName(info.name))' may have \(limit) snapshots: remove some, or raise the limit with 'snap limit set'"
            )
        }
        guard info.header.snapshots.count(where: { !$0.isKept }) < SnapLimits.contextSnaps else {
            throw tooManySnapshots(info)
        }
    }

    private func tooManySnapshots(_ info: ImageInfo) -> RBDError {
        RBDError(
            errno: Errno.noSpace,
            "image '\(store.displayName(info.name))' has \(SnapLimits.contextSnaps) snapshots, the limit: remove some")
    }

    /// Gives up the oldest snapshot that only `nacre undo` needs, if the header has no room for another.
    private func makeRoom(in info: ImageInfo) async throws(RBDError) {
        guard info.header.snapshots.count >= SnapLimits.contextSnaps else { return }
        for snapshot in info.header.snapshots where snapshot.isKept {
            if try await !ImageClones(store).hasClones(info.id, at: snapshot.id) {
                return try await deleteSnapshot(snapshot, info)
            }
        }
        throw tooManySnapshots(info)
    }

    /// Allocates a snapshot id and adds the snapshot to the header. One that is kept for `nacre undo` is hidden from
    /// the start, and needs neither free space nor room within the image's limit.
    func addSnapshotToHeader(
        _ snapshotName: Name, _ seen: ImageInfo, _ lease: ChangeLease, by schedule: ScheduledMark? = nil,
        keptFor undoID: String? = nil, with more: [ObjectOperation] = []
    ) async throws(RBDError) -> ImageSnapshot {
        // While this command has the lease, no other one changes the snapshots or the size.
        let info = try await store.reload(seen)
        if let rollback = UnfinishedRollback(of: info, in: store) { throw rollback.refusal }
        if undoID == nil { try requireCanAdd(snapshotName, info) }
        try await makeRoom(in: info)
        let data = try await store.usingDataPool(info.header, info.name).pool
        let id: SnapID
        do { id = try await data.createSnapshot() } catch { throw RBDError(error, store.displayName(info.name)) }
        var snapshot = ImageSnapshot(id: id, name: snapshotName, size: info.header.size, created: store.now())
        snapshot.parent = info.header.parent
        if let undoID { snapshot.keep(for: undoID) }
        let mark = schedule.map { KeyValue(ImageNaming.scheduledKey(id), $0.encoded) }
        let steps: [ObjectOperation] = [
            .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
            .compareOmap(key: ImageNaming.rollingBack, expected: nil),
            .compareOmap(
                key: ImageNaming.snapshotSequence, expected: ImageNaming.number(info.header.snapshotSequence)),
            .compareOmap(key: ImageNaming.size, expected: ImageNaming.number(info.header.size.rawValue)),
            .setOmap(
                entries: [
                    KeyValue(ImageNaming.snapshotSequence, ImageNaming.number(id.rawValue)),
                    KeyValue(ImageNaming.snapshotKey(id), snapshot.encoded),
                ] + (mark.map { [$0] } ?? [])),
        ]
        do throws(RBDError) {
            // Refuse the snapshot if the pool is full: later writes need space for copy-on-write.
            try await store.performUncontended(
                steps + UnformattedMark.steps(recording: info.header, at: id) + more, on: info.headerObject, info.name,
                needsCapacity: undoID == nil)
        } catch {
            // If there was no reply, the snapshot may still get into the header, so its id is freed only after these
            // errors.
            if [Errno.busy, Errno.noSpace, Errno.quota].contains(error.errno) { try? await data.removeSnapshot(id) }
            throw error
        }
        return snapshot
    }

    // MARK: Removing

    /// Removes a snapshot of an image that was already looked up, perhaps in the trash.
    package func removeSnapshot(_ snapshot: ImageSnapshot, of info: ImageInfo, keeping term: UndoTerm? = nil)
        async throws(RBDError)
    {
        if snapshot.service == .mirror { try store.require(.removeMirrorSnapshot, on: info, snapshot: snapshot.name) }
        try await deleteOrKeep(snapshot, info, term)
        // A client that misses the notification sees the change at its next watch renewal.
        _ = try? await clients.notifyHeaderChanged(of: info)
    }

    /// The snapshot of this name.
    func find(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) -> ImageSnapshot {
        try ImageSpec.checkSnapshotName(snapshotName)
        guard let snapshot = info.header.snapshots.first(where: { $0.name == snapshotName }) else {
            throw RBDError(
                errno: Errno.noEntry,
                "snapshot '\(store.displayName(info.name, at: snapshotName))' does not exist")
        }
        try store.requirePinned(snapshot, of: info)
        return snapshot
    }

    private func deleteOrKeep(_ snapshot: ImageSnapshot, _ info: ImageInfo, _ term: UndoTerm?) async throws(RBDError) {
        if let term, try await UndoKeeper(store, term).keep(snapshot, of: info) { return }
        try await deleteSnapshot(snapshot, info)
    }

    func requireRemovable(_ snapshot: ImageSnapshot, of info: ImageInfo) throws(RBDError) {
        try store.require(.removeSnapshot, on: info)
        guard !snapshot.isProtected else {
            let spec = store.displayName(info.name, at: snapshot.name)
            throw RBDError(errno: Errno.busy, "snapshot '\(spec)' is protected: unprotect it first")
        }
        if !snapshot.isBeingRemoved, let rollback = UnfinishedRollback(of: info, in: store) { throw rollback.refusal }
    }

    /// Removes a snapshot. One that has clones is hidden instead, or left unchanged if `evenIfCloned` is false.
    func deleteSnapshot(
        _ snapshot: ImageSnapshot, _ info: ImageInfo, evenIfCloned: Bool = true
    ) async throws(RBDError) {
        try requireRemovable(snapshot, of: info)
        let header = info.headerObject
        let key = ImageNaming.snapshotKey(snapshot.id)
        var marked = snapshot
        if !snapshot.isBeingRemoved {
            let clones = try await ImageClones(store).clones(of: info.id, info.name, at: snapshot.id, onlyFirst: true)
            guard clones.children.isEmpty else {
                if evenIfCloned { try await hide(snapshot, info) }
                return
            }
            marked.isBeingRemoved = true
            let steps: [ObjectOperation] = [
                .compareOmap(key: key, expected: snapshot.encoded),
                .compareOmap(key: ImageNaming.childrenChanged, expected: clones.mark),
                .compareOmap(key: ImageNaming.rollingBack, expected: nil),
                .setOmap(entries: [KeyValue(key, marked.encoded)]),
            ]
            try await store.performUncontended(steps, on: header, info.name)
        }
        try await store.releaseSnapshotIDs([snapshot], of: info.header, info.name)
        _ = try await store.performGuarded(
            [
                .compareOmap(key: key, expected: marked.encoded),
                .removeOmap(keys: ImageNaming.keys(ofSnapshot: snapshot.id)),
            ], on: header, info.name)
        if let parent = snapshot.parent { try await ImageClones(store).detachFromParent([parent], info.id, info.name) }
    }

    /// Removes the unprotected snapshots of an image that was already looked up, perhaps in the trash.
    func purgeSnapshots(of info: ImageInfo, keeping term: UndoTerm?, progress: Progress? = nil) async throws(RBDError) {
        try await removeStaleCopySnapshots(of: info)
        let snapshots = info.header.visibleSnapshots
        for (index, snapshot) in snapshots.enumerated() where !snapshot.isProtected {
            try await deleteOrKeep(snapshot, info, term)
            progress?(UInt64(index + 1), UInt64(snapshots.count) + 1)
        }
        _ = try? await clients.notifyHeaderChanged(of: info)
        let left = snapshots.count(where: \.isProtected)
        guard left == 0 else {
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' has \(left) protected snapshots: unprotect them first")
        }
        progress?(1, 1)
    }

    /// Protects a snapshot against removal, or ends the protection.
    package func protectSnapshot(
        _ snapshotName: Name, of name: Name, _ isProtected: Bool
    ) async throws(RBDError) {
        let info = try await store.info(name)
        try store.require(.protectSnapshot, on: info)
        try await protectSnapshot(try find(snapshotName, info), of: info, isProtected)
    }

    /// Protects or unprotects a snapshot of an image that was already looked up, perhaps in the trash.
    package func protectSnapshot(
        _ snapshot: ImageSnapshot, of info: ImageInfo, _ isProtected: Bool
    ) async throws(RBDError) {
        let spec = store.displayName(info.name, at: snapshot.name)
        guard snapshot.service == nil || !isProtected else {
            throw .invalid("snapshot '\(spec)' belongs to a backup or a mirror: take a snapshot of your own")
        }
        guard snapshot.isProtected != isProtected else {
            throw RBDError(
                errno: isProtected ? Errno.busy : Errno.invalid,
                "snapshot '\(spec)' is \(isProtected ? "already" : "not") protected")
        }
        if !isProtected {
            let children = try await ImageClones(store).children(of: info, at: snapshot.id)
            guard children.isEmpty else {
                throw RBDError(
                    errno: Errno.busy,
                    "snapshot '\(spec)' has clones: remove or flatten \(await ImageClones(store).describeClones(children)) first"
                )
            }
        }
        var changed = snapshot
        changed.isProtected = isProtected
        let steps: [ObjectOperation] = .swap(snapshot, to: changed)
        guard !snapshot.isBeingRemoved,
            try await store.performGuarded(steps, on: info.headerObject, info.name)
        else { throw .contended(store.displayName(info.name)) }
    }

    // MARK: Renaming

    /// Renames a snapshot.
    package func renameSnapshot(_ snapshotName: Name, of name: Name, to other: Name) async throws(RBDError) {
        try ImageSpec.checkSnapshotName(other)
        let seen = try await store.info(name)
        try requireCanRename(try find(snapshotName, seen), to: other, seen)
        try await store.withLease(on: seen) { lease throws(RBDError) in
            let info = try await store.reload(seen)
            let snapshot = try find(snapshotName, info)
            try requireCanRename(snapshot, to: other, info)
            var renamed = snapshot
            renamed.name = other
            let steps: [ObjectOperation] = .swap(snapshot, to: renamed, after: [lease.guardStep])
            guard try await lease.commit(steps) else {
                throw .contended(store.displayName(name))
            }
        }
    }

    private func requireCanRename(_ snapshot: ImageSnapshot, to other: Name, _ info: ImageInfo) throws(RBDError) {
        guard !snapshot.isBeingRemoved else { throw .contended(store.displayName(info.name)) }
        guard !snapshot.isOfGroup, !ImageSnapshot.isOfGroup(other) else {
            throw .invalid("snapshots that belong to groups keep their names: see 'group snap rename'")
        }
        guard snapshot.service == nil, ImageSnapshot.service(named: other) == nil else {
            throw .invalid("snapshots that belong to backups and mirrors keep their names: choose another")
        }
        guard !info.header.snapshots.contains(where: { $0.name == other }) else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(store.displayName(info.name, at: other))' already exists: choose another name"
            )
        }
    }

    /// Limits how many snapshots an image may have; nil removes the limit.
    func limitSnapshots(of name: Name, to limit: UInt64?) async throws(RBDError) {
        let info = try await store.info(name)
        let count = info.header.snapshots.count { $0.service == nil && !$0.isKept }
        if let limit, limit < count {
            throw RBDError(
                errno: Errno.range,
                "image '\(store.displayName(name))' has \(count) snapshots, more than \(limit): remove some first"
            )
        }
        let change: ObjectOperation =
            if let limit {
                .setOmap(entries: [KeyValue(ImageNaming.snapshotLimit, ImageNaming.number(limit))])
            } else {
                .removeOmap(keys: [ImageNaming.snapshotLimit])
            }
        try await store.changeHeader(of: info, [change])
    }

    /// Removes the snapshots of an image that were kept for clones that do not exist any more, or `only` one.
    func removeUnusedHiddenSnapshots(_ id: String, _ name: Name, only: SnapID? = nil) async throws(RBDError) {
        guard let info = try await store.info(withID: id, name), !info.header.isBeingRemoved else { return }
        for snapshot in info.header.snapshots where snapshot.isHidden && !snapshot.isKept {
            guard snapshot.id == only ?? snapshot.id else { continue }
            try await deleteSnapshot(snapshot, info)
        }
    }

    /// Hides a snapshot that clones or an entry of `nacre undo` need. Its name becomes free, and its data stays until
    /// the last of them is gone.
    func hide(_ snapshot: ImageSnapshot, _ info: ImageInfo, keptFor undoID: String? = nil) async throws(RBDError) {
        guard !snapshot.isHidden || snapshot.isKept else { return }
        var hidden = snapshot
        if let undoID { hidden.keep(for: undoID) } else { hidden.hide() }
        let key = ImageNaming.snapshotKey(snapshot.id)
        let steps: [ObjectOperation] = [
            .compareOmap(key: key, expected: snapshot.encoded),
            .compareOmap(key: ImageNaming.rollingBack, expected: nil),
            .setOmap(entries: [KeyValue(key, hidden.encoded)]),
        ]
        try await store.performUncontended(steps, on: info.headerObject, info.name)
    }

    /// Removes the snapshots of commands that were killed while they copied the image.
    func removeStaleCopySnapshots(of info: ImageInfo) async throws(RBDError) {
        let copies = info.header.snapshots.filter(\.isOfCopy)
        guard !copies.isEmpty, info.header.move == nil else { return }
        let watchers = try await clients.liveWatchers(try await store.watchers(of: info), ofHeader: info.id, info.name)
        for copy in copies where !watchers.contains(where: { $0.cookie == ImageSnapshot.creatorCookie(copy.name) }) {
            do throws(RBDError) { try await deleteSnapshot(copy, info) } catch {
                // Another command is removing the snapshot.
                guard error.errno == Errno.busy else { throw error }
            }
        }
    }
}
