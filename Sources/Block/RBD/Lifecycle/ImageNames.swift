import Protocol
import RADOS
import Storage
import Wire

/// Assigns, changes and releases the names of images. Names are only in `rbd_id.NAME` and in the directory, so clients
/// that have an image open do not notice.
///
/// During a rename, the objects of both names are marked. A marked name is valid only if the directory lists the image
/// under it. So one request on the directory commits the rename, and a crash never leaves an image with two names.
struct ImageNames: Sendable {
    private let images: Images

    init(_ images: Images) { self.images = images }

    /// Renames an image, which may be open.
    ///
    /// 1. `rbd_id.OLD` gets the mark, and `rbd_id.NEW` is created with it.
    /// 2. The directory gives the image its new name.
    /// 3. `rbd_id.NEW` loses the mark, and `rbd_id.OLD` is removed, unless clients use the image by that name
    ///    (`FormerName`).
    ///
    /// The command has the image's `ChangeLease` during this. Repeated after a crash, it completes. With other names,
    /// it first removes what was left.
    func rename(_ name: Name, to other: Name) async throws(RBDError) {
        try ImageSpec.checkName(name)
        try ImageSpec.checkName(other)
        guard name != other else { throw .exists(images.displayName(other)) }
        guard try await images.claim(name) != nil else {
            if try await finishRenameIfCommitted(name, to: other) { return }
            throw .notFound(images.displayName(name))
        }
        let info = try await images.info(name)
        let lease = try await images.takeLease(on: info)
        do throws(RBDError) {
            let now = try await images.info(name)
            guard now.id == info.id else { throw .contended(images.displayName(name)) }
            try await requireNoTrashMark(info, lease)
            // Reserve the new name before marking the old name, because Ceph clients cannot find an image by a marked
            // name.
            try await reserveName(other, for: info.id)
            try await setRenameMark(name, of: info.id)
            let reserved = try await images.reservation(of: name, for: now, in: images, but: lease.cookie)
            if let reserved {
                let steps = [lease.guardStep, .setOmap(entries: [reserved])]
                guard try await images.performGuarded(steps, on: ImageNaming.header(info.id), name) else {
                    throw .contended(images.displayName(name))
                }
            }
            try await images.renewIfDue(lease, name)
            try await renameInDirectory(other, of: info.id, instead: name)
            try await clearRenameMark(other, of: info.id)
            if reserved == nil { try await images.removeName(name, of: info.id) }
            let former = FormerName(pool: images.pool.id, namespace: images.pool.namespace, name: other)
            try await images.release(lease, name, after: [.removeOmap(keys: [former.key])])
        } catch {
            try? await images.release(lease, name)
            throw error
        }
    }

    /// Cleans up after an interrupted rename that had already been committed. Returns false, and changes nothing,
    /// unless the image has been renamed to `other`.
    private func finishRenameIfCommitted(_ name: Name, to other: Name) async throws(RBDError) -> Bool {
        guard let left = try await images.storedClaim(name), let found = try await images.claim(other),
            left.id == found.id
        else {
            return false
        }
        try await clearRenameMark(other, of: left.id)
        if try await images.image(formerlyCalled: name) == nil { try await images.removeName(name, of: left.id) }
        return true
    }

    private func requireNoTrashMark(_ info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        let steps: [ObjectOperation] = [lease.guardStep, .compareOmap(key: ImageNaming.trashed, expected: nil)]
        guard try await images.performGuarded(steps, on: ImageNaming.header(info.id), info.name) else {
            throw .contended(images.displayName(info.name))
        }
    }

    // MARK: Names

