import Protocol
import RADOS
import Storage
import Wire

/// A snapshot of a group: one snapshot of each of its images, all from the same moment.
public struct GroupSnapshot: Hashable, Sendable {
    /// The snapshot's id within the group.
    package internal(set) var id: String
    public var name: Name
    /// False during creation and removal, and after either was interrupted.
    public var isComplete: Bool
    /// True once removal has started.
    var isBeingRemoved = false
    /// The ids of the images in the snapshot.
    var images: [String]

    init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("snapshot of a group", supported: 2) { r, version throws(WireError) in
            var snapshot = GroupSnapshot(
                id: try r.readString(atMost: 64), name: try r.readName(atMost: ImageLimits.snapshotNameBytes),
                isComplete: try r.readBool(),
                images: try r.readArray(atMost: Int(ImageLimits.listing)) { r throws(WireError) in
                    try r.readString(atMost: 64)
                })
            if version >= 2 { snapshot.isBeingRemoved = try r.readBool() }
            return snapshot
        }
    }

    init(id: String, name: Name, isComplete: Bool, images: [String]) {
        (self.id, self.name, self.isComplete, self.images) = (id, name, isComplete, images)
    }

    var encoded: Bytes {
        .encoding { writer in
            // Use version 1 where possible, because guards compare the entry with what earlier releases wrote.
            writer.versioned(isBeingRemoved ? 2 : 1) { w in
                w.writeString(id)
                w.writeName(name)
                w.writeBool(isComplete)
                w.writeArray(images) { $0.writeString($1) }
                if isBeingRemoved { w.writeBool(true) }
            }
        }
    }
}

extension ImageGroups {
    func key(_ snapshot: GroupSnapshot) -> Bytes { Bytes("snapshot_" + snapshot.id) }
    /// The key that prevents two snapshots with the same name.
    func nameKey(_ name: Name) -> Bytes { Bytes("nacre_name_" + name.text) }
    /// The name of the snapshot of each image.
    func imageSnapshotName(_ snapshot: GroupSnapshot, ofID group: String) -> Name {
        Name("\(ImageSnapshot.groupPrefix)\(pool)_\(group)_\(snapshot.id)")
    }

    func snapshots(ofID id: String) async throws(RBDError) -> [GroupSnapshot] {
        try await store.entries(of: Self.header(id), prefix: ImageNaming.snapshotPrefix, "the snapshots of a group") {
            entry throws(WireError) in try GroupSnapshot(decoding: entry.value)
        }
    }

    /// The snapshots of a group, sorted by name.
    public func snapshots(of name: Name) async throws(RBDError) -> [GroupSnapshot] {
        try await snapshots(ofID: try await id(of: name)).sorted { $0.name < $1.name }
    }

    /// The group and group snapshot of each image snapshot; omitted if they no longer exist.
    public func origins(
        of snapshots: [ImageSnapshot]
    ) async throws(RBDError) -> [SnapID: (group: Name, snapshot: Name)] {
        guard !snapshots.isEmpty else { return [:] }
        var origins: [SnapID: (group: Name, snapshot: Name)] = [:]
        for group in try await list() {
            let id = try await id(of: group)
            for own in try await self.snapshots(ofID: id) {
                let name = imageSnapshotName(own, ofID: id)
                for snapshot in snapshots where snapshot.name == name { origins[snapshot.id] = (group, own.name) }
            }
        }
        return origins
    }

    func find(_ snapshot: Name, _ id: String, _ name: Name) async throws(RBDError) -> GroupSnapshot {
        guard let found = try await snapshots(ofID: id).first(where: { $0.name == snapshot }) else {
            throw RBDError(
                errno: Errno.noEntry,
                "group snapshot '\(displayName(name))@\(ImageSpec.displayName(snapshot))' does not exist")
        }
        guard found.id == pin?.snapshotID ?? found.id else { throw .replaced("\(displayName(name))@\(snapshot)") }
        return found
    }

    private func snapshotExistsError(_ snapshot: Name, _ name: Name) -> RBDError {
        RBDError(
            errno: Errno.exists,
            "group snapshot '\(displayName(name))@\(ImageSpec.displayName(snapshot))' already exists: choose another name"
        )
    }

    // MARK: Making

    /// Makes a snapshot of every image of a group, all at the same moment. It contains the writes that were answered
    /// before the call. If it does not contain a write, it contains no write that was started after that one, on whichever image.
    ///
    /// The header of each image gets its snapshot together with a hold (`ImageHold`). Clients that have the image
    /// open use the new snapshot for the changes that they start from then on, and delay these. When no earlier request
    /// is in progress any more in any of the images, the holds are removed. They end automatically after
    /// `ImageLimits.holdMilliseconds`. If a snapshot takes nearly as long, it is not made.
    public func createSnapshot(_ snapshotName: Name, of name: Name) async throws(RBDError) {
        try await createSnapshot(snapshotName, of: name, for: nil)
    }

