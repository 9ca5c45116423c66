import Protocol
import RADOS
import Storage
import Wire

/// Creates, renames, protects and removes the snapshots of images.
///
/// A snapshot is an id that the monitors have allocated, and an entry in the image's header that names it. Writers send
/// the header's snapshot ids with every write. An entry is marked as being removed before its id is released, so a
/// snapshot that can be opened has all its data.
struct ImageSnapshots: Sendable {
    private let images: Images

    init(_ images: Images) { self.images = images }

    /// The snapshots of an image, the oldest first.
    func snapshots(of name: Name) async throws(RBDError) -> [ImageSnapshot] {
        try await images.info(name).header.snapshots.filter { !$0.isHidden && !$0.isTemporary }
    }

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
        try await removeStaleCopySnapshots(of: try await images.info(name))
        return try await makeSnapshot(snapshotName, of: name, progress: progress)
    }

    /// Creates a snapshot with any name, optionally for a schedule.
    @discardableResult
    func makeSnapshot(
        _ snapshotName: Name, of name: Name, by schedule: ScheduledMark? = nil, progress: Progress? = nil
    ) async throws(RBDError) -> ImageSnapshot {
        let seen = try await images.info(name)
        try requireCanAdd(snapshotName, seen)
        let lease = try await images.takeLease(on: seen, pausing: true)
        do throws(RBDError) {
            let snapshot = try await addSnapshotToHeader(snapshotName, seen, lease, by: schedule)
            do throws(RBDError) {
                let silent = try await images.notifyWriters(
                    of: seen, for: lease, progress,
                    undone: "snapshot '\(images.displayName(name))@\(ImageSpec.displayName(snapshotName))' was not made"
                )
                // Unresponsive clients' requests in transit could land in the snapshot after it was copied, and no
                // later diff would show them.
                if images.actor == .migration { try await images.blocklist(silent, of: seen, for: lease) }
            } catch {
                try? await deleteSnapshot(snapshot, seen)
                throw error
            }
            try await images.release(lease, name)
            progress?(1, 1)
            return snapshot
        } catch {
            try? await images.release(lease, name)
            throw error
        }
    }

    private func requireCanAdd(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) {
        guard !info.header.snapshots.contains(where: { $0.name == snapshotName }) else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(images.displayName(info.name))@\(ImageSpec.displayName(snapshotName))' already exists: choose another name or "
                    + "remove it first")
        }
        let own = info.header.snapshots.count { !$0.isTemporary }
        if let limit = info.header.snapshotLimit, own >= limit, images.actor != .migration,
            ImageSnapshot.creatorCookie(snapshotName) == nil
        {
            throw RBDError(
                errno: Errno.quota,
                "image '\(images.displayName(info.name))' may have \(limit) snapshots: remove some, or raise the limit with 'snap limit set'"
            )
        }
        guard info.header.snapshots.count < SnapLimits.contextSnaps else {
            throw RBDError(
                errno: Errno.noSpace,
                "image '\(images.displayName(info.name))' has \(SnapLimits.contextSnaps) snapshots, the limit: remove some"
            )
        }
    }

    /// Allocates a snapshot id and adds the snapshot to the header.
    func addSnapshotToHeader(
        _ snapshotName: Name, _ seen: ImageInfo, _ lease: ChangeLease, by schedule: ScheduledMark? = nil,
        with more: [ObjectOperation] = []
    ) async throws(RBDError) -> ImageSnapshot {
        // While this command has the lease, no other one changes the snapshots or the size.
        let info = try await images.info(seen.name)
        guard info.id == seen.id else { throw .contended(images.displayName(seen.name)) }
        if let rollback = UnfinishedRollback(of: info, in: images) { throw rollback.refusal }
        try requireCanAdd(snapshotName, info)
        let data = try await images.usingDataPool(info.header, info.name).pool
        let id: SnapID
        do { id = try await data.createSnapshot() } catch { throw RBDError(error, images.displayName(info.name)) }
        var snapshot = ImageSnapshot(id: id, name: snapshotName, size: info.header.size, created: images.now())
        snapshot.parent = info.header.parent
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
            guard
                try await images.performGuarded(
                    steps + UnformattedMark.steps(recording: info.header, at: id) + more,
                    on: ImageNaming.header(info.id), info.name, needsCapacity: true)
            else { throw .contended(images.displayName(info.name)) }
        } catch {
            // If there was no reply, the snapshot may still get into the header, so its id is freed only after these
            // errors.
            if [Errno.busy, Errno.noSpace, Errno.quota].contains(error.errno) { try? await data.removeSnapshot(id) }
            throw error
        }
        return snapshot
    }

    // MARK: Removing

    /// Removes a snapshot.
    func removeSnapshot(_ snapshotName: Name, of name: Name) async throws(RBDError) {
        let info = try await images.info(name)
        try await removeSnapshot(try find(snapshotName, info), of: info)
    }

    /// Removes a snapshot of an image that was already looked up, perhaps in the trash.
    func removeSnapshot(_ snapshot: ImageSnapshot, of info: ImageInfo) async throws(RBDError) {
        if snapshot.service == .mirror { try images.require(.removeMirrorSnapshot, on: info, snapshot: snapshot.name) }
        try await deleteSnapshot(snapshot, info)
        // A client that misses the notification sees the change at its next watch renewal.
        _ = try? await images.notifyHeaderChanged(of: info)
    }

    /// The snapshot of this name.
    func find(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) -> ImageSnapshot {
        try ImageSpec.checkSnapshotName(snapshotName)
        guard let snapshot = info.header.snapshots.first(where: { $0.name == snapshotName }) else {
            throw RBDError(
                errno: Errno.noEntry,
                "snapshot '\(images.displayName(info.name))@\(ImageSpec.displayName(snapshotName))' does not exist")
        }
        return snapshot
    }

    /// Removes a snapshot. One that has clones is hidden instead, or left unchanged if `evenIfCloned` is false.
    func deleteSnapshot(
        _ snapshot: ImageSnapshot, _ info: ImageInfo, evenIfCloned: Bool = true
    ) async throws(RBDError) {
        let spec = "\(images.displayName(info.name))@\(ImageSpec.displayName(snapshot.name))"
        try images.require(.removeSnapshot, on: info)
        guard !snapshot.isProtected else {
            throw RBDError(errno: Errno.busy, "snapshot '\(spec)' is protected: unprotect it first")
        }
        let header = ImageNaming.header(info.id)
        let key = ImageNaming.snapshotKey(snapshot.id)
        var marked = snapshot
        if !snapshot.isBeingRemoved {
            if let rollback = UnfinishedRollback(of: info, in: images) { throw rollback.refusal }
            let clones = try await ImageClones(images).clones(of: info.id, info.name, at: snapshot.id)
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
            guard try await images.performGuarded(steps, on: header, info.name) else {
                throw .contended(images.displayName(info.name))
            }
        }
        try await images.releaseSnapshotIDs([snapshot], of: info.header, info.name)
        _ = try await images.performGuarded(
            [
                .compareOmap(key: key, expected: marked.encoded),
                .removeOmap(keys: ImageNaming.keys(ofSnapshot: snapshot.id)),
            ], on: header, info.name)
        if let parent = snapshot.parent { try await ImageClones(images).detachFromParent([parent], info.id, info.name) }
    }

    /// Removes all snapshots of an image that are not protected.
    func purgeSnapshots(of name: Name, progress: Progress? = nil) async throws(RBDError) {
        try await purgeSnapshots(of: try await images.info(name), progress: progress)
    }

    /// Removes the unprotected snapshots of an image that was already looked up, perhaps in the trash.
    func purgeSnapshots(of info: ImageInfo, progress: Progress? = nil) async throws(RBDError) {
        try await removeStaleCopySnapshots(of: info)
        let snapshots = info.header.snapshots.filter { !$0.isOfGroup && !$0.isHidden && !$0.isTemporary }
        for (index, snapshot) in snapshots.enumerated() where !snapshot.isProtected {
            try await deleteSnapshot(snapshot, info)
            progress?(UInt64(index + 1), UInt64(snapshots.count) + 1)
        }
        _ = try? await images.notifyHeaderChanged(of: info)
        let left = snapshots.count(where: \.isProtected)
        guard left == 0 else {
            throw RBDError(
                errno: Errno.busy,
                "image '\(images.displayName(info.name))' has \(left) protected snapshots: unprotect them first")
        }
        progress?(1, 1)
    }

    /// Protects a snapshot against removal, or ends the protection.
    func protectSnapshot(
        _ snapshotName: Name, of name: Name, _ isProtected: Bool
    ) async throws(RBDError) {
        let info = try await images.info(name)
        try images.require(.protectSnapshot, on: info)
        try await protectSnapshot(try find(snapshotName, info), of: info, isProtected)
    }

    /// Protects or unprotects a snapshot of an image that was already looked up, perhaps in the trash.
    func protectSnapshot(
        _ snapshot: ImageSnapshot, of info: ImageInfo, _ isProtected: Bool
    ) async throws(RBDError) {
        let spec = "\(images.displayName(info.name))@\(ImageSpec.displayName(snapshot.name))"
        guard snapshot.service == nil || !isProtected else {
            throw .invalid("snapshot '\(spec)' belongs to a backup or a mirror: take a snapshot of your own")
        }
        guard snapshot.isProtected != isProtected else {
            throw RBDError(
                errno: isProtected ? Errno.busy : Errno.invalid,
                "snapshot '\(spec)' is \(isProtected ? "already" : "not") protected")
        }
        if !isProtected {
            let children = try await images.children(of: info, at: snapshot.id)
            guard children.isEmpty else {
                throw RBDError(
                    errno: Errno.busy,
                    "snapshot '\(spec)' has clones: remove or flatten \(await ImageClones(images).describeClones(children)) first"
                )
            }
        }
        var changed = snapshot
        changed.isProtected = isProtected
        let key = ImageNaming.snapshotKey(snapshot.id)
        let steps: [ObjectOperation] = [
            .compareOmap(key: key, expected: snapshot.encoded), .setOmap(entries: [KeyValue(key, changed.encoded)]),
        ]
        guard !snapshot.isBeingRemoved,
            try await images.performGuarded(steps, on: ImageNaming.header(info.id), info.name)
        else { throw .contended(images.displayName(info.name)) }
    }

    // MARK: Rolling back

    /// Renames a snapshot.
    func renameSnapshot(_ snapshotName: Name, of name: Name, to other: Name) async throws(RBDError) {
        try ImageSpec.checkSnapshotName(other)
        let seen = try await images.info(name)
        try requireCanRename(try find(snapshotName, seen), to: other, seen)
        let lease = try await images.takeLease(on: seen)
        do throws(RBDError) {
            let info = try await images.info(name)
            guard info.id == seen.id else { throw .contended(images.displayName(name)) }
            let snapshot = try find(snapshotName, info)
            try requireCanRename(snapshot, to: other, info)
            var renamed = snapshot
            renamed.name = other
            let key = ImageNaming.snapshotKey(snapshot.id)
            let steps: [ObjectOperation] = [
                lease.guardStep, .compareOmap(key: key, expected: snapshot.encoded),
                .setOmap(entries: [KeyValue(key, renamed.encoded)]),
            ]
            guard try await images.performGuarded(steps + lease.endSteps, on: ImageNaming.header(info.id), name) else {
                throw .contended(images.displayName(name))
            }
        } catch {
            try? await images.release(lease, name)
            throw error
        }
    }

    private func requireCanRename(_ snapshot: ImageSnapshot, to other: Name, _ info: ImageInfo) throws(RBDError) {
        guard !snapshot.isBeingRemoved else { throw .contended(images.displayName(info.name)) }
        guard !snapshot.isOfGroup, !ImageSnapshot.isOfGroup(other) else {
            throw .invalid("snapshots that belong to groups keep their names: see 'group snap rename'")
        }
        guard snapshot.service == nil, ImageSnapshot.service(named: other) == nil else {
            throw .invalid("snapshots that belong to backups and mirrors keep their names: choose another")
        }
        guard !info.header.snapshots.contains(where: { $0.name == other }) else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(images.displayName(info.name))@\(ImageSpec.displayName(other))' already exists: choose another name"
            )
        }
    }

    /// Limits how many snapshots an image may have; nil removes the limit.
    func limitSnapshots(of name: Name, to limit: UInt64?) async throws(RBDError) {
        let info = try await images.info(name)
        let count = info.header.snapshots.count { $0.service == nil }
        if let limit, limit < count {
            throw RBDError(
                errno: Errno.range,
                "image '\(images.displayName(name))' has \(count) snapshots, more than \(limit): remove some first"
            )
        }
        let change: ObjectOperation =
            if let limit {
                .setOmap(entries: [KeyValue(ImageNaming.snapshotLimit, ImageNaming.number(limit))])
            } else {
                .removeOmap(keys: [ImageNaming.snapshotLimit])
            }
        try await images.changeHeader(of: info, [change])
    }

    /// Removes the snapshots of an image that were kept for clones that do not exist any more.
    func removeUnusedHiddenSnapshots(_ id: String, _ name: Name) async throws(RBDError) {
        guard let header = try await images.header(of: id, name), !header.isBeingRemoved else { return }
        for snapshot in header.snapshots where snapshot.isHidden {
            try await deleteSnapshot(snapshot, ImageInfo(name: name, id: id, header: header))
        }
    }

    /// Hides a snapshot that clones need. Its name becomes free, and its data stays until the last clone is gone.
    private func hide(_ snapshot: ImageSnapshot, _ info: ImageInfo) async throws(RBDError) {
        guard !snapshot.isHidden else { return }
        var hidden = snapshot
        hidden.hide()
        let key = ImageNaming.snapshotKey(snapshot.id)
        let steps: [ObjectOperation] = [
            .compareOmap(key: key, expected: snapshot.encoded),
            .compareOmap(key: ImageNaming.rollingBack, expected: nil),
            .setOmap(entries: [KeyValue(key, hidden.encoded)]),
        ]
        guard try await images.performGuarded(steps, on: ImageNaming.header(info.id), info.name) else {
            throw .contended(images.displayName(info.name))
        }
    }

    /// Removes the snapshots of commands that were killed while they copied the image.
    func removeStaleCopySnapshots(of info: ImageInfo) async throws(RBDError) {
        let copies = info.header.snapshots.filter(\.isOfCopy)
        guard !copies.isEmpty, info.header.move == nil else { return }
        let watchers = try await images.liveWatchers(try await images.watchers(of: info), ofHeader: info.id, info.name)
        for copy in copies where !watchers.contains(where: { $0.cookie == ImageSnapshot.creatorCookie(copy.name) }) {
            do throws(RBDError) { try await deleteSnapshot(copy, info) } catch {
                // Another command is removing the snapshot.
                guard error.errno == Errno.busy else { throw error }
            }
        }
    }
}