    /// Sets the rename mark on the image's old name.
    func setRenameMark(_ name: Name, of id: String) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)),
            .compareOmap(key: ImageNaming.creating, expected: nil),
            .setOmap(entries: [KeyValue(ImageNaming.renaming, Bytes("1"))]),
        ]
        guard try await images.performGuarded(steps, on: ImageNaming.idObject(name), name) else {
            throw .contended(images.displayName(name))
        }
    }

    /// Reserves a name that the image is about to get. Throws EEXIST when it belongs to another image.
    func reserveName(_ name: Name, for id: String) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .create(exclusive: true), .writeFull(data: ImageNaming.string(id)),
            .setOmap(entries: [
                KeyValue(ImageNaming.claimedID, Bytes(id)), KeyValue(ImageNaming.renaming, Bytes("1")),
            ]),
        ]
        for _ in 0..<ImageLimits.attempts {
            if try await images.performGuarded(steps, on: ImageNaming.idObject(name), name, failing: Errno.exists) {
                return
            }
            guard let claim = try await images.storedClaim(name) else { continue }
            // An interrupted run of the same command has left this entry.
            if claim.id == id { return }
            guard claim.isRenaming, try await images.name(of: claim.id) != name else {
                throw .exists(images.displayName(name))
            }
            // The image gets back the name that it had before it was moved.
            if let former = try await images.image(formerlyCalled: name), former.info.id == id,
                former.images.poolID == images.poolID
            {
                try await images.removeName(name, of: claim.id)
                continue
            }
            try await images.clearStaleName(name)
        }
        throw .contended(images.displayName(name))
    }

    /// Renames the image in the directory from `old`, which is nil if it had no name there. The new name is valid from
    /// now on.
    func renameInDirectory(_ name: Name, of id: String, instead old: Name?) async throws(RBDError) {
        var steps: [ObjectOperation] = [
            .create(exclusive: false),
            .compareOmap(key: ImageNaming.idKey(id), expected: old.map(ImageNaming.string)),
        ]
        if let old { steps.append(.removeOmap(keys: [ImageNaming.nameKey(old)])) }
        steps.append(
            .setOmap(entries: [
                KeyValue(ImageNaming.nameKey(name), ImageNaming.string(id)),
                KeyValue(ImageNaming.idKey(id), ImageNaming.string(name)),
            ]))
        guard try await changeDirectory(steps, name) else { throw .contended(images.displayName(name)) }
    }

    /// Clears the rename mark from the image's current name.
    func clearRenameMark(_ name: Name, of id: String) async throws(RBDError) {
        _ = try await images.performGuarded(
            [.compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)), .removeOmap(keys: [ImageNaming.renaming])],
            on: ImageNaming.idObject(name), name)
    }

    /// If the image was renamed since the lookup by `name`, removes `mark` from its header and throws. While the header
    /// has the mark, the image cannot be renamed.
    func requireSameName(_ id: String, _ name: Name, _ mark: Bytes) async throws(RBDError) {
        guard let found = try await images.name(of: id), found != name else { return }
        _ = try await images.performGuarded(
            [.assertExists, .removeOmap(keys: [mark])], on: ImageNaming.header(id), name)
        throw .contended(images.displayName(name))
    }

    /// Removes the name's entry only if it still belongs to this id, because a new image may have the name already.
    /// Returns true if the entry was removed.
    func removeFromDirectory(_ name: Name, _ id: String) async throws(RBDError) -> Bool {
        let both: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.nameKey(name), expected: ImageNaming.string(id)),
            .removeOmap(keys: [ImageNaming.nameKey(name), ImageNaming.idKey(id)]),
        ]
        if try await images.performGuarded(both, on: ImageNaming.directory, name) { return true }
        // An image that was renamed in the meantime keeps its new name.
        let own: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.idKey(id), expected: ImageNaming.string(name)),
            .removeOmap(keys: [ImageNaming.idKey(id)]),
        ]
        _ = try await images.performGuarded(own, on: ImageNaming.directory, name)
        return false
    }

    /// The id that the directory stores for this name. If `rbd_id.NAME` is missing, the entry is stale: its creator was
    /// superseded and then died.
    ///
    /// The entry is read before `rbd_id.NAME`. A new creator that starts between the two reads changes the entry, so
    /// its work is not disturbed.
    func readDirectoryID(_ name: Name) async throws(RBDError) -> String? {
        do {
            let outputs = try await images.pool.perform(
                [.getOmap(keys: [ImageNaming.nameKey(name)])], on: ImageNaming.directory)
            var reader = ByteReader(outputs.first ?? .empty)
            let entries = try reader.readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }
            guard var value = entries.first.map({ ByteReader($0.value) }) else { return nil }
            return try value.readString(atMost: 64)
        } catch let error as RADOSError {
            if error.errno == Errno.noEntry, error.isAnswer { return nil }
            throw RBDError(error, images.displayName(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "the directory of pool '\(images.pool.name)' cannot be read: \(error)")
        }
    }

    /// Changes the directory, unless its namespace is being removed. False when another guard does not hold.
    @discardableResult
    func changeDirectory(_ steps: [ObjectOperation], _ name: Name) async throws(RBDError) -> Bool {
        let guards: [ObjectOperation] = [
            .create(exclusive: false), .compareOmap(key: ImageNaming.closed, expected: nil),
        ]
        if try await images.performGuarded(guards + steps, on: ImageNaming.directory, name) { return true }
        let closed = try await images.entries(of: ImageNaming.directory, prefix: ImageNaming.closed, "the directory") {
            entry throws(WireError) in entry.key
        }
        guard closed.isEmpty else {
            throw RBDError(
                errno: Errno.noEntry,
                "image '\(images.displayName(name))': its namespace was removed, or is being removed")
        }
        return false
    }
}