    /// Creates a group snapshot, for the scheduled run at `scheduledTime` if that is given.
    func createSnapshot(_ snapshotName: Name, of name: Name, for scheduledTime: UInt64?) async throws(RBDError) {
        try ImageSpec.checkSnapshotName(snapshotName)
        let id = try await id(of: name)
        if let old = try await snapshots(ofID: id).first(where: { $0.name == snapshotName }) {
            // First, the remains of an interrupted command are removed.
            guard !old.isComplete else { throw snapshotExistsError(snapshotName, name) }
            try await remove(old, ofID: id)
        }
        var members: [String] = []
        for member in try await self.members(ofID: id) where member.isAttached {
            if try await store.name(of: member.id) != nil {
                members.append(member.id)
            } else {
                // An interrupted command had removed the image from the group only in part, and the image was deleted since.
                try await detachMember(member, from: id)
            }
        }
        var snapshot = GroupSnapshot(
            id: ImageNaming.hexadecimal(store.randomID()), name: snapshotName, isComplete: false, images: members)
        let begun = KeyValue(key(snapshot), snapshot.encoded)
        let steps: [ObjectOperation] = [
            .create(exclusive: false), .compareOmap(key: nameKey(snapshotName), expected: nil),
            .setOmap(
                entries: [KeyValue(nameKey(snapshotName), Bytes(snapshot.id)), begun]
                    + (scheduledTime.map { [KeyValue(ImageNaming.scheduledKey(snapshot.id), ImageNaming.number($0))] }
                        ?? [])),
        ]
        guard try await store.performGuarded(steps, on: Self.header(id), name) else {
            throw snapshotExistsError(snapshotName, name)
        }
        do throws(RBDError) {
            let own = imageSnapshotName(snapshot, ofID: id)
            try await AtomicSnapshots(store).snapshotAtomically(try await infos(members), named: { _ in own })
            snapshot.isComplete = true
            let end: [ObjectOperation] = .swap(begun.key, from: begun.value, to: snapshot.encoded)
            guard try await store.performGuarded(end, on: Self.header(id), name) else {
                throw RBDError(
                    errno: Errno.busy, "group '\(displayName(name))' is being changed by someone else: try again")
            }
        } catch {
            // Clean up even if another command is removing the group snapshot, because more images may have been
            // snapshotted since.
            try? await deleteSnapshot(snapshot, ofID: id)
            throw error
        }
    }

    /// The images with these ids, with their current names.
    private func infos(_ ids: [String]) async throws(RBDError) -> [ImageInfo] {
        var infos: [ImageInfo] = []
        for id in ids {
            guard let name = try await store.name(of: id) else {
                throw RBDError(
                    errno: Errno.noEntry, "the image with the id \(id) does not exist: take it out of the group")
            }
            infos.append(try await store.pinned(name, toID: id).info(name))
        }
        return infos
    }

    // MARK: Changing

    /// Removes a snapshot of a group. A retry completes it after a crash.
    public func removeSnapshot(_ snapshotName: Name, of name: Name) async throws(RBDError) {
        let id = try await id(of: name)
        try await removeOrKeep(try await find(snapshotName, id, name), ofID: id, name)
    }

    /// Removes a snapshot, and keeps it for `nacre undo` if the command does that.
    func removeOrKeep(_ snapshot: GroupSnapshot, ofID id: String, _ name: Name) async throws(RBDError) {
        let isKept = try await UndoKeeper.current(for: store)?.prepareToKeep(snapshot, ofGroup: id, name) ?? false
        try await remove(snapshot, ofID: id, isKept: isKept)
    }

    func remove(_ snapshot: GroupSnapshot, ofID id: String, isKept: Bool = false) async throws(RBDError) {
        if !snapshot.isBeingRemoved {
            // Mark it first, so that a command that is still creating it does not report success.
            var marked = snapshot
            (marked.isComplete, marked.isBeingRemoved) = (false, true)
            let steps: [ObjectOperation] = .swap(
                key(snapshot), from: snapshot.encoded, to: marked.encoded, after: [.assertExists])
            guard try await store.performGuarded(steps, on: Self.header(id), snapshot.name) else {
                throw RBDError(
                    errno: Errno.busy,
                    "group snapshot '\(ImageSpec.displayName(snapshot.name))' is being changed by someone else: try again"
                )
            }
        }
        try await deleteSnapshot(snapshot, ofID: id, isKept: isKept)
    }

