import Protocol
import RADOS
import Storage
import Wire

/// Snapshots of images. A snapshot is an id that the monitors have allocated, and an entry in the image's header that
/// names it. Clients that write to the image send the header's snapshots with every write.
extension Images {
    /// The snapshots of an image, the oldest first.
    public func snapshots(of name: Name) async throws(RBDError) -> [ImageSnapshot] {
        try await info(name).header.snapshots.filter { !$0.isHidden && !$0.isTemporary }
    }

    /// Makes a snapshot. Throws EEXIST when there is one with this name.
    ///
    /// It contains all changes that were answered before the call, and none that are started after it has returned. The
    /// header gets the snapshot in one guarded request. Then the command waits for all clients that have the image open
    /// (`notifyOpeners`). From then on, they send the snapshot with their writes, and none of their earlier writes is
    /// in progress. If a client is alive and does not answer, this fails (ETIMEDOUT, with its name), and the snapshot
    /// is removed again. If several clients write while the snapshot is made, it may contain their writes in a
    /// different order than they were acknowledged.
    @discardableResult
    public func createSnapshot(
        _ snapshotName: Name, of name: Name, progress: Progress? = nil
    ) async throws(RBDError) -> ImageSnapshot {
        try ImageSpec.checkSnapshotName(snapshotName)
        guard !ImageSnapshot.isOfGroup(snapshotName), ImageSnapshot.creatorCookie(snapshotName) == nil,
            ImageSnapshot.service(named: snapshotName) == nil
        else {
            throw .invalid("snapshot name '\(snapshotName)' is reserved for groups and copies: choose another")
        }
        try await removeStaleCopySnapshots(of: try await info(name))
        return try await makeSnapshot(snapshotName, of: name, progress: progress)
    }

    /// Creates a snapshot with any name, optionally for a schedule.
    @discardableResult
    func makeSnapshot(
        _ snapshotName: Name, of name: Name, by schedule: ScheduledMark? = nil, progress: Progress? = nil
    ) async throws(RBDError) -> ImageSnapshot {
        let seen = try await info(name)
        try refuseExistingName(snapshotName, seen)
        let lease = try await takeLease(on: seen, pausing: true)
        do throws(RBDError) {
            let snapshot = try await addSnapshotToHeader(snapshotName, seen, lease, by: schedule)
            do throws(RBDError) {
                let silent = try await notifyOpeners(
                    of: seen, for: lease, progress,
                    undone: "snapshot '\(shown(name))@\(ImageSpec.shown(snapshotName))' was not made")
                // Unresponsive clients' requests in transit could land in the snapshot after it was copied, and no
                // later diff would show them.
                if actor == .migration { try await shutOut(silent, of: seen, for: lease) }
            } catch {
                try? await deleteSnapshot(snapshot, seen)
                throw error
            }
            try await end(lease, name)
            progress?(1, 1)
            return snapshot
        } catch {
            try? await end(lease, name)
            throw error
        }
    }

