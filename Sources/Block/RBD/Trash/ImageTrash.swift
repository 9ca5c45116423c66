import Protocol
import RADOS
import Storage
import Wire

/// The trash of a pool: images without a name, which can be restored or permanently removed by their ids.
///
/// `rbd_trash` has an entry for each. While an image is moved there, its header has a mark, so that it cannot be
/// opened. `ImageNames` removes and restores its name. Every operation completes when it is repeated after a crash.
package struct ImageTrash: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Moves an image to the trash, where it must not be removed before `keptUntil` unless this is forced.
    ///
    /// 1. The header gets the mark, in a request that checks that no client watches it.
    /// 2. The trash gets its entry.
    /// 3. The image is removed from the directory: from here on, it is in the trash. Then `rbd_id.NAME` is removed.
    ///
    /// The command has the image's `ChangeLease` during this. Repeated after a crash, it completes.
    package func moveToTrash(_ name: Name, keptUntil: Timestamp) async throws(RBDError) {
        let info = try await store.info(name)
        try await moveToTrash(info, as: TrashEntry(name: name, deleted: store.now(), keptUntil: keptUntil))
    }

    /// Moves an image that was already looked up. Throws EBUSY if its attachments have changed since.
    package func moveToTrash(_ info: ImageInfo, as entry: TrashEntry) async throws(RBDError) {
        try await takeName(of: info, entry: KeyValue(ImageNaming.idKey(info.id), entry.encoded))
    }

    /// The steps of `moveToTrash`. `entry` is what the image can be found by afterwards.
    func takeName(of info: ImageInfo, entry: KeyValue) async throws(RBDError) {
        let name = info.name
        try await store.require(.moveToTrash, on: ImageGroups(store).leaveGroupIfRemoved(info))
        try AttachmentRegistry(store).requireDetached(info.header, name)
        try await ImageClients(store).refreshClients(of: info)
        // Create the trash object first. A full OSD of an earlier release refuses to create objects, and the command
        // then fails before it has changed anything.
        try await store.perform([.create(exclusive: false)], on: ImageNaming.trash, name)
        try await store.withLease(on: info) { lease throws(RBDError) in
            try await markTrashed(info, lease)
            try await ImageNames(store).requireSameName(info.id, name, ImageNaming.trashed)
            try await ImageNames(store).setRenameMark(name, of: info.id)
            try await store.perform(
                [.create(exclusive: false), .setOmap(entries: [entry])], on: ImageNaming.trash, name)
            try await lease.renewIfDue()
            let steps: [ObjectOperation] = [
                .compareOmap(key: ImageNaming.idKey(info.id), expected: ImageNaming.string(name)),
                .removeOmap(keys: [ImageNaming.nameKey(name), ImageNaming.idKey(info.id)]),
            ]
            try await store.performUncontended(steps, on: ImageNaming.directory, name)
            try await FormerNames(store).removeName(name, of: info.id)
        }
    }

    private func markTrashed(_ info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
            .compareOmap(key: ImageNaming.group, expected: nil), .compareOmap(key: ImageNaming.move, expected: nil),
            .compareOmap(key: ImageNaming.attachments, expected: info.header.attachments.stored),
            .unwatch(cookie: lease.cookie), .assertUnwatched,
            .setOmap(entries: [KeyValue(ImageNaming.trashed, Bytes("1"))]), lease.watchStep,
        ]
        try await ImageClients(store).performUnwatched(steps, info, but: lease.cookie)
    }

    /// The images in the trash, by id.
    package func listEntries() async throws(RBDError) -> [(id: String, entry: TrashEntry)] {
        let prefix = ImageNaming.idKey("")
        return try await store.entries(of: ImageNaming.trash, prefix: prefix, "the trash") { entry throws(WireError) in
            (String(entry.key[prefix.count..<entry.key.count]), try TrashEntry(decoding: entry.value))
        }
    }

    /// The entry of an image; nil if it is not in the trash.
    func findEntry(_ id: String) async throws(RBDError) -> TrashEntry? {
        guard id.utf8.count <= FormatLimits.idBytes else { return nil }
        let key = ImageNaming.idKey(id)
        return try await store.entries(of: ImageNaming.trash, prefix: key, "the trash") { entry throws(WireError) in
            entry.key == key ? try TrashEntry(decoding: entry.value) : nil
        }.first ?? nil
    }

    /// The entry of an image in the trash.
    func trashEntry(_ id: String) async throws(RBDError) -> TrashEntry {
        guard let found = try await findEntry(id) else {
            throw RBDError(
                errno: Errno.noEntry,
                "the trash of pool '\(store.pool.name)' has no image with the id '\(ImageSpec.displayName(id))': see 'trash ls'"
            )
        }
        return found
    }

    /// Restores an image from the trash, with its old name or another one.
    func restore(_ id: String, as other: Name? = nil) async throws(RBDError) {
        let entry = try await trashEntry(id)
        let name = other ?? entry.name
        try ImageSpec.checkName(name)
        guard !entry.isFinal else {
            throw RBDError(
                errno: Errno.noEntry,
                "image '\(store.displayName(entry.name))' cannot be restored, because it keeps only what its snapshots "
                    + "and clones read: use one of those")
        }
        guard !entry.isBeingRemoved, let header = try await store.header(of: id, name), !header.isBeingRemoved else {
            throw RBDError(
                errno: Errno.noEntry,
                "image '\(store.displayName(name))' was being removed from the trash: repeat the removal")
        }
        let info = ImageInfo(name: name, id: id, header: header)
        try await store.withLease(on: info) { lease throws(RBDError) in
            do throws(RBDError) {
                // Ceph's `rbd` does not take the lease before it removes an image.
                try await setTrashState(.restoring, of: id, entry)
                try await giveName(name, to: id, lease)
            } catch {
                var restoring = entry
                restoring.state = .restoring
                try? await setTrashState(.normal, of: id, restoring)
                throw error
            }
        }
        try await removeTrashEntry(id, name)
    }

    /// Reverses `takeName`, and ends the lease.
    func giveName(_ name: Name, to id: String, _ lease: ChangeLease) async throws(RBDError) {
        // A name that an interrupted command has given to the image.
        let old = try await store.name(of: id)
        if let old, old != name { try await ImageNames(store).setRenameMark(old, of: id) }
        try await ImageNames(store).reserveName(name, for: id)
        if old != name { try await ImageNames(store).renameInDirectory(name, of: id, instead: old) }
        try await ImageNames(store).clearRenameMark(name, of: id)
        if let old, old != name { try await FormerNames(store).removeName(old, of: id) }
        try await lease.end(after: [.removeOmap(keys: [ImageNaming.trashed])])
    }

    /// Removes an image from the trash with all its data, or hands it to `keeper`.
    func removeFromTrash(_ id: String, isForced: Bool = false, keeper: UndoKeeper? = nil, progress: Progress? = nil)
        async throws(RBDError)
    {
        let entry = try await trashEntry(id)
        if !isForced { try requireExpired(entry, id) }
        if let header = try await store.header(of: id, entry.name), !header.isBeingRemoved,
            let named = try await store.name(of: id)
        {
            // The image was restored by a command that did not reach this step, or did not complete it.
            let steps: [ObjectOperation] = [.assertExists, .compareOmap(key: ImageNaming.trashed, expected: nil)]
            if try await store.performGuarded(steps, on: ImageNaming.header(id), named) {
                return try await removeTrashEntry(id, named)
            }
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(named))' is only partly in the trash: repeat 'trash mv' or 'trash restore' first"
            )
        }
        do throws(RBDError) {
            if try await keeper?.keepTrashedImage(id, entry) == true { return progress?(1, 1) ?? () }
            // A deleted parent also stays for what `nacre undo` can bring back.
            if entry.isKeptForDependents, try await isNeededForUndo(id, entry.name) {
                throw RBDError(errno: Errno.notEmpty, "")
            }
            // A command that restores the image watches it, and changes the entry first.
            try await ImageRemover(store).removeContent(
                of: ImageStore.NameClaim(id: id, isCreating: false), entry.name, progress,
                mayProbe: entry.isKeptForDependents
            ) { () throws(RBDError) in
                guard try await store.name(of: id) == nil else { throw .contended(store.displayName(entry.name)) }
                try await setTrashState(.removing, of: id, entry)
            }
        } catch {
            throw explained(error, entry, id)
        }
        try await removeTrashEntry(id, entry.name)
        progress?(1, 1)
    }

    func requireExpired(_ entry: TrashEntry, _ id: String) throws(RBDError) {
        guard entry.keptUntil > store.now() else { return }
        throw RBDError(
            errno: Errno.notPermitted,
            "image '\(ImageSpec.displayName(entry.name))' with the id \(id) has not expired yet: see 'trash ls "
                + "-l', or give --force")
    }

    /// Adds what to do if snapshots prevent the removal of an image in the trash.
    func explained(_ error: RBDError, _ entry: TrashEntry, _ id: String) -> RBDError {
        guard error.errno == Errno.notEmpty else { return error }
        return RBDError(
            errno: error.errno,
            entry.isKeptForDependents
                ? "image '\(store.displayName(entry.name))' is kept for its snapshots and clones: it goes with the last of them"
                : "\(error.description); its snapshots can be removed after 'rbd trash restore \(store.pool.name)/\(id)'"
        )
    }

    private func isNeededForUndo(_ id: String, _ name: Name) async throws(RBDError) -> Bool {
        guard let header = try await store.header(of: id, name), !header.snapshots.isEmpty, !header.isBeingRemoved
        else {
            return false
        }
        if header.snapshots.contains(where: \.isKept) { return true }
        return try await ImageClones(store).hasClones(id, at: nil)
    }

    /// Removes an image that was kept for its dependents, if none is left. Scheduled snapshots do not count.
    func removeIfUnneeded(_ id: String) async throws(RBDError) {
        guard let entry = try await findEntry(id), entry.isKeptForDependents, entry.state != .restoring,
            try await store.name(of: id) == nil
        else { return }
        try await releaseName(entry.name, of: id)
        do throws(RBDError) {
            if let info = try await store.info(withID: id, entry.name) {
                // No schedule prunes an image in the trash.
                for (snapshot, _) in try await ScheduledSnapshots(store).scheduledSnapshots(of: info)
                where !snapshot.isProtected {
                    try await ImageSnapshots(store).deleteSnapshot(snapshot, info)
                }
                // The removal would find this too, but only after it has read the header of every clone.
                let left = try await store.header(of: id, entry.name)?.snapshots ?? []
                guard left.allSatisfy({ $0.isHidden && !$0.isKept || $0.isTemporary }),
                    try await !ImageClones(store).hasClones(id, at: nil)
                else { return }
            }
            try await removeFromTrash(id, isForced: true)
        } catch {
            guard [Errno.notEmpty, Errno.noEntry].contains(error.errno) else { throw error }
        }
    }

    /// Completes a move to the trash that was interrupted before its last step.
    func releaseName(_ name: Name, of id: String) async throws(RBDError) {
        if try await store.storedClaim(name)?.id == id { try await FormerNames(store).clearStaleName(name) }
    }

    private func setTrashState(_ state: TrashEntry.State, of id: String, _ entry: TrashEntry) async throws(RBDError) {
        var changed = entry
        changed.state = state
        try await replace(entry, by: changed, of: id)
    }

    /// Throws EBUSY when the entry has changed since it was read.
    func replace(_ entry: TrashEntry, by changed: TrashEntry, of id: String) async throws(RBDError) {
        let key = ImageNaming.idKey(id)
        for expected in [entry, changed] {
            let steps: [ObjectOperation] = .swap(key, from: expected.encoded, to: changed.encoded)
            if try await store.performGuarded(steps, on: ImageNaming.trash, entry.name) { return }
        }
        throw .contended(store.displayName(entry.name))
    }

    private func removeTrashEntry(_ id: String, _ name: Name) async throws(RBDError) {
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: [ImageNaming.idKey(id)])], on: ImageNaming.trash, name)
    }

    /// Removes these images from the trash. Returns the errors for images that cannot be removed. Those that are
    /// kept for their dependents stay without an error, and lose the data that nobody can read.
    package func purge(
        _ selected: [(id: String, entry: TrashEntry)], isForced: Bool = true, keeping term: UndoTerm? = nil,
        progress: Progress? = nil
    ) async -> [RBDError] {
        let keeper = term.map { UndoKeeper(store, $0) }
        var (left, failures) = (selected, [RBDError]())
        var (removed, before) = (0, -1)
        // An image can be removed only after its clones, which may come later in the list. So retry the failed images
        // as long as each pass removes at least one image.
        while !left.isEmpty, removed > before {
            before = removed
            let all = left
            (left, failures) = ([], [])
            for image in all {
                do throws(RBDError) {
                    if image.entry.isKeptForDependents {
                        try await removeIfUnneeded(image.id)
                    } else {
                        try await removeFromTrash(image.id, isForced: isForced, keeper: keeper)
                    }
                    removed += 1
                    progress?(UInt64(removed), UInt64(selected.count) + 1)
                } catch {
                    failures.append(error)
                    left.append(image)
                }
            }
        }
        let parents = selected.filter(\.entry.isKeptForDependents).map(\.id)
        return await failures + DeletedParents(store).reclaim(parents)
    }

    /// The image with this id, in the trash or not.
    package func info(ofID id: String) async throws(RBDError) -> ImageInfo {
        // Ids are hexadecimal, so a text as long as the longest name is not an id.
        guard id.utf8.count <= 64, let header = try await store.header(of: id, Name(id)), !header.isBeingRemoved else {
            throw RBDError(
                errno: Errno.noEntry,
                "pool '\(store.pool.name)' has no image with the id '\(ImageSpec.displayName(id))'")
        }
        if let name = try await store.name(of: id) { return ImageInfo(name: name, id: id, header: header) }
        return ImageInfo(name: try await trashEntry(id).name, id: id, header: header)
    }
}
