import Protocol
import RADOS
import Storage
import Wire

/// Assigns, changes and releases the names of images. Names are only in `rbd_id.NAME` and in the directory, so clients
/// that have an image open do not notice.
///
/// During a rename, the objects of both names are marked. A marked name is valid only if the directory lists the image
/// under it. So one request on the directory commits the rename, and a crash never leaves an image with two names.
package struct ImageNames: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Renames an image, which may be open.
    ///
    /// 1. `rbd_id.OLD` gets the mark, and `rbd_id.NEW` is created with it.
    /// 2. The directory gives the image its new name.
    /// 3. `rbd_id.NEW` loses the mark, and `rbd_id.OLD` is removed, unless clients use the image by that name
    ///    (`FormerName`).
    ///
    /// The command has the image's `ChangeLease` during this. Repeated after a crash, it completes. With other names,
    /// it first removes what was left.
    package func rename(_ name: Name, to other: Name) async throws(RBDError) {
        try ImageSpec.checkName(name)
        try ImageSpec.checkName(other)
        guard name != other else { throw .exists(store.displayName(other)) }
        guard try await store.claim(name) != nil else {
            if try await finishRenameIfCommitted(name, to: other) { return }
            throw .notFound(store.displayName(name))
        }
        let info = try await store.info(name)
        try await store.withLease(on: info) { lease throws(RBDError) in
            let now = try await store.reload(info)
            try await requireNoTrashMark(info, lease)
            // Reserve the new name before marking the old name, because Ceph clients cannot find an image by a marked
            // name.
            try await reserveName(other, for: info.id)
            try await setRenameMark(name, of: info.id)
            let reserved = try await FormerNames(store).reservation(of: name, for: now, in: store, but: lease.cookie)
            if let reserved {
                let steps = [lease.guardStep, .setOmap(entries: [reserved])]
                try await store.performUncontended(steps, on: info.headerObject, name)
            }
            try await lease.renewIfDue()
            try await renameInDirectory(other, of: info.id, instead: name)
            try await clearRenameMark(other, of: info.id)
            if reserved == nil { try await FormerNames(store).removeName(name, of: info.id) }
            let former = FormerName(pool: store.pool.id, namespace: store.pool.namespace, name: other)
            try await lease.end(after: [.removeOmap(keys: [former.key])])
        }
    }

    /// Cleans up after an interrupted rename that had already been committed. Returns false, and changes nothing,
    /// unless the image has been renamed to `other`.
    private func finishRenameIfCommitted(_ name: Name, to other: Name) async throws(RBDError) -> Bool {
        guard let left = try await store.storedClaim(name), let found = try await store.claim(other),
            left.id == found.id
        else {
            return false
        }
        try await clearRenameMark(other, of: left.id)
        if try await FormerNames(store).image(formerlyCalled: name) == nil {
            try await FormerNames(store).removeName(name, of: left.id)
        }
        return true
    }

    private func requireNoTrashMark(_ info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        let steps: [ObjectOperation] = [lease.guardStep, .compareOmap(key: ImageNaming.trashed, expected: nil)]
        try await store.performUncontended(steps, on: info.headerObject, info.name)
    }

    // MARK: Names

    /// Sets the rename mark on the image's old name.
    func setRenameMark(_ name: Name, of id: String) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)),
            .compareOmap(key: ImageNaming.creating, expected: nil),
            .setOmap(entries: [KeyValue(ImageNaming.renaming, Bytes("1"))]),
        ]
        try await store.performUncontended(steps, on: ImageNaming.idObject(name), name)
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
            if try await store.performGuarded(steps, on: ImageNaming.idObject(name), name, failing: Errno.exists) {
                return
            }
            guard let claim = try await store.storedClaim(name) else { continue }
            // An interrupted run of the same command has left this entry.
            if claim.id == id { return }
            guard claim.isRenaming, try await store.name(of: claim.id) != name else {
                throw .exists(store.displayName(name))
            }
            // The image gets back the name that it had before it was moved.
            if let former = try await FormerNames(store).image(formerlyCalled: name), former.info.id == id,
                former.store.poolID == store.poolID
            {
                try await FormerNames(store).removeName(name, of: claim.id)
                continue
            }
            try await FormerNames(store).clearStaleName(name)
        }
        throw .contended(store.displayName(name))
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
        guard try await changeDirectory(steps, name) else { throw .contended(store.displayName(name)) }
    }

    /// Clears the rename mark from the image's current name.
    func clearRenameMark(_ name: Name, of id: String) async throws(RBDError) {
        _ = try await store.performGuarded(
            [.compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)), .removeOmap(keys: [ImageNaming.renaming])],
            on: ImageNaming.idObject(name), name)
    }

    /// If the image was renamed since the lookup by `name`, removes `mark` from its header and throws. While the header
    /// has the mark, the image cannot be renamed.
    func requireSameName(_ id: String, _ name: Name, _ mark: Bytes) async throws(RBDError) {
        guard let found = try await store.name(of: id), found != name else { return }
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: [mark])], on: ImageNaming.header(id), name)
        throw .contended(store.displayName(name))
    }

    /// Removes the name's entry only if it still belongs to this id, because a new image may have the name already.
    /// Returns true if the entry was removed.
    func removeFromDirectory(_ name: Name, _ id: String) async throws(RBDError) -> Bool {
        let both: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.nameKey(name), expected: ImageNaming.string(id)),
            .removeOmap(keys: [ImageNaming.nameKey(name), ImageNaming.idKey(id)]),
        ]
        if try await store.performGuarded(both, on: ImageNaming.directory, name) { return true }
        // An image that was renamed in the meantime keeps its new name.
        let own: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.idKey(id), expected: ImageNaming.string(name)),
            .removeOmap(keys: [ImageNaming.idKey(id)]),
        ]
        _ = try await store.performGuarded(own, on: ImageNaming.directory, name)
        return false
    }

    /// The id that the directory stores for this name. If `rbd_id.NAME` is missing, the entry is stale: its creator was
    /// superseded and then died.
    ///
    /// The entry is read before `rbd_id.NAME`. A new creator that starts between the two reads changes the entry, so
    /// its work is not disturbed.
    func readDirectoryID(_ name: Name) async throws(RBDError) -> String? {
        do {
            let outputs = try await store.pool.perform(
                [.getOmap(keys: [ImageNaming.nameKey(name)])], on: ImageNaming.directory)
            let entries = try [KeyValue](decoding: outputs.first ?? .empty, atMost: 1)
            guard var value = entries.first.map({ ByteReader($0.value) }) else { return nil }
            return try value.readString(atMost: 64)
        } catch let error as RADOSError {
            if error.errno == Errno.noEntry, error.isAnswer { return nil }
            throw RBDError(error, store.displayName(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "the directory of pool '\(store.pool.name)' cannot be read: \(error)")
        }
    }

    /// Changes the directory, unless its namespace is being removed. False when another guard does not hold.
    @discardableResult
    func changeDirectory(_ steps: [ObjectOperation], _ name: Name) async throws(RBDError) -> Bool {
        let guards: [ObjectOperation] = [
            .create(exclusive: false), .compareOmap(key: ImageNaming.closed, expected: nil),
        ]
        if try await store.performGuarded(guards + steps, on: ImageNaming.directory, name) { return true }
        let closed = try await store.entries(of: ImageNaming.directory, prefix: ImageNaming.closed, "the directory") {
            entry throws(WireError) in entry.key
        }
        guard closed.isEmpty else {
            throw RBDError(
                errno: Errno.noEntry,
                "image '\(store.displayName(name))': its namespace was removed, or is being removed")
        }
        return false
    }
}