    private func refuseExistingName(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) {
        guard !info.header.snapshots.contains(where: { $0.name == snapshotName }) else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(shown(info.name))@\(ImageSpec.shown(snapshotName))' already exists: choose another name or "
                    + "remove it first")
        }
        let own = info.header.snapshots.count { !$0.isTemporary }
        if let limit = info.header.snapshotLimit, own >= limit, actor != .migration,
            ImageSnapshot.creatorCookie(snapshotName) == nil
        {
            throw RBDError(
                errno: Errno.quota,
                "image '\(shown(info.name))' may have \(limit) snapshots: remove some, or raise the limit with 'snap limit set'"
            )
        }
        guard info.header.snapshots.count < SnapLimits.contextSnaps else {
            throw RBDError(
                errno: Errno.noSpace,
                "image '\(shown(info.name))' has \(SnapLimits.contextSnaps) snapshots, the limit: remove some")
        }
    }

    /// Allocates a snapshot id and adds the snapshot to the header.
    func addSnapshotToHeader(
        _ snapshotName: Name, _ seen: ImageInfo, _ lease: ChangeLease, by schedule: ScheduledMark? = nil,
        with more: [ObjectOperation] = []
    ) async throws(RBDError) -> ImageSnapshot {
        // While this command has the lease, no other one changes the snapshots or the size.
        let info = try await info(seen.name)
        guard info.id == seen.id else { throw .contended(shown(seen.name)) }
        try refuseExistingName(snapshotName, info)
        let data = try await usingDataPool(info.header, info.name).pool
        let id: SnapID
        do { id = try await data.createSnapshot() } catch { throw RBDError(error, shown(info.name)) }
        var snapshot = ImageSnapshot(id: id, name: snapshotName, size: info.header.size, created: now())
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
                try await performGuarded(
                    steps + more, on: ImageNaming.header(info.id), info.name, needsCapacity: true)
            else { throw .contended(shown(info.name)) }
        } catch {
            // If there was no reply, the snapshot may still get into the header, so its id is freed only after these
            // errors.
            if [Errno.busy, Errno.noSpace, Errno.quota].contains(error.errno) { try? await data.removeSnapshot(id) }
            throw error
        }
        return snapshot
    }

    // MARK: Removing

    /// Removes a snapshot. Throws ENOENT when there is none with this name, EBUSY when it is protected. If clones need
    /// it, it is hidden, and removed together with the last of them.
    ///
    /// The header marks the snapshot as being removed, then the monitors remove it, then its entry is removed from the
    /// header. So after a crash the repeated command continues, and a snapshot that may have lost data cannot be opened
    /// any more. Clients that read it are cut off.
    public func removeSnapshot(_ snapshotName: Name, of name: Name) async throws(RBDError) {
        let info = try await info(name)
        try await removeSnapshot(try find(snapshotName, info), of: info)
    }

    /// Removes a snapshot of an image that was already looked up, perhaps in the trash.
    public func removeSnapshot(_ snapshot: ImageSnapshot, of info: ImageInfo) async throws(RBDError) {
        if snapshot.service == .mirror { try require(.removeMirrorSnapshot, on: info, snapshot: snapshot.name) }
        try await deleteSnapshot(snapshot, info)
        // A client that misses the notification sees the change at its next watch renewal.
        _ = try? await notifyHeaderChanged(of: info)
    }

    /// The snapshot of this name. Throws ENOENT when there is none.
    public func find(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) -> ImageSnapshot {
        try ImageSpec.checkSnapshotName(snapshotName)
        guard let snapshot = info.header.snapshots.first(where: { $0.name == snapshotName }) else {
            throw RBDError(
                errno: Errno.noEntry,
                "snapshot '\(shown(info.name))@\(ImageSpec.shown(snapshotName))' does not exist")
        }
        return snapshot
    }

    /// Removes a snapshot. One that has clones is hidden instead, or left unchanged if `evenIfCloned` is false.
    func deleteSnapshot(
        _ snapshot: ImageSnapshot, _ info: ImageInfo, evenIfCloned: Bool = true
    ) async throws(RBDError) {
        let spec = "\(shown(info.name))@\(ImageSpec.shown(snapshot.name))"
        try require(.removeSnapshot, on: info)
        guard !snapshot.isProtected else {
            throw RBDError(errno: Errno.busy, "snapshot '\(spec)' is protected: unprotect it first")
        }
        let header = ImageNaming.header(info.id)
        let key = ImageNaming.snapshotKey(snapshot.id)
        var marked = snapshot
        if !snapshot.isBeingRemoved {
            let clones = try await clones(of: info.id, info.name, at: snapshot.id)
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
            guard try await performGuarded(steps, on: header, info.name) else {
                throw .contended(shown(info.name))
            }
        }
        try await forget([snapshot], of: info.header, info.name)
        _ = try await performGuarded(
            [
                .compareOmap(key: key, expected: marked.encoded),
                .removeOmap(keys: [key, ImageNaming.scheduledKey(snapshot.id), ImageNaming.noteKey(snapshot.id)]),
            ], on: header, info.name)
        if let parent = snapshot.parent { try await detachFromParent([parent], info.id, info.name) }
    }

    /// Removes all snapshots of an image that are not protected. Throws EBUSY when some are.
    public func purgeSnapshots(of name: Name, progress: Progress? = nil) async throws(RBDError) {
        try await purgeSnapshots(of: try await info(name), progress: progress)
    }

    /// Removes the unprotected snapshots of an image that was already looked up, perhaps in the trash.
    public func purgeSnapshots(of info: ImageInfo, progress: Progress? = nil) async throws(RBDError) {
        try await removeStaleCopySnapshots(of: info)
        let snapshots = info.header.snapshots.filter { !$0.isOfGroup && !$0.isHidden && !$0.isTemporary }
        for (index, snapshot) in snapshots.enumerated() where !snapshot.isProtected {
            try await deleteSnapshot(snapshot, info)
            progress?(UInt64(index + 1), UInt64(snapshots.count) + 1)
        }
        _ = try? await notifyHeaderChanged(of: info)
        let left = snapshots.count(where: \.isProtected)
        guard left == 0 else {
            throw RBDError(
                errno: Errno.busy, "image '\(shown(info.name))' has \(left) protected snapshots: unprotect them first")
        }
        progress?(1, 1)
    }

    /// Protects a snapshot against removal, or ends the protection. Throws EBUSY (if it is protected already) or EINVAL
    /// (if it is not protected).
    public func protectSnapshot(
        _ snapshotName: Name, of name: Name, _ isProtected: Bool
    ) async throws(RBDError) {
        let info = try await info(name)
        try require(.protectSnapshot, on: info)
        try await protectSnapshot(try find(snapshotName, info), of: info, isProtected)
    }

    /// Protects or unprotects a snapshot of an image that was already looked up, perhaps in the trash.
    public func protectSnapshot(
        _ snapshot: ImageSnapshot, of info: ImageInfo, _ isProtected: Bool
    ) async throws(RBDError) {
        let spec = "\(shown(info.name))@\(ImageSpec.shown(snapshot.name))"
        guard snapshot.service == nil || !isProtected else {
            throw .invalid("snapshot '\(spec)' belongs to a backup or a mirror: take a snapshot of your own")
        }
        guard snapshot.isProtected != isProtected else {
            throw RBDError(
                errno: isProtected ? Errno.busy : Errno.invalid,
                "snapshot '\(spec)' is \(isProtected ? "already" : "not") protected")
        }
        if !isProtected {
            let children = try await children(of: info, at: snapshot.id)
            guard children.isEmpty else {
                throw RBDError(
                    errno: Errno.busy,
                    "snapshot '\(spec)' has clones: remove or flatten \(await shown(children)) first")
            }
        }
        var changed = snapshot
        changed.isProtected = isProtected
        let key = ImageNaming.snapshotKey(snapshot.id)
        let steps: [ObjectOperation] = [
            .compareOmap(key: key, expected: snapshot.encoded), .setOmap(entries: [KeyValue(key, changed.encoded)]),
        ]
        guard !snapshot.isBeingRemoved, try await performGuarded(steps, on: ImageNaming.header(info.id), info.name)
        else { throw .contended(shown(info.name)) }
    }

    // MARK: Rolling back

    /// Restores an image to its state at a snapshot, including its size, and returns the sizes before and after. Throws
    /// EBUSY, naming the clients, while it is open somewhere, ENOENT when there is no such snapshot.
    ///
    /// During this, the header says so, and the image cannot be opened. If the command is interrupted, it must be
    /// repeated to complete it. The cost depends on the data that exists now and that existed then. Each object changes
    /// in one step.
    ///
    /// A client that had the image open when its watch expired is permanently blocklisted, also from all other images,
    /// because it may only have been suspended, with writes in transit.
    @discardableResult
    public func rollBack(
        _ name: Name, to snapshotName: Name, progress: Progress? = nil
    ) async throws(RBDError) -> (before: ByteCount, after: ByteCount) {
        let seen = try await info(name)
        _ = try find(snapshotName, seen)
        try await settleClients(of: seen)
        let lease = try await takeLease(on: seen)
        do throws(RBDError) {
            let info = try await info(name)
            guard info.id == seen.id else { throw .contended(shown(name)) }
            let snapshot = try find(snapshotName, info)
            try await beginRollback(to: snapshot, info, lease)
            // The image cannot be opened now.
            try await shutOut(try await openers(of: info), of: info, for: lease)
            try await rollObjectsBack(to: snapshot, info, lease, progress)
            let steps: [ObjectOperation] = [
                lease.guardStep, .removeOmap(keys: [ImageNaming.rollingBack]),
                .removeOmapRange(from: ImageNaming.openerPrefix, to: ImageNaming.openerEnd),
            ]
            guard try await performGuarded(steps + lease.endSteps, on: ImageNaming.header(info.id), name) else {
                throw .contended(shown(name))
            }
            try await detachFromParent(info.header.parents, info.id, name)
            try await requireWithVote(.write, on: info)
            progress?(1, 1)
            return (info.header.size, snapshot.size)
        } catch {
            try? await end(lease, name)
            throw error
        }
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
                "snapshot '\(shown(info.name))@\(ImageSpec.shown(snapshot.name))' is being removed: repeat the removal")
        }
        let before = info.header.rollingBack.map { ImageNaming.number($0.rawValue) }
        let steps: [ObjectOperation] =
            [
                .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
                .compareOmap(key: ImageNaming.rollingBack, expected: before),
                .compareOmap(key: ImageNaming.snapshotKey(snapshot.id), expected: snapshot.encoded),
                .unwatch(cookie: lease.cookie), .assertUnwatched,
                .setOmap(entries: [
                    KeyValue(ImageNaming.rollingBack, ImageNaming.number(snapshot.id.rawValue)),
                    // The mark is removed at the end. This value remains, for clients that had the image open before
                    // and come back only then.
                    KeyValue(ImageNaming.lastRollback, ImageNaming.number(lease.cookie)),
                    KeyValue(ImageNaming.size, ImageNaming.number(snapshot.size.rawValue)),
                ]),
                // A device that is away has cached the content from before, so the rollback displaces it.
                .removeOmap(
                    keys: [ImageNaming.flattened, ImageNaming.lastDevice]
                        + (snapshot.parent == nil ? [ImageNaming.parent] : [])),
                lease.watchStep,
            ] + (snapshot.parent.map { [.setOmap(entries: [KeyValue(ImageNaming.parent, $0.encoded)])] } ?? [])
        try await performUnwatched(steps, info, but: lease.cookie)
    }

    private func rollObjectsBack(
        to snapshot: ImageSnapshot, _ info: ImageInfo, _ lease: ChangeLease, _ progress: Progress?
    ) async throws(RBDError) {
        let scope = SnapshotScope(context: info.header.context)
        let (prefix, name) = (info.header.objectPrefix, info.name)
        let images = try await usingDataPool(info.header, name)
        try await images.forEachPart(name, progress) { part throws(RBDError) in
            // Roll back existing objects first, because the objects that the rollback creates already have the
            // snapshot's state.
            for snap in [SnapID.head, snapshot.id] {
                try await images.forEachObject(
                    prefix: prefix, in: part, name, lease, at: snap
                ) { object throws(RBDError) in
                    try await images.perform([.rollback(to: snapshot.id)], on: object, name, in: scope)
                }
            }
        }
    }
}