    /// Removes the snapshots of the images, and then the group's entry.
    private func deleteSnapshot(_ snapshot: GroupSnapshot, ofID id: String, isKept: Bool = false) async throws(RBDError)
    {
        let own = imageSnapshotName(snapshot, ofID: id)
        for image in snapshot.images {
            do throws(RBDError) {
                // An image that has left the group may be in the trash by now.
                let info = try await ImageTrash(store).info(ofID: image)
                let found = try ImageSnapshots(store).find(own, info)
                if isKept, found.isWorthKeeping {
                    try ImageSnapshots(store).requireRemovable(found, of: info)
                    try await ImageSnapshots(store).hide(found, info, keptFor: snapshot.id)
                } else {
                    try await ImageSnapshots(store).deleteSnapshot(found, info)
                }
                _ = try? await ImageClients(store).notifyHeaderChanged(of: info)
            } catch {
                // An image that does not exist any more has no snapshots.
                guard error.errno == Errno.noEntry else { throw error }
            }
        }
        // Another snapshot may have the name by now.
        let ownName = nameKey(snapshot.name)
        _ = try await store.performGuarded(
            [.assertExists, .compareOmap(key: ownName, expected: Bytes(snapshot.id)), .removeOmap(keys: [ownName])],
            on: Self.header(id), snapshot.name)
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: [key(snapshot), ImageNaming.scheduledKey(snapshot.id)])],
            on: Self.header(id), snapshot.name)
    }

    /// Gives a snapshot of a group another name. Throws EEXIST when that is taken.
    public func renameSnapshot(_ snapshotName: Name, of name: Name, to other: Name) async throws(RBDError) {
        try ImageSpec.checkSnapshotName(other)
        let id = try await id(of: name)
        let old = try await find(snapshotName, id, name)
        var renamed = old
        renamed.name = other
        let steps: [ObjectOperation] = [
            .compareOmap(key: key(old), expected: old.encoded), .compareOmap(key: nameKey(other), expected: nil),
            .removeOmap(keys: [nameKey(snapshotName)]),
            .setOmap(entries: [KeyValue(key(old), renamed.encoded), KeyValue(nameKey(other), Bytes(old.id))]),
        ]
        guard try await store.performGuarded(steps, on: Self.header(id), name) else {
            throw snapshotExistsError(other, name)
        }
    }

    /// Restores every image of a group to its state at a snapshot. A retry completes the rollback after a crash.
    ///
    /// All images are checked first. Throws EBUSY if an image is open. Throws EINVAL if the group's members have
    /// changed, because an image that has left the group may have another purpose now.
    public func rollBack(_ name: Name, to snapshotName: Name, progress: Progress? = nil) async throws(RBDError) {
        let (infos, own) = try await imagesToRollBack(name, to: snapshotName)
        for info in infos {
            try await ImageClients(store).refreshClients(of: info)
            try await ImageClients(store).requireNoWatchers(info.id, info.name)
        }
        try await UndoKeeper.current(for: store)?.keepState(
            .groupRollback, of: name, closed: infos, before: snapshotName)
        for (index, info) in infos.enumerated() {
            try await SnapshotRollback(of: info.name, in: store.pinned(to: info), to: own).run()
            progress?(UInt64(index + 1), UInt64(infos.count) + 1)
        }
        progress?(1, 1)
    }

    /// The images of a group snapshot, and the name of their own snapshots. Throws if they cannot be rolled back.
    package func imagesToRollBack(_ name: Name, to snapshotName: Name) async throws(RBDError) -> (
        images: [ImageInfo], snapshot: Name
    ) {
        let id = try await id(of: name)
        let snapshot = try await find(snapshotName, id, name)
        guard snapshot.isComplete else {
            throw RBDError(
                errno: Errno.invalid,
                "group snapshot '\(displayName(name))@\(ImageSpec.displayName(snapshotName))' is not complete: remove it"
            )
        }
        let members = try await self.members(ofID: id).filter(\.isAttached).map(\.id)
        guard Set(members) == Set(snapshot.images) else {
            throw RBDError(
                errno: Errno.invalid,
                "group '\(displayName(name))' has other images than its snapshot '\(ImageSpec.displayName(snapshotName))': "
                    + "add or remove the images that differ, or roll images back one by one")
        }
        let infos = try await infos(snapshot.images)
        let own = imageSnapshotName(snapshot, ofID: id)
        for info in infos {
            // The snapshot may have been removed from this image only.
            _ = try ImageSnapshots(store).find(own, info)
            try AttachmentRegistry(store).requireNoNVMeHost(of: info)
        }
        return (infos, own)
    }

    /// Finds a group with one of its snapshots, or with all. `pinned` fails if their names have passed to others.
    package func lookUp(_ name: Name, at snapshot: Name?) async throws(RBDError) -> (
        id: String, snapshots: [GroupSnapshot], pinned: ImageGroups
    ) {
        let id = try await id(of: name)
        let found = if let snapshot { [try await find(snapshot, id, name)] } else { try await snapshots(ofID: id) }
        var pinned = self
        pinned.pin = (id, snapshot == nil ? nil : found[0].id)
        return (id, found, pinned)
    }
}
